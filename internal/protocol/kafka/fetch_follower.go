package kafka

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file lets a consumer fetch from the replica in its own rack (KIP-392, ADR 82). The leader
// validates the offset and names that replica as the preferred one. The follower serves what it has
// applied. In every other case it names the leader as the preferred replica, since franz-go and
// librdkafka keep asking a follower that answers with an error.

// Followers knows which replicas are in sync, and decides which serve consumers. Its methods may be
// called from any goroutine, and do not block.
type Followers interface {
	// Lags reports whether a follower is known not to be in sync.
	Lags(shard record.ShardID, node record.NodeID) bool
	// ReadReplica returns an in-sync follower in the given rack that listens for the protocol, or 0.
	// This node leads the shard, and sends a consumer there.
	ReadReplica(shard record.ShardID, rack, protocol string) record.NodeID
	// ServesReads reports whether this node's replica follows its leader closely enough for consumers.
	ServesReads(shard record.ShardID) bool
}

// readAtFollower reads a partition that another node leads, for a client with a rack. It returns
// false if this node leads, or if the client has to refresh its metadata.
func (f *fetchCall) readAtFollower(p *fetchPart, left int, first bool) bool {
	s, a := f.server, &p.found
	leader, epoch := p.partition.Leadership()
	otherEpoch := epoch >= 0 && f.clientEpoch(p, epoch) != epoch
	if leader == 0 || leader == cmp.Or(s.actsAs, s.opts.Broker.NodeID()) || otherEpoch || p.partition.Deleted() {
		return false
	}
	// A follower serves also without the setting, so that nodes can be restarted with it one by one.
	if r := p.partition.Replica(); r != nil && epoch >= 0 && f.rack == s.opts.Rack && s.opts.Followers.ServesReads(p.partition.Shard()) {
		stable, high := r.LastStable(), r.HighWatermark()
		if p.offset > int64(high) && s.opts.FetchFromFollowers && !fault.On(fault.FollowerOutOfRange) {
			a.highWatermark, a.lastStable, a.preferred, a.early = int64(high), int64(stable), leader, true
			return true
		}
		a.code = f.locate(p)
		if a.code == errNone && !a.diverges {
			f.readRecords(p, left, first)
		}
		if a.code == errNone && !a.diverges || fault.On(fault.FollowerOutOfRange) {
			return true
		}
	}
	// Only the leader can tell that an offset is out of range, or that records are unreadable.
	a.reset(errNotLeaderOrFollower)
	if s.opts.FetchFromFollowers {
		a.code, a.preferred = errNone, leader
	}
	return true
}

// catchUpWithClient lets a leader apply what is committed before it judges an offset beyond its end.
// The client may have read that far at a follower, and OFFSET_OUT_OF_RANGE would reset it.
func (f *fetchCall) catchUpWithClient() (waited bool) {
	var barriers map[record.ShardID]error
	for i := range f.parts {
		p := &f.parts[i]
		if p.refused != errNone || p.offset <= int64(p.partition.LastReplica().HighWatermark()) {
			continue
		}
		if barriers == nil {
			barriers = map[record.ShardID]error{}
		}
		if f.catchUp(p.partition, barriers) != nil {
			p.refused = errNotLeaderOrFollower
		}
	}
	return len(barriers) > 0
}

// clientEpoch returns the leader epoch that the client knows. librdkafka before 2.1 sends none, so the
// epoch at its connection's previous fetch stands in. It thus refreshes its metadata after an election:
// if it took the wrong node for the leader, it could miss the handover that recalls it from a dead follower.
func (f *fetchCall) clientEpoch(p *fetchPart, current record.Epoch) record.Epoch {
	if p.leaderEpoch >= 0 {
		return record.Epoch(p.leaderEpoch)
	}
	last, ok := f.epochs[p.partition.ID()]
	if !ok {
		if f.epochs == nil || len(f.epochs) >= maxSessionPartitions {
			f.epochs = map[record.PartitionID]record.Epoch{}
		}
		last = current
	}
	if !ok || last != current {
		f.epochs[p.partition.ID()] = current
	}
	return last
}

// nearerReplica returns the follower to which the leader sends the client, or 0 if it serves the
// client itself.
func (f *fetchCall) nearerReplica(p *fetchPart) record.NodeID {
	o := &f.server.opts
	if !o.FetchFromFollowers || f.rack == "" || f.rack == o.Rack || !f.redirects.due(p.partition.ID(), p.offset, o.Clock.Mono()) {
		return 0
	}
	return o.Followers.ReadReplica(p.partition.Shard(), f.rack, f.listener())
}

// redirects remembers the partitions for which one connection was sent to another replica. A client
// that keeps returning with the same offset cannot use that replica, although it looks healthy from
// here. The leader then serves the client for a while, so that it always makes progress.
type redirects map[record.PartitionID]redirect

type redirect struct {
	offset   int64 // of the fetch that was redirected
	away     bool  // the client has not returned since
	failures int   // consecutive returns without progress
	retryAt  time.Duration
}

// note records that a response sends the client away.
func (r *redirects) note(id record.PartitionID, offset int64) {
	if *r == nil || len(*r) >= maxSessionPartitions {
		*r = redirects{}
	}
	(*r)[id] = redirect{offset: offset, away: true, failures: (*r)[id].failures}
}

// due notes a fetch at the leader, and reports whether it may be redirected. now is monotonic.
func (r *redirects) due(id record.PartitionID, offset int64, now time.Duration) bool {
	last := (*r)[id]
	if !last.away {
		return now >= last.retryAt
	}
	next := redirect{}
	if offset == last.offset {
		next.failures = last.failures + 1
	}
	// One return proves nothing: the client may have dropped the response.
	if next.failures > 1 {
		next.retryAt = now + time.Second<<min(next.failures-2, maxRedirectDoublings)
	}
	(*r)[id] = next
	return now >= next.retryAt
}

// rackBytes counts the record bytes of Fetch responses by the client's rack.
type rackBytes struct{ same, other, unknown atomic.Int64 }

// countFetched counts the record bytes of a response.
func (f *fetchCall) countFetched(size int) {
	switch counts, own := &f.server.fetched, f.server.opts.Rack; {
	case size == 0:
	case f.rack == "" || own == "":
		counts.unknown.Add(int64(size))
	case f.rack == own:
		counts.same.Add(int64(size))
	default:
		counts.other.Add(int64(size))
		f.crossRack.Add(int64(size))
	}
}

// FetchedBytes returns the record bytes that Fetch has sent to clients in this node's rack, to
// clients in other racks, and where the client or the node has no rack.
func (s *Server) FetchedBytes() (same, other, unknown int64) {
	return s.fetched.same.Load(), s.fetched.other.Load(), s.fetched.unknown.Load()
}
