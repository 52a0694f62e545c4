package rabbit

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// Cluster reaches the servers of other nodes. *membership.Calls implements it and
// documents the methods.
type Cluster interface {
	Handle(service string, handler func(body []byte) (answer []byte))
	Tell(node record.NodeID, service string, body []byte) bool
	Ask(ctx context.Context, node record.NodeID, service string, body []byte) []byte
	AskAll(ctx context.Context, service string, body []byte) [][]byte
}

// noCluster is the Cluster of a standalone server.
type noCluster struct{}

func (noCluster) Handle(string, func([]byte) []byte)                        {}
func (noCluster) Tell(record.NodeID, string, []byte) bool                   { return false }
func (noCluster) Ask(context.Context, record.NodeID, string, []byte) []byte { return nil }
func (noCluster) AskAll(context.Context, string, []byte) [][]byte           { return nil }

// The services that the nodes' servers call on each other.
const (
	serviceReply       = "amqp.reply"       // request: reply address, properties, body, and any sections
	serviceReplier     = "amqp.replier"     // request: a reply address; answered if the address is in use
	serviceConnections = "amqp.connections" // answered with []ConnectionInfo as JSON
	serviceClose       = "amqp.close"       // name, a zero byte, reason; answered if the connection exists
	serviceEndVhost    = "amqp.end-vhost"
	serviceEndUser     = "amqp.end-user"
)

// describeTime bounds how long connections may take to describe themselves to another node.
const describeTime = time.Second

// serveCluster answers the servers of other nodes.
func (s *Server) serveCluster() {
	c := s.opts.Cluster
	answerIf := func(yes bool) []byte {
		if yes {
			return []byte{1}
		}
		return nil
	}
	c.Handle(serviceReply, func(b []byte) []byte { s.replyArrived(b); return nil })
	c.Handle(serviceReplier, func(address []byte) []byte { return answerIf(s.replies.find(address) != nil) })
	c.Handle(serviceEndVhost, func(name []byte) []byte { s.endVhost(string(name)); return nil })
	c.Handle(serviceEndUser, func(name []byte) []byte { s.endUser(string(name)); return nil })
	c.Handle(serviceClose, func(b []byte) []byte {
		name, reason, _ := strings.Cut(string(b), "\x00")
		return answerIf(s.closeConnection(name, reason))
	})
	c.Handle(serviceConnections, func([]byte) []byte {
		ctx, cancel := context.WithTimeout(context.Background(), describeTime)
		defer cancel()
		text, err := json.Marshal(s.Connections(ctx))
		if err != nil {
			s.opts.Logger.Warn("listing connections for another node", "error", err)
		}
		return text
	})
}

// ClusterConnections returns the connections of all nodes that respond.
func (s *Server) ClusterConnections(ctx context.Context) []ConnectionInfo {
	all := s.Connections(ctx)
	for _, text := range s.opts.Cluster.AskAll(context.WithoutCancel(ctx), serviceConnections, nil) {
		var theirs []ConnectionInfo
		if err := json.Unmarshal(text, &theirs); err != nil {
			s.opts.Logger.Warn("reading the connections of another node", "error", err)
		}
		for i := range theirs {
			if c := &theirs[i]; c.Protocol == "" { // a node of version 1.0
				c.Protocol, c.Listener = "AMQP 0-9-1", "amqp"
			}
		}
		all = append(all, theirs...)
	}
	return sorted(all)
}

// CloseConnection closes the connection of this name at any node, and tells its client the reason. It
// reports whether the connection existed.
func (s *Server) CloseConnection(name, reason string) bool {
	return s.closeConnection(name, reason) || len(s.opts.Cluster.AskAll(context.Background(), serviceClose, []byte(name+"\x00"+reason))) > 0
}

// EndVhost closes, at all nodes, the connections to a vhost that was deleted.
func (s *Server) EndVhost(vhost string) {
	s.endVhost(vhost)
	s.opts.Cluster.AskAll(context.Background(), serviceEndVhost, []byte(vhost))
}

// EndUser closes, at all nodes, the connections of a user who was deleted.
func (s *Server) EndUser(user string) {
	s.endUser(user)
	s.opts.Cluster.AskAll(context.Background(), serviceEndUser, []byte(user))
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
