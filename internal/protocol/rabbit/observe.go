package rabbit

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
	"github.com/polylog-mq/polylog/internal/record"
)

// ConnectionInfo describes an open connection.
type ConnectionInfo struct {
	// Name is "client -> server", as RabbitMQ names connections.
	Name   string
	Node   string // see NodeName
	Client string // host:port
	Server string
	User   string
	Vhost  string
	Since  time.Time
	// Protocol is Traits.Title, after "Web " for a WebSocket, and Listener is Traits.Name.
	Protocol, Listener string
	// Mechanism is how the client has logged in.
	Mechanism string
	// ContainerID is the name that an AMQP 1.0 client has given itself.
	ContainerID string
	// ClientID identifies the session of an MQTT client.
	ClientID string
	// TLS is nil for a plaintext connection.
	TLS *TLSInfo
	// Properties are what the client has said about itself.
	Properties field.Table
	FrameMax   uint32
	ChannelMax uint16
	Heartbeat  uint16 // seconds
	// Traffic holds the socket's counters.
	Traffic  Traffic
	Blocked  bool
	Channels []ChannelInfo
}

// Traffic counts bytes, and the reads and writes of the socket that moved them.
type Traffic struct{ Received, Reads, Sent, Writes int64 }

// TLSInfo is how a connection is secured.
type TLSInfo struct {
	Version, Cipher string
	// Subject and Issuer are from the client certificate; "" without one.
	Subject, Issuer string
	// Validity of that certificate.
	From, Until time.Time
}

// ChannelInfo is an open channel.
type ChannelInfo struct {
	Number   uint16
	Confirms bool
	Tx       bool
	Prefetch int // channel-wide; 0: no limit
	// PerConsumer is the prefetch count of consumers that start from now on; 0: no
	// limit.
	PerConsumer int
	Unacked     int
	// Unconfirmed counts publishes awaiting a confirm. Uncommitted and UncommittedAcks count
	// the messages and acknowledgements that await Channel.Commit.
	Unconfirmed, Uncommitted, UncommittedAcks int
	Counts                                    stats.Counts
	Consumers                                 []ConsumerInfo
	// Session is the number of the queues.Session that holds its messages, or 0.
	Session uint64
}

// ConsumerInfo is a consumer of a channel.
type ConsumerInfo struct {
	Tag       string
	Queue     string
	NoAck     bool
	Exclusive bool
	// Active is false while the consumer waits to become the single active consumer.
	Active    bool
	Prefetch  int // 0: no limit
	Arguments field.Table
	// Stream is nil unless the consumer reads a stream from a known position.
	Stream *StreamPosition
}

// StreamPosition says how far a stream consumer has come.
type StreamPosition struct {
	// Next is the offset after the last record that was delivered or filtered out.
	Next int64
	// Unacked is 0 for a consumer with link credit.
	Unacked int64
}

// Connections describes the open connections, sorted by name. It omits any whose reader
// does not respond before ctx is done.
func (s *Server) Connections(ctx context.Context) []ConnectionInfo { return describeAll(ctx, s.open()) }

// Clients is Server.Connections for this listener's protocol.
func (l *Listener) Clients(ctx context.Context) []ConnectionInfo {
	return describeAll(ctx, l.gate.Open())
}

// CountClients returns the number of the listener's connections that have completed their handshake.
func (l *Listener) CountClients() int {
	return len(slices.DeleteFunc(l.gate.Open(), func(c *conn) bool { return !c.client.opened.Load() }))
}

func describeAll(ctx context.Context, asked []*conn) []ConnectionInfo {
	answers := make(chan ConnectionInfo, len(asked))
	for _, c := range asked {
		c.client.Post(func() {
			if c.client.phase == Running {
				answers <- c.describe()
			} else {
				answers <- ConnectionInfo{}
			}
		})
	}
	var all []ConnectionInfo
	for range asked {
		select {
		case info := <-answers:
			if info.Name != "" {
				all = append(all, info)
			}
		case <-ctx.Done():
			return sorted(all)
		}
	}
	return sorted(all)
}

