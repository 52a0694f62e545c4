package rabbit

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
)

// serviceReply is a one-way message with a reply address, properties, a body, and any sections.
const serviceReply = "amqp.reply"

// The services that the nodes' servers call on each other.
var (
	// serviceReplier reports whether a reply address is in use.
	serviceReplier     = rpc.Service[string, bool]{Name: "amqp.replier", Request: rpc.Text, Answer: rpc.Flag}
	serviceConnections = rpc.Service[rpc.None, []ConnectionInfo]{
		Name: "amqp.connections", Request: rpc.Empty, Answer: rpc.JSON[[]ConnectionInfo](),
	}
	// serviceClose reports whether the connection existed.
	serviceClose = rpc.Service[closeRequest, bool]{
		Name: "amqp.close", Request: rpc.Codec[closeRequest]{Encode: closeRequest.encode, Decode: decodeCloseRequest}, Answer: rpc.Flag,
	}
	serviceEndVhost = rpc.Service[string, rpc.None]{Name: "amqp.end-vhost", Request: rpc.Text, Answer: rpc.Empty}
	serviceEndUser  = rpc.Service[string, rpc.None]{Name: "amqp.end-user", Request: rpc.Text, Answer: rpc.Empty}
)

// closeRequest asks a node to close one of its connections.
type closeRequest struct{ name, reason string }

func (r closeRequest) encode() []byte { return []byte(r.name + "\x00" + r.reason) }

func decodeCloseRequest(body []byte) (closeRequest, error) {
	name, reason, _ := strings.Cut(string(body), "\x00")
	return closeRequest{name, reason}, nil
}

// describeTime bounds how long connections may take to describe themselves to another node.
const describeTime = time.Second

// serveCluster answers the servers of other nodes.
func (s *Server) serveCluster() {
	c := s.opts.Cluster
	c.Handle(serviceReply, func(b []byte) []byte { s.replyArrived(b); return nil })
	serviceReplier.Handle(c, func(address string) (bool, bool) { return s.replies.find([]byte(address)) != nil, true })
	serviceClose.Handle(c, func(r closeRequest) (bool, bool) { return s.CloseLocalConnection(r.name, r.reason), true })
	serviceEndVhost.Handle(c, func(vhost string) (rpc.None, bool) {
		s.endVhost(vhost)
		return rpc.None{}, true
	})
	serviceEndUser.Handle(c, func(user string) (rpc.None, bool) {
		s.endUser(user)
		return rpc.None{}, true
	})
	serviceConnections.Handle(c, func(rpc.None) ([]ConnectionInfo, bool) {
		ctx, cancel := s.opts.Broker.WithTimeout(context.Background(), describeTime)
		defer cancel()
		return s.Connections(ctx), true
	})
}

// ClusterConnections returns the connections of all nodes that answer, and names the other nodes.
func (s *Server) ClusterConnections(ctx context.Context) ([]ConnectionInfo, rpc.Missing) {
	all := s.Connections(ctx)
	answers, missing := serviceConnections.AskAll(context.WithoutCancel(ctx), s.opts.Cluster, rpc.None{})
	for _, c := range slices.Concat(answers...) {
		if c.Protocol == "" { // a node of version 1.0
			c.Protocol, c.Listener = "AMQP 0-9-1", "amqp"
		}
		all = append(all, c)
	}
	return sorted(all), missing
}

// CloseConnection closes the connection of this name at any node, and tells its client the reason. It
// reports whether it found the connection. If not, one of the missing nodes may have it.
func (s *Server) CloseConnection(name, reason string) (found bool, _ rpc.Missing) {
	if s.CloseLocalConnection(name, reason) {
		return true, nil
	}
	closed, missing := serviceClose.AskAll(context.Background(), s.opts.Cluster, closeRequest{name, reason})
	return slices.Contains(closed, true), missing
}

// EndVhost closes, at all nodes, the connections to a vhost that was deleted.
func (s *Server) EndVhost(vhost string) {
	s.endVhost(vhost)
	if _, missing := serviceEndVhost.AskAll(context.Background(), s.opts.Cluster, vhost); len(missing) > 0 {
		s.opts.Logger.Warn("connections to a deleted vhost may stay open at nodes that did not answer", "vhost", vhost, "nodes", missing.String())
	}
}

// EndUser closes, at all nodes, the connections of a user who was deleted.
func (s *Server) EndUser(user string) {
	s.endUser(user)
	if _, missing := serviceEndUser.AskAll(context.Background(), s.opts.Cluster, user); len(missing) > 0 {
		s.opts.Logger.Warn("connections of a deleted user may stay open at nodes that did not answer", "user", user, "nodes", missing.String())
	}
}

var errLapsed = errors.New("this node has lost contact with its cluster")

// CloseOnLapse sheds all connections whenever the other nodes consider this node failed, because
// they delete its exclusive queues. The node may be fit to serve by then, as after a freeze. It
// returns when ctx is done.
func (s *Server) CloseOnLapse(ctx context.Context) {
	for {
		select {
		case <-s.opts.Broker.Metadata.WatchLapse():
		case <-ctx.Done():
			return
		}
		s.mu.Lock()
		for _, l := range s.listeners {
			l.gate.ShedAll(errLapsed)
		}
		s.mu.Unlock()
	}
}
