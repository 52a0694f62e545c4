package amqp

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// channel is one channel of a connection. The reader owns it, unless a comment says otherwise.
type channel struct {
	*rabbit.Channel
	session *session
	number  uint16
	// lastQueue is the queue declared last, which an empty queue name refers to.
	lastQueue string
	content   content

	mu sync.Mutex // guards the following
	// deleting is set during queue.delete. Cancel notifications for the channel's own consumers
	// wait in deferredCancels until after the reply, as in RabbitMQ: clients like py-amqp treat
	// a notification before the reply as an error.
	deleting        bool
	deferredCancels []*rabbit.Subscription
}

// reply sends a method on the channel.
func (ch *channel) reply(m wire.Method) { ch.session.method(ch.number, m) }

// method handles a method frame.
func (ch *channel) method(payload []byte) (wire.ID, error) {
	id, args, ok := wire.SplitMethod(payload)
	if !ok {
		return 0, refusal.New(refusal.FrameError, "a method of %d bytes", len(payload))
	}
	if ch.content.expects != expectMethod {
		return wire.IDBasicPublish, ch.content.unexpected()
	}
	if id == wire.IDBasicPublish {
		return id, ch.basicPublish(args)
	}
	row := ch.session.server.table.lookup(id)
	switch {
	case row == nil:
		return id, refusal.New(refusal.FrameError, "%s is not for servers", id)
	case id == wire.IDChannelOpen:
		return id, refusal.New(refusal.ChannelError, "second 'channel.open' seen")
	case row.channel == nil:
		return id, refusal.New(refusal.CommandInvalid, "unimplemented method")
	case len(row.needs) == 0: // the method names no queue or exchange
		return id, row.channel(ch, args)
	}
	return id, ch.Request(changes(id), func() error { return row.channel(ch, args) })
}

// changes reports whether a method deletes, binds or unbinds.
func changes(id wire.ID) bool {
	switch id {
	case wire.IDQueueDelete, wire.IDQueueBind, wire.IDQueueUnbind, wire.IDExchangeDelete, wire.IDExchangeBind, wire.IDExchangeUnbind:
		return true
	}
	return false
}

// whileClosing handles frames received after channel.close was sent.
func (ch *channel) whileClosing(f wire.Frame) error {
	if f.Type != wire.FrameMethod {
		return nil
	}
	switch id, _, _ := wire.SplitMethod(f.Payload); id {
	case wire.IDChannelCloseOk:
		ch.session.removeChannel(ch)
	case wire.IDChannelClose:
		ch.reply(&wire.ChannelCloseOk{})
	}
	return nil
}

// queueName resolves a method's queue name. An empty name means the queue declared last on the
// channel.
func (ch *channel) queueName(name []byte) (string, error) {
	if len(name) > 0 {
		return rabbit.CleanName(name), nil
	}
	if ch.lastQueue == "" {
		return "", refusal.New(refusal.NotFound, "no previously declared queue")
	}
	return ch.lastQueue, nil
}

// Fail implements rabbit.ChannelProtocol.
func (ch *channel) Fail(during rabbit.Activity, err error) {
	id := [...]wire.ID{rabbit.Publishing: wire.IDBasicPublish, rabbit.Consuming: wire.IDBasicConsume, rabbit.Settling: 0}[during]
	ch.session.failDeferred(ch, id, err, false)
}

// answer returns a method's error, or else sends its reply unless the client wants none.
func (ch *channel) answer(err error, noWait bool, reply wire.Method) error {
	if err == nil && !noWait {
		ch.reply(reply)
	}
	return err
}
