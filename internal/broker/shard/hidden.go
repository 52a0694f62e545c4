package shard

import (
	"math"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file has the services for jobs (package broker/jobs). A hidden partition belongs to no
// Topic, so no protocol and no list can reach it; the store and Raft treat it like any other.

// CreateHidden creates a hidden partition as a part of the entry that is being applied. The same
// entry can append to it.
func (s *Shard) CreateHidden(id record.PartitionID, settings *topic.Settings) {
	st := s.topics.CreateHidden(s.entry.Now, s.entry.Term, id, settings)
	s.define(st)
	s.compact(s.entry.Index, st)
}

// DropHidden deletes a hidden partition as a part of the entry that is being applied.
func (s *Shard) DropHidden(id record.PartitionID) { s.topics.DropHidden(id, &s.fx) }

// Appendable returns why a batch without conditions cannot be appended to a partition, or nil:
// ErrUnknownPartition, ErrMirrored, ErrPromoting, ErrResting, ErrNoMoreIDs. Only the shard's loop may call it.
func (s *Shard) Appendable(id record.PartitionID) error {
	p := s.parts[id]
	switch {
	case p == nil || p.state.Deleted():
		return topic.ErrUnknownPartition
	case p.state.Refusal() != nil:
		return p.state.Refusal()
	case p.state.Boundaries().Generation().Resting():
		return ErrResting
	}
	_, err := new(Conditions).id(p.state.LastID(), math.MaxInt32)
	return err
}

// AppendBatches appends batches to an Appendable partition as a part of the entry that is being
// applied. pos is their byte position in the stored entry, and bodyBytes is BatchInfo.Bytes, or
// -1 to count the size of the batches. A queue applies its own TTL and delay.
func (s *Shard) AppendBatches(id record.PartitionID, batches []byte, pos uint32, bodyBytes int64) error {
	a := appender{s: s, e: &s.entry, target: Target{Partition: id}, part: s.parts[id], pos: pos, info: BatchInfo{TTL: -1, Bytes: bodyBytes}}
	return a.appendAll(batches)
}

// GatedComponent is a component with commands that append records from another shard. If such a
// command is a part of a Bundle, the leader refuses the bundle with ErrRejected while the target
// queue is full or the node has an Alarm. The records are not dead-lettered, because their sender
// tries again.
type GatedComponent interface {
	// Appends describes a command; ok is false if the command appends nothing. It is called on the
	// leader's loop, before the command is logged.
	Appends(payload []byte) (a ComponentAppend, ok bool)
}

// ComponentAppend is what a command of a GatedComponent would append.
type ComponentAppend struct {
	// Target is 0 for a hidden partition.
	Target             record.PartitionID
	Records, BodyBytes int64
	// Full refuses the command, so that its records are not logged in vain.
	Full bool
}

// askGateOfComponent adds the decision on a component's command to a bundle's.
func (s *Shard) askGateOfComponent(b *gatedBundle, kind Kind, payload []byte) {
	if int(kind) >= len(s.owners) {
		return
	}
	c, ok := s.owners[kind].(GatedComponent)
	if !ok {
		return
	}
	a, ok := c.Appends(payload)
	if !ok {
		return
	}
	b.refused = b.refused || a.Full || s.node.Alarm() != nil
	if p := s.parts[a.Target]; p != nil && p.gate != nil {
		b.refused = b.refused || p.gate.Refuses(a.Records, a.BodyBytes)
		b.appends = append(b.appends, gatedAppend{gate: p.gate, records: a.Records, bytes: a.BodyBytes})
		p.gate.AddInFlight(a.Records, a.BodyBytes)
	}
}

// Partition returns the handle of a partition by its id, or nil if the node has none.
func (n *Node) Partition(id record.PartitionID) *Partition {
	n.handles.Lock()
	defer n.handles.Unlock()
	return n.handles.byID[id]
}
