package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// ErrNotRetired refuses to retire a node; nothing has changed.
var ErrNotRetired = errors.New("the node cannot be retired")

// RetireGateway permanently removes a stopped gateway, and deletes its exclusive queues. It does
// nothing if the gateway is retired already. Errors: member.ErrUnknownNode, ErrNotRetired.
func (m *Manager) RetireGateway(ctx context.Context, id record.NodeID) error {
	if err := m.env.await(func(done func(error)) { m.broker.ReadBarrier(record.MetadataShard, done) }); err != nil {
		return err
	}
	switch n := m.members().Node(id); {
	case n == nil:
		return fmt.Errorf("%w: %d", member.ErrUnknownNode, id)
	case !n.Gateway:
		return fmt.Errorf("%w: node %d is not a gateway; a node with data is replaced, with --cluster-replace", ErrNotRetired, id)
	case m.reports.get(id) != nil:
		return fmt.Errorf("%w: gateway %d still answers; stop it first", ErrNotRetired, id)
	}
	_, err := m.command(ctx, &member.Retire{Node: id})
	if errors.Is(err, member.ErrRetired) {
		return nil
	}
	return err
}

// refuseRole returns why a node cannot join as a gateway, or as the replacement of one, or nil.
func refuseRole(s *member.Snapshot, r *transport.Request) *transport.Refusal {
	switch old := s.Node(r.Replaces); {
	case r.Gateway && !s.AllowsGateways():
		return &transport.Refusal{
			Reason: "a gateway needs feature level 2, and the cluster's upgrade is not final",
			Way:    "upgrade all nodes, then finish the upgrade with 'polylog cluster finish-upgrade'",
		}
	case old == nil || old.Retired || old.Gateway == r.Gateway:
		return nil
	case old.Gateway:
		return &transport.Refusal{Reason: fmt.Sprintf("node %d is a gateway", old.ID), Way: "start its replacement with --cluster-gateway"}
	}
	return &transport.Refusal{Reason: fmt.Sprintf("node %d holds data", r.Replaces), Way: "start its replacement without --cluster-gateway"}
}

// replicas is a leader's report on its group's members, for the nodes that have no replica.
type replicas struct {
	Term     record.Term     `json:"term,omitempty"`
	Voters   []record.NodeID `json:"voters,omitempty"`
	Learners []record.NodeID `json:"learners,omitempty"`
	Joint    bool            `json:"joint,omitempty"`
}

func (r *replicas) equal(o *replicas) bool {
	return r.Term == o.Term && r.Joint == o.Joint && slices.Equal(r.Voters, o.Voters) && slices.Equal(r.Learners, o.Learners)
}

// remoteShard describes a shard of which this node has no replica, from the report of the leader
// with the highest term. Without such a report the shard has its placement and no leader.
func (m *Manager) remoteShard(members *member.Snapshot, id record.ShardID) ShardStatus {
	p := members.Placement(id)
	leader, latest := record.NodeID(0), replicas{Voters: p.Voters, Learners: p.Learners}
	for _, n := range members.Nodes() {
		if r := m.reports.get(n.ID); r != nil && r.Leads[id].Term > latest.Term {
			leader, latest = n.ID, r.Leads[id].replicas
		}
	}
	return newShardStatus(id, leader, &latest)
}

// DataNodes returns the number of nodes that are not gateways.
func (s *Status) DataNodes() (count int) {
	for i := range s.Nodes {
		if !s.Nodes[i].Gateway {
			count++
		}
	}
	return count
}

// MissingGateway returns advice about a gateway that cannot be reached, or "" if there is none.
func (s *Status) MissingGateway() string {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Gateway && !n.Reachable() {
			return fmt.Sprintf("gateway %d cannot be reached: start it, or remove it with 'polylog cluster retire %[1]d'", n.ID)
		}
	}
	return ""
}
