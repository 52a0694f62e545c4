package membership

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// refuseRole returns why a node cannot join as a gateway, or as the replacement of one, or nil.
func refuseRole(s *member.Snapshot, r *transport.Request) *transport.Refusal {
	switch old := s.Node(r.Replaces); {
	case old == nil || old.Retired || old.Gateway == r.Gateway:
		return nil
	case old.Gateway:
		return &transport.Refusal{Reason: fmt.Sprintf("node %d is a gateway", old.ID), Way: "start its replacement with --cluster-gateway"}
	}
	return &transport.Refusal{Reason: fmt.Sprintf("node %d holds data", r.Replaces), Way: "start its replacement without --cluster-gateway"}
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

// MissingNode returns advice about a node that cannot be reached although the health may be ok: a gateway,
// or a node whose replicas the others have taken over. It returns "" if there is none.
func (s *Status) MissingNode() string {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; !n.Reachable() && (n.Gateway || s.DataNodes() > member.Replicas) {
			role := "node"
			if n.Gateway {
				role = "gateway"
			}
			return fmt.Sprintf("%s %d cannot be reached: start it, or remove it with 'polylog cluster retire %[2]d'", role, n.ID)
		}
	}
	return ""
}
