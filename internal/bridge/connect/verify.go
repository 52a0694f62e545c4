package connect

import (
	"cmp"
	"context"
	"errors"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file compares a position that an outside system keeps with the partition's log (ADR 76). The connector's
// goroutine searches, and the steps read single records for it, so that the search sees what Poll would see.

// probe is a request for the first committed record of an input at or after an offset.
type probe struct {
	input int
	// from starts at asked, and moves past the offsets that have no record.
	asked, from int64
	// wanted is set until a step has filled in the remaining fields.
	wanted bool
	// found is zero if there is no such record. start and end bound the offsets that can be read.
	found      plugin.Fingerprint
	start, end int64
	// invalid is the result of checkOffset for asked.
	invalid error
}

// serveProbe answers a waiting probe, unless its record cannot be read yet.
func (t *task) serveProbe(p *probe) error {
	if !p.wanted {
		return nil
	}
	in := t.inputs[p.input]
	p.start, p.end = int64(in.log.Start()), int64(in.log.End())
	if from := record.Offset(max(p.from, p.start)); from != in.log.Next() {
		in.log.SeekTo(from)
	}
	records, err := in.log.Peek(1)
	p.from = int64(in.log.Next())
	if errors.Is(err, job.ErrNotYet) {
		return nil
	} else if err != nil {
		return err
	}
	if len(records) > 0 {
		p.found = (&plugin.SinkRecord{Raw: records[0], EntryID: in.log.EntryID(records[0].Offset)}).Fingerprint()
	}
	p.wanted, p.invalid = false, t.checkOffset(in, p.asked)
	t.notify()
	return nil
}

// look returns the answer to a probe.
func (s *sinkRun) look(ctx context.Context, input int, from int64) (answer probe, err error) {
	s.task.update(func(sh *shared) { sh.probe = probe{input: input, from: from, asked: from, wanted: true} })
	s.task.env.Wake()
	_, err = s.await(ctx, forever, func(sh *shared) bool {
		answer = sh.probe
		return !answer.wanted
	})
	return answer, err
}

func (s *sinkRun) Verify(ctx context.Context, input int, stored plugin.Position) (plugin.Position, error) {
	if err := s.renewEnd(ctx, input); err != nil {
		return stored, err
	}
	if stored.Last.IsZero() {
		return s.addEvidence(ctx, input, stored)
	}
	p, err := s.look(ctx, input, stored.Last.Offset)
	resume := plugin.Position{Offset: stored.Last.Offset + 1, Last: stored.Last}
	if err == nil && p.found != stored.Last {
		resume, err = s.afterEarlierIDs(ctx, input, stored.Last, p)
	}
	if err != nil || resume == stored {
		return stored, err
	}
	next, err := s.look(ctx, input, resume.Offset)
	if err != nil {
		return stored, err
	}
	unread := next.end
	if !next.found.IsZero() {
		unread = next.found.Offset
	}
	if unread <= stored.Last.Offset {
		from := &s.partitions[input]
		return stored, s.asOwner(ctx, &plugin.RollbackError{Topic: from.Topic, Partition: from.Number, Stored: stored.Offset, Resume: resume})
	}
	// The sink saw no record between its last one and its offset. There can be some all the same: this replica has
	// compacted less, or only transaction markers were lost.
	return plugin.Position{Offset: min(stored.Offset, unread), Last: stored.Last}, nil
}

// afterEarlierIDs returns the position after the records that precede a missing one by both offset and entry id.
// Only the ids, and so the clocks, then tell whether it was removed or lost. bounds is any probe of the input.
func (s *sinkRun) afterEarlierIDs(ctx context.Context, input int, missing plugin.Fingerprint, bounds probe) (plugin.Position, error) {
	after, limit := plugin.Position{Offset: bounds.start}, min(missing.Offset, bounds.end)
	for at := limit - 1; after.Offset < limit; at = after.Offset + (limit-after.Offset)/2 { // the last offset is the most likely
		p, err := s.look(ctx, input, at)
		if err != nil {
			return after, err
		}
		if f := p.found; !f.IsZero() && f.Offset < limit && f.ID.Compare(missing.ID) < 0 {
			after = plugin.Position{Offset: f.Offset + 1, Last: f}
		} else {
			limit = at
		}
	}
	return after, nil
}

// addEvidence is Verify for a position without a fingerprint, of which only the offset can be checked. It takes no
// record before the preceding offset, since compaction may have removed the one that was read last.
func (s *sinkRun) addEvidence(ctx context.Context, input int, stored plugin.Position) (plugin.Position, error) {
	p, err := s.look(ctx, input, stored.Offset)
	if err == nil && p.invalid != nil {
		err = s.asOwner(ctx, p.invalid)
	}
	if err != nil || stored.Offset <= p.start {
		return stored, err
	}
	p, err = s.look(ctx, input, stored.Offset-1)
	if p.found.Offset == stored.Offset-1 {
		stored.Last = p.found
	}
	return stored, err
}

// asOwner returns a failure after a commit. A deposed task can see its successor's position beside an outdated
// log. It cannot commit, and so does not fail the connector.
func (s *sinkRun) asOwner(ctx context.Context, failure error) error {
	s.hand(change{kind: confirmOwner})
	return cmp.Or(s.Commit(ctx), failure)
}

func (s *sinkRun) LastRead(input int) plugin.Fingerprint { return s.lastRead[input] }
