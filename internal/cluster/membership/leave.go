package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// SafeToStop is Status.SafeToStop for any node id.
func (m *Manager) SafeToStop(id record.NodeID) string {
	n := m.members().Node(id)
	if n == nil {
		if id == m.broker.NodeID() {
			return "it is the only node"
		}
		return "there is no such node"
	}
	s := m.status(m.members())
	if n.Retired {
		return s.retired(n)
	}
	return s.SafeToStop(id)
}

// ErrUnknownRack means that no node names the given rack.
var ErrUnknownRack = errors.New("no node is in that rack")

// SafeToStopRack returns why the nodes of a rack should not be stopped together, or "" if it is safe.
// Errors: ErrUnknownRack.
func (m *Manager) SafeToStopRack(rack string) (why string, _ error) {
	var ids []record.NodeID
	members := m.members()
	for _, n := range members.Nodes() {
		if n.Rack == rack && rack != "" {
			ids = append(ids, n.ID)
		}
	}
	if len(ids) == 0 {
		return "", ErrUnknownRack
	}
	s := m.status(members)
	return s.SafeToStop(ids...), nil
}

// Drain makes this node give up leadership until its process ends. It returns when the
// node leads no group that has other voters, or with the error of ctx.
func (m *Manager) Drain(ctx context.Context) error {
	m.draining.Store(true)
	m.again()
	for {
		led := 0
		for _, id := range m.groups() {
			if g := m.host.Group(id); g != nil && g.IsLeader() {
				if voters, _ := g.Members(); len(voters) > 1 { // a sole voter has no successor
					led++
				}
			}
		}
		if led == 0 {
			return nil
		}
		m.env.sleep(ctx, drainLook)
		if ctx.Err() != nil {
			return fmt.Errorf("%d shards are still led here: %w", led, ctx.Err())
		}
	}
}

// ErrNoSuccessor is returned if a shard would have no leader without the node that is to be drained.
var ErrNoSuccessor = errors.New("no other node can take over")

// DrainNode is Drain for any node. If it returns member.ErrUnknownNode or ErrNoSuccessor,
// nothing has changed.
func (m *Manager) DrainNode(ctx context.Context, id record.NodeID) error {
	self := m.broker.NodeID()
	if n := m.members().Node(id); id != self && (n == nil || n.Retired) {
		return fmt.Errorf("%w: %d", member.ErrUnknownNode, id)
	}
	// Confirm first that a majority is reachable. Without one the node loses its leaderships
	// anyway, which would look like a successful drain.
	confirm, cancel := m.env.WithTimeout(ctx, answerTime)
	defer cancel()
	if err := m.catchUp(confirm, m.groupsOf(id)); err != nil {
		status := m.status(m.members())
		return fmt.Errorf("%w from node %d: a shard has no majority%s", ErrNoSuccessor, id, status.causes())
	}
	mayLead := func(v record.NodeID) bool {
		r := m.reports.get(v)
		return v != id && r != nil && r.Verdict.Rank() > 0
	}
	for _, shard := range m.status(m.members()).Shards {
		if shard.Leader == id && !slices.ContainsFunc(shard.Voters, mayLead) {
			return fmt.Errorf("%w from node %d: that needs a healthy voter that is not drained", ErrNoSuccessor, id)
		}
	}
	if id == self {
		return m.Drain(ctx)
	}
	if !m.Work(id, 0, 0, []byte{sayDrain}) {
		return fmt.Errorf("node %d cannot be reached", id)
	}
	for {
		s := m.status(m.members())
		i := slices.IndexFunc(s.Nodes, func(n NodeStatus) bool { return n.ID == id })
		if i < 0 || s.Nodes[i].Leads == 0 {
			return nil
		}
		m.env.sleep(ctx, drainLook)
		if ctx.Err() != nil {
			return fmt.Errorf("node %d still leads %d shards: %w", id, s.Nodes[i].Leads, ctx.Err())
		}
	}
}

// Leave prepares for shutdown: it waits up to neededTime while the cluster needs this
// node for a majority, then hands over its groups. A standalone node returns at once.
func (m *Manager) Leave() {
	if !m.open.Load() || !m.members().Founded() {
		return
	}
	ctx, cancel := m.env.WithTimeout(context.Background(), neededTime)
	defer cancel()
	for ctx.Err() == nil && m.needed() {
		m.env.sleep(ctx, retryDelay)
	}
	ctx, cancel = m.env.WithTimeout(context.Background(), leaveTime)
	defer cancel()
	if err := m.Drain(ctx); err != nil {
		m.o.Logger.Info("the node is stopping while it still leads shards", "reason", err)
	}
}

// needed reports whether a stopping node should wait: it is in a group with other voters, and
// Status.SafeToStop says that it cannot stop yet.
func (m *Manager) needed() bool {
	for _, id := range m.groups() {
		if g := m.host.Group(id); g != nil {
			if voters, _ := g.Members(); len(voters) > 1 {
				s := m.status(m.members())
				return s.SafeToStop(m.broker.NodeID()) != ""
			}
		}
	}
	return false
}

// CatchUp returns once this node has applied what was committed in every group when it
// was called, or ctx is done. In a group without a replica here, the leader must have confirmed it.
// It also waits for cluster time, with which the node dates its clients' messages.
func (m *Manager) CatchUp(ctx context.Context) error {
	m.awaitTime(ctx)
	return cmp.Or(ctx.Err(), m.catchUp(ctx, m.groups()))
}

// groupsOf returns the groups of which a node has a replica.
func (m *Manager) groupsOf(node record.NodeID) []record.ShardID {
	s := m.members()
	if s.Size() <= member.Replicas {
		return m.groups()
	}
	return slices.DeleteFunc(m.groups(), func(id record.ShardID) bool { return !s.Placement(id).Keeps(node) })
}

func (m *Manager) catchUp(ctx context.Context, groups []record.ShardID) error {
	for _, id := range groups {
		for {
			err := m.env.await(ctx, func(done func(error)) {
				if g := m.host.Group(id); g != nil && !m.broker.Remote(id) {
					g.ReadIndex(done)
				} else {
					m.broker.ReadBarrier(id, done)
				}
			})
			if err == nil {
				break
			}
			m.env.sleep(ctx, retryDelay)
			if ctx.Err() != nil {
				return fmt.Errorf("shard %d has not caught up: %w", id, err)
			}
		}
	}
	return nil
}
