package membership

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Calls lets the parts of a server reach their counterparts on other nodes, for state that
// lives in one process and not in a log: connections, direct replies, shovels. Calls are
// never retried. The zero value knows no other nodes. All methods may be called from any
// goroutine.
type Calls struct {
	manager  atomic.Pointer[Manager]
	handlers sync.Map // by service: func([]byte) []byte
	last     atomic.Uint64
	waiting  sync.Map // by number: chan []byte
}

// callStream is the transport stream for calls. It is separate from the shards' streams, so
// that calls do not wait behind shard messages.
const callStream = math.MaxUint32

// Manager returns the manager that carries the calls, nil until there is one. It may not be
// attached yet.
func (c *Calls) Manager() *Manager { return c.manager.Load() }

// Handle registers a service's handler. For Ask it runs on its own goroutine; for Tell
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
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	number, answered := c.last.Add(1), make(chan []byte, 1)
	c.waiting.Store(number, answered)
	defer c.waiting.Delete(number)
	if !c.send(node, sayCall, number, service, body) {
		return nil
	}
	select {
	case answer := <-answered:
		return answer
	case <-ctx.Done():
		return nil
	}
}

// AskAll asks all other nodes at once, and returns the answers that are not empty.
func (c *Calls) AskAll(ctx context.Context, service string, body []byte) [][]byte {
	m := c.manager.Load()
	if m == nil {
		return nil
	}
	nodes := m.members().Nodes()
	answers := make([][]byte, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes { // asking this node itself returns nothing
		all.Go(func() { answers[i] = c.Ask(ctx, n.ID, service, body) })
	}
	all.Wait()
	return slices.DeleteFunc(answers, func(a []byte) bool { return len(a) == 0 })
}

func (c *Calls) send(node record.NodeID, kind byte, number uint64, service string, body []byte) bool {
	m, head := c.manager.Load(), codec.AppendBytes(codec.AppendUvarint([]byte{kind}, number), service)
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
			answered.(chan []byte) <- body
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
		go func() { c.send(from, sayReturn, number, "", serve(body)) }()
	}
	return nil
}
