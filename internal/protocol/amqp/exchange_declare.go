package amqp

import (
	"cmp"
	"errors"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// exchange.declare. Types: direct, fanout, topic, headers, x-delayed-message,
// x-consistent-hash, x-random, x-local-random, x-modulus-hash, x-federation-upstream.
// Arguments: alternate-exchange, x-delayed-type, hash-header, hash-property, x-max-hops,
// x-downstream-name, x-downstream-vhost; others are kept and mean nothing, as in RabbitMQ.
func exchangeDeclare(ch *channel, m *wire.ExchangeDeclare) error {
	name := cleanName(m.Exchange)
	if m.Passive {
		if err := ch.allows(access.Describe, access.Exchange, name); err != nil {
			return err
		}
		if err := notDefault(name); err != nil {
			return err
		}
		if ch.server.opts.Broker.Metadata.Exchange(ch.tenant, name) == nil {
			return noExchange(name, ch.tenant)
		}
		return ch.exchangeDeclared(m.NoWait)
	}
	kind := string(m.Type)
	spec := &metadata.ExchangeSpec{
		Tenant: ch.tenant, Name: name, Type: kind,
		Durable: m.Durable, AutoDelete: m.AutoDelete, Internal: m.Internal,
		Arguments: append(route.Table(nil), m.Arguments...),
	}
	if err := cmp.Or(access.Require(spec.Needs(), ch.allowsRight), CheckExchange(ch.server.opts.Broker, spec)); err != nil {
		return err
	}
	var created bool
	var err error
	ch.await(func(done func()) {
		ch.server.opts.Broker.Metadata.DeclareExchange(ch.session, spec, func(made bool, e error) { created, err = made, e; done() })
	})
	switch {
	case errors.Is(err, broker.ErrUnknownExchangeType):
		return refuse(codePreconditionFailed, "unknown exchange type '%s'", kind)
	case err != nil:
		return err
	case created:
		ch.auditChange(m.ID(), "exchange", name)
	}
	return ch.exchangeDeclared(m.NoWait)
}

func (ch *channel) exchangeDeclared(noWait bool) error {
	if !noWait {
		ch.reply(&wire.ExchangeDeclareOk{})
	}
	return nil
}

// CheckExchange checks the name and the alternate exchange of a declaration. It checks no permissions.
func CheckExchange(b *broker.Broker, x *metadata.ExchangeSpec) error {
	if err := notDefault(x.Name); err != nil {
		return err
	}
	if b.Metadata.Exchange(x.Tenant, x.Name) == nil && strings.HasPrefix(x.Name, reservedPrefix) {
		return refuse(codeAccessRefused, "exchange name '%s' contains reserved prefix 'amq.*'", x.Name)
	}
	v, ok := wire.Table(x.Arguments).Get("alternate-exchange")
	if _, isText := v.Str(); ok && !isText {
		return refuse(codePreconditionFailed, "invalid type '%s' for arg 'alternate-exchange' in exchange '%s' in vhost '%s'",
			typeName(v.Tag), x.Name, x.Tenant)
	}
	return nil
}

// reservedPrefix is the prefix of names reserved for the server.
const reservedPrefix = "amq."

// notDefault refuses the default exchange.
func notDefault(name string) error {
	if name == "" {
		return refuse(codeAccessRefused, "operation not permitted on the default exchange")
	}
	return nil
}
