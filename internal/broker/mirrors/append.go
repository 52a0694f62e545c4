package mirrors

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Origin is what another Polylog has assigned to a batch.
type Origin = topic.Origin

// Append is a part of a source's partition.
type Append struct {
	// Task and Epoch are the caller's claim in the partition's shard.
	Task  job.Key
	Epoch uint64

	Partition *shard.Partition
	// Expected is Position.End, or the End of the previous Append. End is at least the offset after the
	// last batch.
	Expected, End record.Offset
	// LogStart is the source's log start offset. A topic with its own retention follows it only while the
	// partition is empty.
	LogStart record.Offset
	// SourceEpoch is the source's leader epoch of the last batch, or -1.
	SourceEpoch record.Epoch
	// Batches are whole batches of format 2, with the source's base offsets. There may be none.
	Batches []byte
	// Origins is nil, or has one element for each batch.
	Origins []Origin
}

// AppendAt appends to a mirror partition whose shard this node leads. It verifies the checksums, and does
// not retain a. The appends of one goroutine are applied in order, so several may be in flight; after an
// error the later ones fail too. Errors: job.ErrFenced, topic.ErrStale if the partition does not end at
// a.Expected or no longer copies, those of record.Validate, ErrUnknownPartition, ErrNotLeader,
// ErrUnknownFate, ErrBusy, ErrClosed, and the node's Alarm.
func (x *Mirrors) AppendAt(a *Append, done func(error)) {
	body, err := a.encode()
	if err == nil {
		err = x.node.Alarm()
	}
	if err != nil {
		done(err)
		return
	}
	x.node.Shard(a.Partition.Shard()).ProposeBulk(shard.KindMirror, body, func(_ any, err error) { done(err) })
}

// CopyLogStart raises the log start offset of a mirror partition, as topic.CopyLogStart describes. It works at
// any node. Errors: topic.ErrStale if the partition no longer copies, and those of shard.Proposer.
func (x *Mirrors) CopyLogStart(p *shard.Partition, start record.Offset, done func(error)) {
	c := topic.CopyLogStart{Job: p.Topic().Mirror.Job, Partition: p.ID(), LogStart: start}
	x.node.Proposer(p.Shard()).Propose(shard.NoClient, shard.KindMirror, c.AppendTo(nil), func(_ any, err error) { done(err) })
}

// encode validates the append and returns its command.
func (a *Append) encode() ([]byte, error) {
	c := topic.AppendAt{
		Job: uint64(a.Task.Job), Task: a.Task.Task, Epoch: a.Epoch, Partition: a.Partition.ID(),
		Expected: a.Expected, End: a.End, LogStart: min(max(a.LogStart, 0), a.End), SourceEpoch: a.SourceEpoch, Batches: a.Batches,
	}
	if a.Expected < 0 || a.End < a.Expected {
		return nil, fmt.Errorf("%w: an append of the offsets from %d to %d", record.ErrInvalid, a.Expected, a.End)
	}
	next, countsEntries := a.Expected, a.countsEntries()
	err := record.Walk(a.Batches, func(batch []byte, h record.Header) error {
		n, err := a.note(len(c.Notes), batch, &h)
		if err == nil && countsEntries {
			err = addMissing(&c.Missing, next, batch, &h, n.ID)
		}
		if err != nil {
			return fmt.Errorf("the source's batch at offset %d: %w", h.BaseOffset, err)
		}
		c.Notes, next = append(c.Notes, n), h.LastOffset()+1
		return nil
	})
	if err != nil {
		return nil, err
	}
	if countsEntries {
		c.Missing.Add(next, a.End)
	}
	if !c.Missing.Within(a.Expected, a.End) { // a command that cannot be decoded must never be logged
		return nil, fmt.Errorf("%w: batches that overlap, or lie outside the offsets from %d to %d", record.ErrInvalid, a.Expected, a.End)
	}
	if next < a.End {
		c.Notes = append(c.Notes, topic.BatchNote{Filler: true})
	}
	body := c.AppendTo(make([]byte, 0, len(a.Batches)+len(c.Notes)+len(a.Origins)*originBytes+shard.ProposalOverhead+record.HeaderSize))
	if next < a.End {
		return appendFiller(body, a.End-1)
	}
	return body, nil
}

// countsEntries reports whether an offset without a record is an entry that a Redis client of the source has
// removed. The source's state says so too, but only with the next round, which a failover may never see.
func (a *Append) countsEntries() bool {
	t := a.Partition.Topic()
	return t != nil && t.Settings.Lease == "" && !t.Settings.Compact && (t.Definition != nil || len(a.Origins) > 0)
}

// addMissing adds the offsets without records from next to the end of a batch. id is that of the batch's first offset.
func addMissing(m *topic.Missing, next record.Offset, batch []byte, h *record.Header, id record.EntryID) error {
	m.Add(next, h.BaseOffset)
	if h.Control() || h.Count > h.LastOffsetDelta {
		return nil
	}
	next = h.BaseOffset
	skipTo := func(o record.Offset) {
		o = min(o, h.LastOffset()+1)
		if o > next {
			m.Add(next, o)
			m.HighestID = record.EntryID{Time: id.Time, Seq: id.Seq + uint64(o-1-h.BaseOffset)}
		}
		next = max(next, o+1)
	}
	err := record.Records(batch, func(r record.Record) error {
		skipTo(r.Offset)
		return nil
	})
	skipTo(h.LastOffset() + 1)
	return err
}

// originBytes is about the size of an encoded Origin.
const originBytes = 16

// note verifies batch number i, and returns what apply needs to know about it.
func (a *Append) note(i int, batch []byte, h *record.Header) (n topic.BatchNote, err error) {
	if _, err := record.Validate(batch, record.Checks{}); err != nil {
		return n, err
	}
	if a.Origins != nil {
		if i >= len(a.Origins) || a.Origins[i].Priority == store.AllPriorities {
			return n, fmt.Errorf("%w: its entry id or priority is missing", record.ErrInvalid)
		}
		n.Origin = a.Origins[i]
	}
	if h.Control() {
		// Compaction empties a marker only when its transaction's records are gone, so they count as aborted.
		n.Aborts = true
		err = record.Records(batch, func(r record.Record) error {
			n.Aborts = len(r.Key) < 4 || r.Key[3] != 1
			return record.SkipRest
		})
	}
	return n, err
}

// appendFiller appends a batch without records that takes one offset.
func appendFiller(dst []byte, o record.Offset) ([]byte, error) {
	var b record.Builder
	h := record.Template(record.None)
	h.BaseOffset = o
	b.Reset(h)
	b.Add(record.Record{Timestamp: record.NoTimestamp})
	batch, err := b.Batch()
	if err != nil {
		return nil, err
	}
	return record.AppendEmpty(dst, batch)
}
