package kafka

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/record"
)

// The keys of the listeners in broker.Node.Addresses. A client receives each node's address for the
// listener through which it came. The keys are stored in the metadata, so they never change.
const (
	PlaintextListener = "kafka"
	TLSListener       = "kafka+tls"
	InternalListener  = "kafka-internal" // with or without TLS
)

// listener returns the key of the connection's listener in broker.Node.Addresses.
func (s *session) listener() string {
	switch {
	case s.internal:
		return InternalListener
	case s.secure:
		return TLSListener
	}
	return PlaintextListener
}

// reaches reports whether a node has the listener through which the client came. As in Kafka,
// responses leave out the nodes that lack it.
func (s *session) reaches(n *broker.Node) bool {
	return n.Addresses[s.listener()] != "" || n.ID == s.server.opts.Broker.NodeID()
}

// lacksListener reports whether id names a member that does not have the client's listener.
func (s *session) lacksListener(id record.NodeID) bool {
	nodes := s.server.opts.Broker.Nodes()
	i, found := slices.BinarySearchFunc(nodes, id, func(n broker.Node, id record.NodeID) int { return cmp.Compare(n.ID, id) })
	return found && !s.reaches(&nodes[i])
}

// controller returns the node to which the client should send administrative requests. Every node
// accepts them, so this node stands in for a controller that the client cannot reach.
func (s *session) controller() int32 {
	b := s.server.opts.Broker
	id := b.Metadata.Controller()
	if s.lacksListener(id) {
		id = b.NodeID()
	}
	return nodeID(id)
}

// reachablePlacement is Server.placementOf, without a leader if the client cannot reach the leader.
func (s *session) reachablePlacement(p replicated) placement {
	at := s.server.placementOf(p)
	if at.leader >= 0 && s.lacksListener(record.NodeID(at.leader)) {
		at.leader = -1
	}
	return at
}

// address returns the host and port at which the client should connect to a node that it reaches.
func (s *session) address(n *broker.Node) (host string, port int32) {
	if a := n.Addresses[s.listener()]; a != "" {
		return splitAddress(a)
	}
	if ip := s.local.Addr().Unmap(); !ip.IsLoopback() || ip.Is4() {
		return ip.String(), int32(s.local.Port())
	}
	// Advertise localhost rather than ::1, which fails in clients that join host and port with
	// a colon.
	return "localhost", int32(s.local.Port())
}

// endpoints returns the live nodes that the client can reach, with their addresses.
func (s *session) endpoints() []wire.Endpoint { return s.endpointsOf(s.server.opts.Broker.LiveNodes()) }

func (s *session) endpointsOf(nodes []broker.Node) []wire.Endpoint {
	out := make([]wire.Endpoint, 0, len(nodes))
	for i := range nodes {
		if !s.reaches(&nodes[i]) {
			continue
		}
		host, port := s.address(&nodes[i])
		out = append(out, wire.Endpoint{Node: int32(nodes[i].ID), Host: host, Port: port, Rack: nodes[i].Rack})
	}
	return out
}
