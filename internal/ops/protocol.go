package ops

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// Protocol is a running protocol.
type Protocol struct {
	// Name and Title equal Listener.Protocol and Listener.Title of the protocol's listeners.
	Name, Title string
	Clients
}

// Clients gives access to one protocol's connections at this node. It is safe for concurrent use.
type Clients interface {
	// Connections returns the open connections. It may omit connections that have not reported
	// their state by the time ctx ends. The caller fills in the fields Protocol and Node, and
	// also State if it is empty.
	Connections(ctx context.Context) []apitypes.Connection
	// CountConnections returns the number of open connections. Unlike Connections, it does not
	// wait for connections to report their state.
	CountConnections() int
	// CloseConnection closes the named connection, and reports whether it existed. The client
	// receives the reason if the protocol can carry one.
	CloseConnection(name, reason string) bool
}

// Timed is implemented by Clients whose protocol measures how long its requests take.
type Timed interface {
	// Latencies returns the histograms of requests that write and that read records.
	Latencies() (produce, fetch Histogram)
}

// RackAware is implemented by Clients whose consumers can name their rack.
type RackAware interface {
	// FetchedBytes returns the record bytes sent to clients in the node's rack, to clients in other
	// racks, and where the client or the node has no rack.
	FetchedBytes() (same, other, unknown int64)
}

// KinesisReaders is implemented by Clients that include those of Kinesis.
type KinesisReaders interface {
	// IteratorAges returns kinesis.IteratorAges.Largest.
	IteratorAges() map[kinesis.StreamName]time.Duration
}

// Histogram is a distribution of durations.
type Histogram interface {
	// Read returns the number of observations, their sum in seconds, and the cumulative count
	// for each upper bound in seconds.
	Read() (count uint64, sum float64, buckets map[float64]uint64)
}

// AMQPClientName returns the name that a client of RabbitMQ's protocols has given itself, or else its user or
// its address.
func AMQPClientName(c *rabbit.ConnectionInfo) string {
	if c.ClientID != "" {
		return c.ClientID
	}
	for _, name := range []string{"connection_name", "product"} {
		if v, ok := c.Properties.Get(name); ok {
			if text, ok := v.Str(); ok && len(text) > 0 {
				return string(text)
			}
		}
	}
	return cmp.Or(c.User, c.Client)
}

// DescribeAMQPConnection converts the AMQP server's description of a connection. It leaves Node 0.
func DescribeAMQPConnection(c *rabbit.ConnectionInfo) apitypes.Connection {
	out := apitypes.Connection{
		Name:            c.Name,
		Protocol:        c.Listener,
		ProtocolVersion: c.Protocol,
		Address:         c.Client,
		User:            c.User,
		Client:          AMQPClientName(c),
		Software:        amqpSoftware(c),
		State:           apitypes.ConnectionRunning,
		TLS:             c.TLS != nil,
		Connected:       c.Since.UnixMilli(),
		Vhost:           c.Vhost,
		Channels:        len(c.Channels),
		Received:        c.Traffic.Received,
		Sent:            c.Traffic.Sent,
		ClientID:        c.ClientID,
		Deliveries:      new(apitypes.Deliveries),
	}
	if c.Blocked {
		out.State = apitypes.ConnectionBlocked
	}
	if v, ok := c.Properties.Get("connection_name"); ok {
		name, _ := v.Str()
		out.GivenName = string(name)
	}
	for _, ch := range c.Channels {
		out.Deliveries.Unacknowledged += ch.Unacked
		out.Deliveries.Acknowledged += ch.Counts.Acknowledged
	}
	return out
}

// amqpSoftware returns the name and version of a client's library, "" if it has not sent them.
func amqpSoftware(c *rabbit.ConnectionInfo) string {
	name, ok := c.Properties.Get("product")
	if !ok {
		return ""
	}
	product, _ := name.Str()
	version, _ := c.Properties.Get("version")
	number, _ := version.Str()
	return strings.TrimSpace(string(product) + " " + string(number))
}
