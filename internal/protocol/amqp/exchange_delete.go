package amqp

import (
	"errors"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// exchange.delete. Deleting a missing exchange succeeds.
func exchangeDelete(ch *channel, m *wire.ExchangeDelete) error {
	name := cleanName(m.Exchange)
	if err := ch.allows(access.Delete, access.Exchange, name); err != nil {
		return err
	}
	if err := CheckExchangeDeletion(ch.tenant, name); err != nil {
		return err
	}
	var err error
	ch.awaitPending()
	ch.await(func(done func()) {
		ch.server.opts.Broker.Metadata.DeleteExchange(ch.session, ch.tenant, name, m.IfUnused, func(e error) { err = e; done() })
	})
	switch {
	case errors.Is(err, broker.ErrInUse):
		return refuse(codePreconditionFailed, "exchange '%s' in vhost '%s' in use", name, ch.tenant)
	case err != nil:
		return err
	}
	ch.auditChange(m.ID(), "exchange", name)
	if !m.NoWait {
		ch.reply(&wire.ExchangeDeleteOk{})
	}
	return nil
}

// CheckExchangeDeletion refuses to delete the exchanges that every vhost has.
func CheckExchangeDeletion(tenant, name string) error {
	if strings.HasPrefix(name, reservedPrefix) {
		return refuse(codeAccessRefused, "deletion of system exchange '%s' in vhost '%s' not allowed", name, tenant)
	}
	return notDefault(name)
}
