package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/record"
)

// The services that nodes call on each other.
var (
	serviceConnections = rpc.Service[rpc.None, []apitypes.Connection]{
		Name: "ops.connections", Request: rpc.Empty, Answer: rpc.JSON[[]apitypes.Connection](),
	}
	// serviceCloseConnection reports whether the connection existed.
	serviceCloseConnection = rpc.Service[closeRequest, bool]{Name: "ops.close-connection", Request: rpc.JSON[closeRequest](), Answer: rpc.Flag}
)

// ConnectionReportTime is how long the connections of a node may take to report their state.
// The other nodes get twice as long to answer.
const ConnectionReportTime = time.Second

// closeRequest asks a node to close one of its connections.
type closeRequest struct{ Protocol, Name, Reason string }

// ServeConnections lets the other nodes of the cluster list and close this node's connections.
func ServeConnections(n Node) {
	serviceConnections.Handle(n.Calls(), func(rpc.None) ([]apitypes.Connection, bool) {
		return LocalConnections(context.Background(), n), true
	})
	serviceCloseConnection.Handle(n.Calls(), func(r closeRequest) (bool, bool) { return r.perform(n), true })
}

// perform closes the connection, and reports whether it existed.
func (r closeRequest) perform(n Node) bool {
	return slices.ContainsFunc(n.Protocols(), func(p Protocol) bool { return p.Name == r.Protocol && p.CloseConnection(r.Name, r.Reason) })
}

// LocalConnections returns the connections of all protocols at this node. It checks no permission.
func LocalConnections(ctx context.Context, n Node) (all []apitypes.Connection) {
	ctx, cancel := n.Broker().WithTimeout(ctx, ConnectionReportTime)
	defer cancel()
	for _, p := range n.Protocols() {
		for _, c := range p.Connections(ctx) {
			c.Protocol, c.Node, c.State = p.Name, uint64(n.Broker().NodeID()), cmp.Or(c.State, apitypes.ConnectionRunning)
			all = append(all, c)
		}
	}
	return all
}

// Connections returns the connections of all protocols at all nodes that answer, sorted by name, and names the other nodes.
// Administrators and users with the tag monitoring see all connections. Users with the tag
// management or policymaker see their own.
func (o *Operator) Connections(ctx context.Context) ([]apitypes.Connection, rpc.Missing, error) {
	role := RoleOf(o.broker, o.Who)
	if role == NoRole {
		return nil, nil, errNoRole(o.Who)
	}
	all := append([]apitypes.Connection{}, LocalConnections(ctx, o.node)...)
	ctx, cancel := o.broker.WithTimeout(ctx, 2*ConnectionReportTime)
	defer cancel()
	answers, missing := serviceConnections.AskAll(ctx, o.node.Calls(), rpc.None{})
	all = append(all, slices.Concat(answers...)...)
	all = slices.DeleteFunc(all, func(c apitypes.Connection) bool { return role < Monitoring && c.User != o.Who.Name })
	slices.SortFunc(all, func(a, b apitypes.Connection) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node, b.Node))
	})
	return all, missing, nil
}

// CloseConnection closes a connection that Connections returns, and returns its description. An
// AMQP client receives the reason. Names are unique only within a node, so node selects one; it
// may be 0 if only one node has the name. The error is NotFound only if all nodes in question have answered.
func (o *Operator) CloseConnection(ctx context.Context, name string, node uint64, reason string) (apitypes.Connection, error) {
	all, missing, err := o.Connections(ctx)
	if err != nil {
		return apitypes.Connection{}, err
	}
	found := slices.DeleteFunc(all, func(c apitypes.Connection) bool { return c.Name != name || node != 0 && c.Node != node })
	if len(found) == 0 {
		if node == 0 && len(missing) > 0 || missing.Has(record.NodeID(node)) {
			return apitypes.Connection{}, Errorf(Unavailable, "the connection was not found, but there is no answer from %s: try again", missing)
		}
		return apitypes.Connection{}, Errorf(NotFound, "no open connection has this name")
	}
	c := found[0]
	if other := found[len(found)-1].Node; other != c.Node {
		return c, Errorf(Conflict, "nodes %d and %d both have a connection of this name: say which node is meant", c.Node, other)
	}
	SetAuditTarget(ctx, "connection '%s' at node %d", name, c.Node)
	r := closeRequest{c.Protocol, name, reason}
	var closed bool
	if c.Node == uint64(o.broker.NodeID()) {
		closed = r.perform(o.node)
	} else if closed, err = serviceCloseConnection.Ask(ctx, o.node.Calls(), record.NodeID(c.Node), r); err != nil {
		return c, Errorf(Unavailable, "the connection may still be open, because there is no answer from node %d (%w): try again", c.Node, err)
	}
	if !closed {
		return c, Errorf(Unavailable, "the connection has ended meanwhile: list the connections again")
	}
	return c, nil
}

// AMQPConnections returns the AMQP connections of all nodes that answer. It serves DescribeHolder, which
// names only the node of a connection that is missing.
func AMQPConnections(ctx context.Context, n Node) []rabbit.ConnectionInfo {
	ctx, cancel := n.Broker().WithTimeout(ctx, ConnectionReportTime)
	defer cancel()
	if s := n.AMQP(); s != nil {
		all, _ := s.ClusterConnections(ctx)
		return all
	}
	return nil
}

// DescribeHolder names a session's connection and channel, or only its node unless the connection is visible.
func DescribeHolder(connections []rabbit.ConnectionInfo, id queues.SessionID, visible func(*rabbit.ConnectionInfo) bool) string {
	if c, ch := findSession(connections, id); c != nil && visible(c) {
		return fmt.Sprintf("%s at %s, channel %d", cmp.Or(c.User, "the server"), c.Client, ch.Number)
	}
	return fmt.Sprintf("a consumer at node %d", id.Node)
}

// HolderName returns the name that a session's client has given its connection, or "".
func HolderName(connections []rabbit.ConnectionInfo, id queues.SessionID) string {
	if c, _ := findSession(connections, id); c != nil {
		return DescribeAMQPConnection(c).GivenName
	}
	return ""
}

func findSession(connections []rabbit.ConnectionInfo, id queues.SessionID) (*rabbit.ConnectionInfo, *rabbit.ChannelInfo) {
	for i := range connections {
		c := &connections[i]
		if c.Node != rabbit.NameOfNode(id.Node) {
			continue
		}
		if at := slices.IndexFunc(c.Channels, func(ch rabbit.ChannelInfo) bool { return ch.Session == id.Number }); at >= 0 {
			return c, &c.Channels[at]
		}
	}
	return nil, nil
}
