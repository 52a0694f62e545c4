package wire

import (
	"github.com/polylog-mq/polylog/internal/lib/amqpdata"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// ExchangeDeclare is exchange.declare.
type ExchangeDeclare struct {
	Ticket                                         uint16
	Exchange, Type                                 []byte
	Passive, Durable, AutoDelete, Internal, NoWait bool
	Arguments                                      field.Table
}

// ID returns the method's id.
func (*ExchangeDeclare) ID() ID { return IDExchangeDeclare }

func (m *ExchangeDeclare) walk(c *coder) {
	c.Short(&m.Ticket)
	c.ShortString(&m.Exchange)
	c.ShortString(&m.Type)
	c.Bits(&m.Passive, &m.Durable, &m.AutoDelete, &m.Internal, &m.NoWait)
	amqpdata.Table(c, &m.Arguments)
}

// ExchangeDeclareOk is exchange.declare-ok.
type ExchangeDeclareOk struct{}

// ID returns the method's id.
func (*ExchangeDeclareOk) ID() ID { return IDExchangeDeclareOk }

func (*ExchangeDeclareOk) walk(*coder) {}

// ExchangeDelete is exchange.delete.
type ExchangeDelete struct {
	Ticket           uint16
	Exchange         []byte
	IfUnused, NoWait bool
}

// ID returns the method's id.
func (*ExchangeDelete) ID() ID { return IDExchangeDelete }

func (m *ExchangeDelete) walk(c *coder) {
	c.Short(&m.Ticket)
	c.ShortString(&m.Exchange)
	c.Bits(&m.IfUnused, &m.NoWait)
}

// ExchangeDeleteOk is exchange.delete-ok.
type ExchangeDeleteOk struct{}

// ID returns the method's id.
func (*ExchangeDeleteOk) ID() ID { return IDExchangeDeleteOk }

func (*ExchangeDeleteOk) walk(*coder) {}

// ExchangeBind is exchange.bind.
type ExchangeBind struct {
	Ticket                          uint16
	Destination, Source, RoutingKey []byte
	NoWait                          bool
	Arguments                       field.Table
}

// ID returns the method's id.
func (*ExchangeBind) ID() ID { return IDExchangeBind }

func (m *ExchangeBind) walk(c *coder) {
	c.Short(&m.Ticket)
	c.ShortString(&m.Destination)
	c.ShortString(&m.Source)
	c.ShortString(&m.RoutingKey)
	c.Bits(&m.NoWait)
	amqpdata.Table(c, &m.Arguments)
}

// ExchangeBindOk is exchange.bind-ok.
type ExchangeBindOk struct{}

// ID returns the method's id.
func (*ExchangeBindOk) ID() ID { return IDExchangeBindOk }

func (*ExchangeBindOk) walk(*coder) {}

// ExchangeUnbind is exchange.unbind.
type ExchangeUnbind struct {
	Ticket                          uint16
	Destination, Source, RoutingKey []byte
	NoWait                          bool
	Arguments                       field.Table
}

// ID returns the method's id.
func (*ExchangeUnbind) ID() ID { return IDExchangeUnbind }

func (m *ExchangeUnbind) walk(c *coder) {
	c.Short(&m.Ticket)
	c.ShortString(&m.Destination)
	c.ShortString(&m.Source)
	c.ShortString(&m.RoutingKey)
	c.Bits(&m.NoWait)
	amqpdata.Table(c, &m.Arguments)
}

// ExchangeUnbindOk is exchange.unbind-ok.
type ExchangeUnbindOk struct{}

// ID returns the method's id.
func (*ExchangeUnbindOk) ID() ID { return IDExchangeUnbindOk }

func (*ExchangeUnbindOk) walk(*coder) {}

// QueueDeclare is queue.declare.
type QueueDeclare struct {
	Ticket                                          uint16
	Queue                                           []byte
	Passive, Durable, Exclusive, AutoDelete, NoWait bool
	Arguments                                       field.Table
}

// ID returns the method's id.
func (*QueueDeclare) ID() ID { return IDQueueDeclare }

func (m *QueueDeclare) walk(c *coder) {
	c.Short(&m.Ticket)
	c.ShortString(&m.Queue)
	c.Bits(&m.Passive, &m.Durable, &m.Exclusive, &m.AutoDelete, &m.NoWait)
	amqpdata.Table(c, &m.Arguments)
}

// QueueDeclareOk is queue.declare-ok.
type QueueDeclareOk struct {
	Queue                       []byte
	MessageCount, ConsumerCount uint32
}

// ID returns the method's id.
func (*QueueDeclareOk) ID() ID { return IDQueueDeclareOk }

func (m *QueueDeclareOk) walk(c *coder) {
	c.ShortString(&m.Queue)
	c.Long(&m.MessageCount)
	c.Long(&m.ConsumerCount)
}

// QueueBind is queue.bind.
type QueueBind struct {
	Ticket                      uint16
	Queue, Exchange, RoutingKey []byte
	NoWait                      bool
	Arguments                   field.Table
}

// ID returns the method's id.
func (*QueueBind) ID() ID { return IDQueueBind }

func (m *QueueBind) walk(c *coder) {
	c.Short(&m.Ticket)
	c.ShortString(&m.Queue)
	c.ShortString(&m.Exchange)
	c.ShortString(&m.RoutingKey)
	c.Bits(&m.NoWait)
	amqpdata.Table(c, &m.Arguments)
}

// QueueBindOk is queue.bind-ok.
type QueueBindOk struct{}

// ID returns the method's id.
func (*QueueBindOk) ID() ID { return IDQueueBindOk }

func (*QueueBindOk) walk(*coder) {}

// QueuePurge is queue.purge.
type QueuePurge struct {
	Ticket uint16
	Queue  []byte
	NoWait bool
}

// ID returns the method's id.
func (*QueuePurge) ID() ID { return IDQueuePurge }

func (m *QueuePurge) walk(c *coder) {
	c.Short(&m.Ticket)
	c.ShortString(&m.Queue)
	c.Bits(&m.NoWait)
}

// QueuePurgeOk is queue.purge-ok.
type QueuePurgeOk struct {
	MessageCount uint32
}

// ID returns the method's id.
func (*QueuePurgeOk) ID() ID { return IDQueuePurgeOk }

func (m *QueuePurgeOk) walk(c *coder) {
	c.Long(&m.MessageCount)
}

// QueueDelete is queue.delete.
type QueueDelete struct {
	Ticket                    uint16
	Queue                     []byte
	IfUnused, IfEmpty, NoWait bool
}

// ID returns the method's id.
func (*QueueDelete) ID() ID { return IDQueueDelete }

func (m *QueueDelete) walk(c *coder) {
	c.Short(&m.Ticket)
	c.ShortString(&m.Queue)
	c.Bits(&m.IfUnused, &m.IfEmpty, &m.NoWait)
}

// QueueDeleteOk is queue.delete-ok.
type QueueDeleteOk struct {
	MessageCount uint32
}

// ID returns the method's id.
func (*QueueDeleteOk) ID() ID { return IDQueueDeleteOk }

func (m *QueueDeleteOk) walk(c *coder) {
	c.Long(&m.MessageCount)
}

// QueueUnbind is queue.unbind.
type QueueUnbind struct {
	Ticket                      uint16
	Queue, Exchange, RoutingKey []byte
	Arguments                   field.Table
}

// ID returns the method's id.
func (*QueueUnbind) ID() ID { return IDQueueUnbind }

func (m *QueueUnbind) walk(c *coder) {
	c.Short(&m.Ticket)
	c.ShortString(&m.Queue)
	c.ShortString(&m.Exchange)
	c.ShortString(&m.RoutingKey)
	amqpdata.Table(c, &m.Arguments)
}

// QueueUnbindOk is queue.unbind-ok.
type QueueUnbindOk struct{}

// ID returns the method's id.
func (*QueueUnbindOk) ID() ID { return IDQueueUnbindOk }

func (*QueueUnbindOk) walk(*coder) {}
