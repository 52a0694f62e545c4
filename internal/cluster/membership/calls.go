package membership

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Calls lets the parts of a server reach their counterparts on other nodes, for state that
// lives in one process and not in a log: connections, direct replies, shovels. Calls are
// never retried. The zero value knows no other nodes. All methods may be called from any
// goroutine.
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

// Handle registers a service's handler. For Ask it runs as a task of its own; for Tell
// it runs in the order of arrival and must not block.
func (c *Calls) Handle(service string, handler func(body []byte) (answer []byte)) {
	c.handlers.Store(service, handler)
}

// Tell sends a one-way message, and reports whether the node is connected.
func (c *Calls) Tell(node record.NodeID, service string, body []byte) bool {
	return c.send(node, sayCall, 0, service, body)
}

// Ask returns a node's answer, which is empty if the node cannot be reached, does not have
// the service, or does not answer within callTime.
func (c *Calls) Ask(ctx context.Context, node record.NodeID, service string, body []byte) []byte {
	if answers := c.askEach(ctx, []record.NodeID{node}, service, body); len(answers) > 0 {
		return answers[0]
	}
	return nil
}

// AskAll asks all other nodes at once, and returns the answers that are not empty.
func (c *Calls) AskAll(ctx context.Context, service string, body []byte) [][]byte {
	m := atomicptr.Load(&c.manager)
	if m == nil {
		return nil
	}
	var nodes []record.NodeID
	for _, n := range m.members().Nodes() { // asking this node itself returns nothing
		nodes = append(nodes, n.ID)
	}
	return c.askEach(ctx, nodes, service, body)
}

// askEach asks the given nodes at once, and returns the answers that are not empty.
func (c *Calls) askEach(ctx context.Context, nodes []record.NodeID, service string, body []byte) (answers [][]byte) {
	m := atomicptr.Load(&c.manager)
	if m == nil {
		return nil
	}
	ctx, cancel := m.env.WithTimeout(ctx, callTime)
	defer cancel()
	asked := make([]*future[[]byte], 0, len(nodes))
	first := c.last.Add(uint64(len(nodes))) - uint64(len(nodes)) + 1
	for i, node := range nodes {
		answer := newFuture[[]byte]()
		c.waiting.Store(first+uint64(i), answer)
		if c.send(node, sayCall, first+uint64(i), service, body) {
			asked = append(asked, answer)
		}
	}
	for _, answer := range asked {
		m.env.Wait(ctx, answer.done)
		if answer.arrived() && len(answer.value) > 0 {
			answers = append(answers, answer.value)
		}
	}
	for i := range nodes {
		c.waiting.Delete(first + uint64(i))
	}
	return answers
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
