package shard

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// MirroredComponent is a component whose state of a partition is copied between two Polylogs. Its methods
// are called on the shard's loop.
type MirroredComponent interface {
	Component
	// AppendState appends the state of a partition, or nothing if there is nothing to copy.
	AppendState(dst []byte, p *Partition) []byte
	// MergeState applies what AppendState has written in another cluster. That may be malformed, so an error
	// only refuses the command.
	MergeState(e *replica.Entry, p *Partition, state []byte) error
}

// State returns the State of a topic.CopyState for a partition of this shard. Only the shard's loop may call it.
func (s *Shard) State(p *Partition) []byte {
	dst := codec.AppendBytes(nil, p.state.AppendCopy(nil))
	for _, c := range s.components {
		if m, ok := c.(MirroredComponent); ok {
			if state := m.AppendState(nil, p); len(state) > 0 {
				dst = codec.AppendBytes(append(dst, byte(c.Kinds()[0])), state)
			}
		}
	}
	return dst
}

// copyState applies a command. After an error, the components before the failed one have their state.
func (s *Shard) copyState(e *replica.Entry, c *topic.CopyState) error {
	p := s.parts[c.Partition]
	if p == nil || p.state.Dropped() {
		return topic.ErrUnknownPartition
	}
	r := codec.NewReader(c.State)
	log, err := p.state.DecodeLogCopy(c.Job, r.Bytes(math.MaxInt32))
	if err != nil {
		return err
	}
	for r.Len() > 0 {
		kind, state := r.Uvarint(uint64(len(s.owners)-1)), r.Bytes(math.MaxInt32)
		m, ok := s.owners[kind].(MirroredComponent)
		if r.Err() != nil || !ok {
			return fmt.Errorf("%w: state of kind %d; the source may be of a newer version", codec.ErrMalformed, kind)
		}
		if err := m.MergeState(e, p, state); err != nil {
			return err
		}
	}
	s.topics.Merge(e.Now, p.state, log, &s.fx)
	s.markTouched(p) // publishes the boundaries
	return nil
}

// Delays is the part of the component for KindLease that tells a mirror about a queue's records.
type Delays interface {
	// DescribeRecords sets the TTL and the due time in the origins of a declared queue's batches, which are in
	// order. It is called on the shard's loop.
	DescribeRecords(id record.PartitionID, batches []topic.Span, origins []topic.Origin) error
}