func sorted(all []ConnectionInfo) []ConnectionInfo {
	slices.SortFunc(all, func(a, b ConnectionInfo) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// NodeName returns the name of the broker's node, as RabbitMQ names nodes.
func NodeName(b *broker.Broker) string { return NameOfNode(b.NodeID()) }

// NameOfNode is like NodeName, for any node ID.
func NameOfNode(id record.NodeID) string { return fmt.Sprintf("polylog@node-%d", id) }

// CloseLocalConnection closes the connection of this name at this node. It reports whether
// the connection existed.
func (s *Server) CloseLocalConnection(name, reason string) bool {
	for _, c := range s.open() {
		if c.name() == name {
			c.client.Post(func() { c.client.ForceClose(reason) })
			return true
		}
	}
	return false
}

// endVhost closes the connections to a deleted vhost, and stops tracing it.
func (s *Server) endVhost(vhost string) {
	s.Trace(vhost, false)
	reason := fmt.Sprintf("vhost '%s' is deleted", vhost)
	for _, c := range s.open() {
		c.client.Post(func() {
			if c.client.tenant == vhost {
				c.client.ForceClose(reason)
			}
		})
	}
}

// endUser closes the connections of a user who was deleted:
// otherwise their consumers would keep receiving messages. In-process connections stay.
func (s *Server) endUser(user string) {
	reason := userDeleted(user)
	for _, c := range s.open() {
		c.client.Post(func() {
			if c.client.principal.Name == user && !c.client.inProcess {
				c.client.ForceClose(reason)
			}
		})
	}
}

func (c *conn) name() string { return c.client.address + " -> " + c.nc.LocalAddr().String() }

// tls says how the connection is secured.
func (c *conn) tls() *TLSInfo {
	state, ok := listen.TLSState(c.nc)
	if !ok {
		return nil
	}
	info := &TLSInfo{Version: tls.VersionName(state.Version), Cipher: tls.CipherSuiteName(state.CipherSuite)}
	if x := c.client.certificate; x != nil {
		info.Subject, info.Issuer, info.From, info.Until = x.Subject.String(), x.Issuer.String(), x.NotBefore, x.NotAfter
	}
	return info
}

// describe returns the connection's ConnectionInfo. It must run on the connection's reader.
func (c *conn) describe() ConnectionInfo {
	s := c.client
	info := ConnectionInfo{
		Name:      c.name(),
		Node:      NodeName(s.server.opts.Broker),
		Client:    s.address,
		Server:    c.nc.LocalAddr().String(),
		User:      s.principal.Name,
		Vhost:     s.tenant,
		Since:     c.since,
		Mechanism: s.mechanism,
		TLS:       c.tls(),
		Protocol:  s.traits.Title,
		Listener:  s.traits.Name,
		Blocked:   s.blocked,
		Traffic:   Traffic{c.received, c.reads, c.sent.Load(), c.writes.Load()},
	}
	for ch := range s.channels {
		if !ch.closing {
			info.Channels = append(info.Channels, ch.describe())
		}
	}
	slices.SortFunc(info.Channels, func(a, b ChannelInfo) int { return int(a.Number) - int(b.Number) })
	s.protocol.Describe(&info)
	if s.webSocket {
		info.Protocol = "Web " + info.Protocol
	}
	return info
}

// state reports whether the channel is in confirm mode, and its unconfirmed publishes.
func (c *confirms) state() (on bool, unconfirmed int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == 0 {
		return false, 0
	}
	return true, int(c.next - 1 - c.lastConfirmed)
}

func (ch *Channel) describe() ChannelInfo {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	info := ChannelInfo{Number: ch.number, Prefetch: ch.limit, PerConsumer: ch.prefetch, Unacked: ch.unacked.live, Tx: ch.tx != nil}
	info.Confirms, info.Unconfirmed = ch.confirms.state()
	info.Session = ch.leases.Number()
	info.Counts.Add(ch.counts)
	if ch.tx != nil {
		info.UncommittedAcks, info.Uncommitted = len(ch.tx.settles), ch.tx.count-len(ch.tx.settles)
	}
	for tag, c := range ch.consumers {
		queue := ""
		if c.queue != nil {
			queue = c.queue.Name()
		}
		info.Consumers = append(info.Consumers, ConsumerInfo{
			Tag:       tag,
			Queue:     queue,
			NoAck:     c.noAck || c.link != nil && c.link.Presettled,
			Exclusive: c.exclusive,
			Active:    c.broker == nil || c.broker.Active(),
			Prefetch:  c.prefetch,
			Arguments: c.arguments,
			Stream:    c.streamPositionLocked(),
		})
	}
	slices.SortFunc(info.Consumers, func(a, b ConsumerInfo) int { return strings.Compare(a.Tag, b.Tag) })
	return info
}
