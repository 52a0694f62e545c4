package membership

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file chooses the followers from which Kafka consumers fetch, and recalls the consumers of a
// follower that has failed (ADR 82).

// readReplicas has the followers to which this node has sent consumers.
type readReplicas struct {
	mu sync.Mutex
	of map[readReplica]readers
}

type readReplica struct {
	shard record.ShardID
	node  record.NodeID
}

// readers describes the consumers of one follower.
type readers struct {
	// ledAt is when this node last led the shard with that follower as a voter.
	ledAt time.Time
	// recalled means that another node has led the shard, last at awayAt, and that the consumers may not know
	// the present leader yet. A handover could then restore the one that they know, and librdkafka would stay.
	recalled bool
	awayAt   time.Time
}

// observe notes whether this node leads the shard and the follower votes. latest is the follower's
// report, or nil if it has failed.
func (x *readers) observe(now time.Time, leads, votes bool, latest *report) {
	switch {
	case !leads:
		x.recalled, x.awayAt = true, now
	case latest != nil && latest.at.Sub(x.awayAt) > reportEvery: // the follower had time to tell its consumers
		x.recalled = false
	}
	if leads && votes && !x.recalled {
		x.ledAt = now
	}
}

func (r *readReplicas) add(key readReplica, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.of == nil {
		r.of = map[readReplica]readers{}
	}
	r.of[key] = readers{ledAt: now}
}

// update calls fn for each follower, ordered by shard and node, and forgets those for which it returns false.
func (r *readReplicas) update(fn func(readReplica, *readers) (keep bool)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, key := range slices.SortedFunc(maps.Keys(r.of), func(a, b readReplica) int {
		return cmp.Or(cmp.Compare(a.shard, b.shard), cmp.Compare(a.node, b.node))
	}) {
		if x := r.of[key]; fn(key, &x) {
			r.of[key] = x
		} else {
			delete(r.of, key)
		}
	}
}

// readState reports whether a replica may keep its consumers, and whether it should get new ones. The
// second is stricter, so that a consumer is not sent back and forth by a replica at the limit.
func (r *reports) readState(shard record.ShardID, node record.NodeID) (keeps, takes bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, own := r.env.Now(), r.of[node]
	if own == nil || now.Sub(own.at) >= aliveFor || !own.in(shard).Reads() {
		return false, false
	}
	lagsSince, inSync := r.inSync[shard][node]
	keeps = inSync && now.Sub(r.ledAt[shard]) < lagTime
	return keeps, keeps && lagsSince.IsZero() || fault.On(fault.RedirectToLagging)
}

// ServesReads reports whether this node's replica of a shard follows its leader closely enough for
// consumers, and the node is healthy.
func (m *Manager) ServesReads(shard record.ShardID) bool {
	keeps, _ := m.reports.readState(shard, m.broker.NodeID())
	return keeps
}

// ReadReplica returns a healthy, caught-up follower in a rack that listens for the protocol, or 0.
// This node leads the shard, and the caller sends a consumer to that follower.
func (m *Manager) ReadReplica(shard record.ShardID, rack, protocol string) record.NodeID {
	s := m.members()
	listens := func(a member.Address) bool { return a.Protocol == protocol }
	for _, id := range s.Placement(shard).Voters {
		if n := s.Node(id); n != nil && n.Rack == rack && slices.ContainsFunc(n.Addresses, listens) && m.takesReaders(shard, id) {
			m.readReplicas.add(readReplica{shard, id}, m.env.Now())
			return id
		}
	}
	return 0
}

// takesReaders reports whether another node should get consumers of a shard that this node leads.
func (m *Manager) takesReaders(shard record.ShardID, id record.NodeID) bool {
	self := m.broker.NodeID()
	if _, takes := m.reports.readState(shard, id); !takes || id == self {
		return false
	}
	own, other := m.reports.get(self), m.reports.get(id)
	return own != nil && other != nil && m.hears(id) &&
		(own.Verdict.Has(fitness.Loopback) || !other.Verdict.Has(fitness.Loopback))
}

// recallReaders hands over each shard whose consumers were sent to a follower that has since failed.
// franz-go leaves that follower only for a new leader epoch, and librdkafka only for another leader.
// So that they notice, this node counts as unsettled, and gets no shard back, until the follower
// returns or readerLease has passed.
func (m *Manager) recallReaders(s *member.Snapshot) {
	self, now := m.broker.NodeID(), m.env.Now()
	own := m.reports.get(self)
	var due []record.ShardID
	m.readReplicas.update(func(key readReplica, x *readers) bool {
		g, votes := m.host.Group(key.shard), slices.Contains(s.Placement(key.shard).Voters, key.node)
		latest := m.reports.get(key.node)
		x.observe(now, g != nil && g.IsLeader(), votes, latest)
		if latest != nil {
			return now.Sub(x.ledAt) < readerLease
		}
		if votes { // a follower that has moved away has sent its consumers back
			m.own.unsettle = true
		}
		if !x.recalled && own != nil && (own.Verdict.Has(fitness.Unsettled) || !votes) {
			due = append(due, key.shard)
		}
		return now.Sub(x.ledAt) < readerLease
	})
	for _, shard := range due {
		// Any live voter will do, since an unsuitable leader hands the shard on.
		for _, id := range s.Placement(shard).Voters {
			if id != self && m.hears(id) {
				m.handOver(shard, id)
				break
			}
		}
	}
}
