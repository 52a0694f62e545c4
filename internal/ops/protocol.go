package ops

import (
	"cmp"
	"context"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp"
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
	// their state by the time ctx ends.
	Connections(ctx context.Context) []Connection
	// CountConnections returns the number of open connections. Unlike Connections, it does not
	// wait for connections to report their state.
	CountConnections() int
	// CloseConnection closes the named connection, and reports whether it existed. The client
	// receives the reason if the protocol can carry one.
	CloseConnection(name, reason string) bool
}

// Connection describes an open connection of any protocol.
type Connection struct {
	Name    string // "client -> server"
	Address string // the client's host:port
	// Client is the best name that is known for the client, and Software is its library. Both
	// may be empty.
	Client, Software string
	User             string // "" without a login
	Since            time.Time
	TLS              bool
	// Blocked is set while the client's publishes wait for disk space or memory.
	Blocked bool
	// Deliveries is nil if the protocol does not tie deliveries to a connection.
	Deliveries *Deliveries
}

// Deliveries counts the messages that were delivered on a connection.
type Deliveries struct {
	Unacknowledged int
	Acknowledged   int64
}

// Timed is implemented by Clients whose protocol measures how long its requests take.
type Timed interface {
	// Latencies returns the histograms of requests that write and that read records.
	Latencies() (produce, fetch Histogram)
}

// Histogram is a distribution of durations.
type Histogram interface {
	// Read returns the number of observations, their sum in seconds, and the cumulative count
	// for each upper bound in seconds.
	Read() (count uint64, sum float64, buckets map[float64]uint64)
}

// AMQPClientName returns the name that an AMQP client has given itself, or else its user or
// its address.
func AMQPClientName(c *amqp.ConnectionInfo) string {
	for _, name := range []string{"connection_name", "product"} {
		if v, ok := c.Properties.Get(name); ok {
			if text, ok := v.Str(); ok && len(text) > 0 {
				return string(text)
			}
		}
	}
	return cmp.Or(c.User, c.Client)
}
