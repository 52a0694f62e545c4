package membership

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/state/member"
)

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
