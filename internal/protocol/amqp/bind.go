package amqp

import (
	"cmp"
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// exchange.bind, exchange.unbind, queue.bind, queue.unbind. All are idempotent.

func exchangeBind(ch *channel, m *wire.ExchangeBind) error {
	x, err := ch.exchangeBinding(cleanName(m.Destination), cleanName(m.Source), m.RoutingKey, m.Arguments)
	if err == nil {
		err = ch.bind(x)
	}
	if err == nil && !m.NoWait {
		ch.reply(&wire.ExchangeBindOk{})
	}
	return err
}

func exchangeUnbind(ch *channel, m *wire.ExchangeUnbind) error {
	x, err := ch.exchangeBinding(cleanName(m.Destination), cleanName(m.Source), m.RoutingKey, m.Arguments)
	if err == nil {
		err = ch.unbind(x)
	}
	if err == nil && !m.NoWait {
		ch.reply(&wire.ExchangeUnbindOk{})
	}
	return err
}

func (ch *channel) exchangeBinding(destination, source string, key []byte, args wire.Table) (*metadata.Binding, error) {
	x := &metadata.Binding{
		Tenant: ch.tenant, Source: source, Destination: destination, ToExchange: true, Key: string(key),
		Arguments: append(route.Table(nil), args...),
	}
	return x, ch.allowsBinding(x)
}

func (ch *channel) allowsBinding(x *metadata.Binding) error {
	return cmp.Or(access.Require(x.Needs(), ch.allowsRight), CheckBinding(ch.server.opts.Broker, &ch.principal, x))
}

// CheckBinding refuses a binding of the default exchange, and a routing key that the user's topic
// permissions exclude. The caller checks the permissions on the source and the destination.
func CheckBinding(b *broker.Broker, who *access.Principal, x *metadata.Binding) error {
	if x.Source == "" || x.ToExchange && x.Destination == "" {
		return notDefault("")
	}
	return authorizeKey(b, who, access.Consume, x.Tenant, x.Source, x.Key)
}

func queueBind(ch *channel, m *wire.QueueBind) error {
	x, err := ch.queueBinding(m.Queue, cleanName(m.Exchange), m.RoutingKey, m.Arguments)
	if err == nil {
		err = ch.bind(x)
	}
	if err == nil && !m.NoWait {
		ch.reply(&wire.QueueBindOk{})
	}
	return err
}

func queueUnbind(ch *channel, m *wire.QueueUnbind) error {
	x, err := ch.queueBinding(m.Queue, cleanName(m.Exchange), m.RoutingKey, m.Arguments)
	if err == nil {
		err = ch.unbind(x)
	}
	if err == nil {
		ch.reply(&wire.QueueUnbindOk{})
	}
	return err
}

func (ch *channel) queueBinding(queue []byte, exchange string, key []byte, args wire.Table) (*metadata.Binding, error) {
	name, err := ch.queueName(queue)
	if err != nil {
		return nil, err
	}
	if len(queue) == 0 && len(key) == 0 {
		key = []byte(name) // AMQP 0-9-1: if queue and key are both empty, the key is the queue's name
	}
	x := &metadata.Binding{
		Tenant: ch.tenant, Source: exchange, Destination: name, Key: string(key),
		Arguments: append(route.Table(nil), args...),
	}
	return x, ch.allowsBinding(x)
}

// bind adds a binding.
func (ch *channel) bind(x *metadata.Binding) error {
	var err error
	ch.await(func(done func()) {
		ch.server.opts.Broker.Metadata.Bind(ch.session, x, ch.owner.Number(), func(e error) { err = e; done() })
	})
	return ch.bindingDone("bind", x, err)
}

// unbind removes a binding.
func (ch *channel) unbind(x *metadata.Binding) error {
	ch.awaitPending()
	var err error
	ch.await(func(done func()) {
		ch.server.opts.Broker.Unbind(ch.session, x, ch.owner, func(e error) { err = e; done() })
	})
	if errors.Is(err, broker.ErrUnknownExchange) || errors.Is(err, broker.ErrUnknownQueue) {
		return nil // so the binding does not exist either
	}
	return ch.bindingDone("unbind", x, err)
}

// bindingDone audits a change of a binding, or returns its error in the client's terms.
func (ch *channel) bindingDone(operation string, x *metadata.Binding, err error) error {
	if err == nil {
		ch.auditBinding(operation, x)
	}
	if errors.Is(err, broker.ErrLocked) {
		return locked(x.Destination, ch.tenant)
	}
	return err
}
