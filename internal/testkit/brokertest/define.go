package brokertest

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// Declare declares a queue and waits for it.
func (n *Node) Declare(s broker.QueueSpec) (q *queues.Queue, created bool, err error) {
	n.tb.Helper()
	err = errNoAnswer
	if s.Settings == (queues.QueueSettings{}) {
		s.Settings = queues.DefaultQueueSettings()
	}
	n.DeclareQueue(nil, &s, func(got *queues.Queue, c bool, e error) { q, created, err = got, c, e })
	n.awaitAnswer()
	return q, created, err
}

// MustDeclare declares a durable queue in the default tenant, and fails the test on an error.
func (n *Node) MustDeclare(name string) *queues.Queue {
	n.tb.Helper()
	q, _, err := n.Declare(broker.QueueSpec{Name: name, Durable: true})
	if err != nil {
		n.tb.Fatalf("declaring queue %s: %v", name, err)
	}
	return q
}

// Ask starts an asynchronous operation, waits for it and returns its error.
func (n *Node) Ask(ask func(done func(error))) error {
	n.tb.Helper()
	err := errNoAnswer
	ask(func(e error) { err = e })
	n.awaitAnswer()
	return err
}

// DeclareExchangeOf declares a durable exchange of the default tenant.
func (n *Node) DeclareExchangeOf(kind, name string) error {
	n.tb.Helper()
	return n.Declares(&metadata.ExchangeSpec{Name: name, Type: kind, Durable: true})
}

// Declares declares an exchange and waits for it.
func (n *Node) Declares(s *metadata.ExchangeSpec) error {
	n.tb.Helper()
	return n.Ask(func(done func(error)) {
		n.Metadata.DeclareExchange(nil, s, func(_ bool, err error) { done(err) })
	})
}

// Binds adds a binding and waits for it.
func (n *Node) Binds(x metadata.Binding) error {
	n.tb.Helper()
	return n.Ask(func(done func(error)) { n.Metadata.Bind(nil, &x, 0, done) })
}
