package rpc

import (
	"context"

	"github.com/polylog-mq/polylog/internal/record"
)

// Carrier moves encoded calls between nodes. *membership.Calls implements it. All methods may be called from any goroutine.
type Carrier interface {
	// Handle registers a service's handler. For Ask and AskAll it runs as a task of its own. For Tell it runs in the
	// order of arrival, and must not block.
	Handle(service string, handler func(body []byte) (answer []byte))
	// Tell sends a one-way message, and reports whether the node is connected.
	Tell(node record.NodeID, service string, body []byte) bool
	// Ask returns the reply of another node. It waits for a limited time even if ctx has none.
	Ask(ctx context.Context, node record.NodeID, service string, body []byte) Reply
	// AskAll returns one reply for each other node, in the order of their ids. It does not wait for a node that is
	// known to be silent.
	AskAll(ctx context.Context, service string, body []byte) []Reply
}

// Reply is a node's encoded answer, or the reason why there is none.
type Reply struct {
	Node record.NodeID
	Body []byte
	Err  error
}

// Alone is the Carrier of a node that is in no cluster.
type Alone struct{}

// Handle implements Carrier.
func (Alone) Handle(string, func([]byte) []byte) {}

// Tell implements Carrier.
func (Alone) Tell(record.NodeID, string, []byte) bool { return false }

// Ask implements Carrier.
func (Alone) Ask(_ context.Context, node record.NodeID, _ string, _ []byte) Reply {
	return Reply{Node: node, Err: ErrUnreachable}
}

// AskAll implements Carrier.
func (Alone) AskAll(context.Context, string, []byte) []Reply { return nil }
