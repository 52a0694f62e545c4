package membership

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Calls is the rpc.Carrier of a node. The zero value knows no other nodes.
type Calls struct {
	manager  atomicptr.Pointer[Manager]
	handlers sync.Map // by service: func([]byte) []byte
	last     atomic.Uint64
	waiting  sync.Map // by number: *future[[]byte]
}

// callStream is the transport stream for calls. It is separate from the shards' streams, so
// that calls do not wait behind shard messages.
const callStream = math.MaxUint32

// Manager returns the manager that carries the calls, nil until there is one. It may not be
// attached yet.
func (c *Calls) Manager() *Manager { return atomicptr.Load(&c.manager) }

// Handle implements rpc.Carrier.
func (c *Calls) Handle(service string, handler func(body []byte) (answer []byte)) {
	c.handlers.Store(service, handler)
}

// Tell implements rpc.Carrier.
func (c *Calls) Tell(node record.NodeID, service string, body []byte) bool {
	return c.send(node, sayCall, 0, service, body)
}

// Ask implements rpc.Carrier.
func (c *Calls) Ask(ctx context.Context, node record.NodeID, service string, body []byte) rpc.Reply {
	m := atomicptr.Load(&c.manager)
	if m == nil {
		return rpc.Reply{Node: node, Err: rpc.ErrUnreachable}
	}
	ctx, cancel := m.env.WithTimeout(ctx, callTime)
	defer cancel()
	return c.finish(ctx, c.start(node, service, body))
}

// AskAll implements rpc.Carrier.
func (c *Calls) AskAll(ctx context.Context, service string, body []byte) (replies []rpc.Reply) {
	m := atomicptr.Load(&c.manager)
	if m == nil {
		return nil
	}
	var calls []pendingCall
	for _, n := range m.members().Nodes() {
		if n.ID == m.broker.NodeID() {
			continue
		}
		// A silent node still gets the request, since only the way back may be cut.
		call := c.start(n.ID, service, body)
		call.unreachable = call.unreachable || m.Silent(n.ID)
		calls = append(calls, call)
	}
	ctx, cancel := m.env.WithTimeout(ctx, callTime)
	defer cancel()
	for _, call := range calls {
		replies = append(replies, c.finish(ctx, call))
	}
	return replies
}

// pendingCall is a call between Calls.start and Calls.finish.
type pendingCall struct {
	node   record.NodeID
	number uint64
	answer *future[[]byte]
	// unreachable is set if the answer is not worth waiting for.
	unreachable bool
}

func (c *Calls) start(node record.NodeID, service string, body []byte) pendingCall {
	call := pendingCall{node: node, number: c.last.Add(1), answer: newFuture[[]byte]()}
	c.waiting.Store(call.number, call.answer)
	call.unreachable = !c.send(node, sayCall, call.number, service, body)
	return call
}

// finish waits for the answer until ctx is done.
func (c *Calls) finish(ctx context.Context, call pendingCall) rpc.Reply {
	defer c.waiting.Delete(call.number)
	reason := rpc.ErrUnreachable
	if !call.unreachable {
		reason = rpc.ErrTimeout
		c.Manager().env.Wait(ctx, call.answer.done)
	}
	if !call.answer.arrived() {
		return rpc.Reply{Node: call.node, Err: reason}
	}
	return rpc.Reply{Node: call.node, Body: call.answer.value}
}

func (c *Calls) send(node record.NodeID, kind byte, number uint64, service string, body []byte) bool {
	m, head := atomicptr.Load(&c.manager), codec.AppendBytes(codec.AppendUvarint([]byte{kind}, number), service)
	return m != nil && m.Work(node, 0, callStream, append(head, body...))
}

// received handles an incoming call or the reply to a call.
func (c *Calls) received(from record.NodeID, kind byte, message []byte) error {
	r := codec.NewReader(message)
	number, service := r.Uvarint(math.MaxUint64), r.String(math.MaxUint8)
	if r.Err() != nil {
		return fmt.Errorf("reading a call: %w", r.Err())
	}
	body := message[len(message)-r.Len():]
	if kind == sayReturn {
		if answered, ok := c.waiting.LoadAndDelete(number); ok {
			answered.(*future[[]byte]).set(body)
		}
		return nil
	}
	serve := func([]byte) []byte { return nil }
	if handler, ok := c.handlers.Load(service); ok {
		serve = handler.(func([]byte) []byte)
	}
	if number == 0 {
		serve(body)
	} else {
		c.Manager().env.Go(func() { c.send(from, sayReturn, number, "", serve(body)) })
	}
	return nil
}
