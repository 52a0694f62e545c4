package shard

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// This file applies the commands of mirrors (package broker/mirrors, ADR 57).

// Claims is the part of the component for KindTask that fences a mirror's appends.
type Claims interface {
	// Claimed reports whether a task runs under this epoch. It is called on the shard's loop.
	Claimed(k job.Key, epoch uint64) bool
}

// applyMirror applies a topic.MirrorCommand. The argument end is the position in the entry's data at
// which the payload ends, and with it the command's batches.
func (s *Shard) applyMirror(e *replica.Entry, payload []byte, end int) error {
	cmd, err := topic.DecodeMirrorCommand(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBody, err)
	}
	switch c := cmd.(type) {
	case *topic.AppendAt:
		err = s.copyInto(e, c.Partition, end-len(c.Batches), func(p *topic.Partition, stored topic.Stored) error {
			if k := (job.Key{Job: job.ID(c.Job), Task: c.Task}); !s.owners[KindTask].(Claims).Claimed(k, c.Epoch) {
				return fmt.Errorf("%w: task %s no longer has epoch %d", job.ErrFenced, k, c.Epoch)
			}
			return s.topics.AppendAt(e.Now, e.Term, p, c, &s.fx, stored)
		})
	case *topic.CopyState:
		err = s.copyState(e, c)
	case *topic.CopyLogStart:
		if p := s.parts[c.Partition]; p == nil || p.state.Dropped() {
			err = topic.ErrUnknownPartition
		} else {
			err = s.topics.CopyLogStart(e.Now, p.state, c, &s.fx)
			s.markTouched(p)
		}
	case *topic.AbortCopied:
		err = s.copyInto(e, c.Partition, end-len(c.Markers), func(p *topic.Partition, stored topic.Stored) error {
			return s.topics.AbortCopied(e.Now, e.Term, p, c, stored)
		})
	}
	if local := s.locals.Command(); local != nil {
		local.Err = err
	}
	return nil
}

// copyInto indexes the batches that apply adds to a partition. They begin at start in the entry's data.
func (s *Shard) copyInto(e *replica.Entry, id record.PartitionID, start int, apply func(*topic.Partition, topic.Stored) error) error {
	p := s.parts[id]
	if p == nil || p.state.Dropped() || p.state.Sealed() {
		return topic.ErrUnknownPartition
	}
	a := appender{s: s, e: e, target: Target{Partition: id}, part: p, info: BatchInfo{TTL: -1, Bytes: -1}}
	err := apply(p.state, func(h *record.Header, at int, v topic.Outcome, n topic.BatchNote, opens bool) {
		a.pos = uint32(e.Base + start + at)
		a.storeCopied(h, v, n, opens)
	})
	a.flush()
	return err
}

// storeCopied adds a copied batch to the current run, and tells the partition's listener.
func (a *appender) storeCopied(h *record.Header, v topic.Outcome, n topic.BatchNote, opens bool) {
	p, time := a.part, cmp.Or(n.Time, a.e.Now)
	if fault.On(fault.MirrorKeepsEpoch) {
		v.Epoch = max(v.Epoch, h.Epoch)
	}
	if r := &a.run; r.Last+1 != v.Base || r.Pos+r.Len != a.pos || r.Priority != n.Priority || r.LogTime != time {
		a.flush()
	}
	a.target.Priority = n.Priority
	a.extendRun(h, h.Size(), v)
	a.run.LogTime = time
	if fault.On(fault.ForeignProducerInDedup) && h.HasProducer() && !h.Control() {
		d := dedup.Batch{Partition: p.id, Producer: h.ProducerID, Epoch: h.ProducerEpoch, First: h.BaseSequence, Last: h.LastSequence()}
		if seen, err := a.s.producers.Check(&d); err == nil && !seen.Duplicate {
			a.s.producers.Record(a.e.Now, &d, seen, v.Base)
		}
	}
	if h.Control() {
		p.gaps.lastMarker.Store(int64(v.Base))
		p.txnEnded = true
	}
	switch {
	case p.listener == nil:
	case h.Control():
		p.listener.TransactionEnded(v.Base)
	case h.Count > 0:
		p.listener.Appended(a.e, AppendedBatch{
			First: v.Base, Last: v.Base + record.Offset(h.LastOffsetDelta), Priority: n.Priority, Records: int64(h.Count),
			OpensTransaction: opens, Copied: true, Origin: n.Origin, BatchInfo: BatchInfo{TTL: -1, Bytes: int64(h.Size())},
		})
	}
}

// isMirrored reports whether a partition that is or was a mirror refuses a client's batch, and answers
// the batch if so.
func (a *appender) isMirrored(h *record.Header, local *appendProposal) bool {
	st := a.part.state
	err := st.Refusal()
	// A new producer may begin with any sequence. If its first batch was refused while the partition
	// was closed, its second must not overtake the repetition of the first.
	if st.JustOpened(a.e.Now) && h.BaseSequence > 0 && a.s.producers.Epoch(st.ID(), h.ProducerID) < 0 {
		err = topic.ErrPromoting
	}
	if err == nil {
		return false
	}
	a.flush()
	if local != nil {
		local.fail(err)
	}
	return true
}

// MirrorRefusal returns topic.ErrMirrored or topic.ErrPromoting if this node knows the partition as a
// mirror that has not opened, and otherwise nil.
func (p *Partition) MirrorRefusal() error {
	if s := p.publishSettings(); s != nil {
		return s.Mirror.Phase.Refusal()
	}
	return nil
}

// mirrorRefusal returns the answer to a mark for a mirror partition that has not opened.
func (m *Mark) mirrorRefusal(p *Partition) error {
	switch err := p.state.Refusal(); {
	case m.Ends: // the producer has written nothing here
		return nil
	case errors.Is(err, topic.ErrPromoting): // this is the error after which all clients add a partition again
		return fmt.Errorf("%w: %v", txn.ErrConcurrent, err) //nolint:errorlint // the protocol must see only the first error
	default:
		return err
	}
}
