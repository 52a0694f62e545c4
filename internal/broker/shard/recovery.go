package shard

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file has what a node does about a shard that has gone back in time (ADR 56).

// letterNumberBits is the size of a dead letter's own number; the bits above count recoveries.
const letterNumberBits = 48

// Recoveries returns how often the shard has been recovered, as far as this node has applied its log.
// Any goroutine may call it.
func (s *Shard) Recoveries() uint32 {
	if fault.On(fault.RecoverKeepsNumbers) {
		return 0
	}
	return s.recoveries.Load()
}

func (s *Shard) publishRecoveries() {
	atomicptr.Store(&s.recoveredEnds, s.topics.RecoveredEnds())
	s.recoveries.Store(s.topics.Recoveries())
}

// RecoveredEnd returns the lowest offset at which the partition has continued since its shard had been
// recovered the given number of times. A reader whose position is that old must not continue above it. ok is
// false if the partition has not been through a later recovery.
func (p *Replica) RecoveredEnd(recoveries uint32) (end record.Offset, ok bool) {
	return atomicptr.Load(&p.shard.recoveredEnds).Since(p.id, recoveries)
}

// Recoveries returns the number of a shard's recoveries in this node's metadata. The shard may not have carried
// out the last one yet. Any goroutine may call it.
func (n *Node) Recoveries(id record.ShardID) uint32 {
	if s := atomicptr.Load(&n.level.members); s != nil {
		return s.Recovery(id).Count
	}
	return 0
}

// RecoveredShards returns the data shards whose Recoveries are above 0, in order.
func (n *Node) RecoveredShards() []record.ShardID {
	return slices.DeleteFunc(n.Shards(), func(id record.ShardID) bool { return n.Recoveries(id) == 0 })
}

// Recoveries is Node.Recoveries for the partition's shard.
func (p *Partition) Recoveries() uint32 { return p.shard.node.Recoveries(p.shard.id) }

// CheckRecoveries returns an error if Recoveries has changed from the given number. A reader that keeps its
// position in memory must then stop, because the offsets below that position may be assigned again.
func (p *Partition) CheckRecoveries(since uint32) error {
	if p.Recoveries() == since {
		return nil
	}
	return fmt.Errorf("shard %d was recovered during the read, and may have lost its last records: start reading again", p.shard.id)
}

// LetterNumber returns the number under which one of the shard's dead letters goes to another shard. A
// recovered shard gives its own numbers again, and the targets would discard those as repeats.
func (s *Shard) LetterNumber(own uint64) uint64 {
	return uint64(s.Recoveries())<<letterNumberBits | own
}

// CatalogRevision returns the revision of the catalog that the replica has applied, 0 without a
// replica. Only the shard's loop may call it.
func (s *Shard) CatalogRevision() topic.Revision { return s.topics.Revision() }

// noteRecovery is called on the metadata group's loop when the members have changed.
func (s *Shard) noteRecovery(r member.Recovery) {
	if s.forgotten != r.Term {
		s.forgotten = r.Term
		s.Post(s.forgetLostHistory)
		for _, id := range s.node.Shards() {
			if other := s.node.Shard(id); other.Group() != nil {
				other.Post(other.notifyRecoveryWatchers)
			}
		}
	}
}

func (s *Shard) notifyRecoveryWatchers() {
	for _, c := range s.components {
		if w, ok := c.(RecoveryWatcher); ok {
			w.ShardRecovered()
		}
	}
}

// forgetLostHistory forgets what this node has heard from the leaders before a recovery: indexes and
// offsets that the shard may no longer have, and the epochs of partitions that it creates anew.
func (s *Shard) forgetLostHistory() {
	s.seen.Store(0)
	for _, p := range s.node.partitionsOf(s) {
		p.remote.lost.Store(true)
		p.remote.oldEpoch = true
		s.wantEpoch(p)
	}
}

// recoveredSince reports whether the group was recovered after a term, and has a leader of the new
// history.
func (m *Member) recoveredSince(term record.Term) bool {
	s := atomicptr.Load(&m.node.level.members)
	return s != nil && term < s.Recovery(m.id).Term && s.Recovery(m.id).Term <= m.Term()
}

// renumber makes the pending commands follow on from the last one that a recovered group still has.
// None of them is in its log, which ends before the first. mu is held.
func (l *proposalQueue) renumber(from uint64) {
	lost := l.next - uint64(len(l.pending)) - from
	l.next -= lost
	for _, p := range l.pending {
		p.seq -= lost
	}
	for i := range l.waiters {
		l.waiters[i].seq -= lost
	}
}
