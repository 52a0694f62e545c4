package amqp10

import (
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

// inbound is a link on which the client sends. It assembles messages from their frames.
type inbound struct {
	*link
	count atomic.Uint32 // the link's delivery-count

	// The message that is being received.
	started bool
	id      uint32
	settled bool
	size    int // bytes that the channel has collected
}

// assemble takes a frame, and returns the message once it is complete. It is valid until the
// channel publishes or discards it. An error must detach the link.
func (l *inbound) assemble(m *wire.Transfer, limit int64) (payload []byte, complete bool, err error) {
	switch {
	case m.Resume, m.State.Kind == wire.DescTransactionalState:
		return nil, false, refuse(notImplemented, "transactions and resumed deliveries are not supported")
	case m.ReceiverSettleMode.Value == wire.ReceiveSecond:
		return nil, false, errSettleSecond
	case m.MessageFormat.Value != 0:
		return nil, false, refuse(notImplemented, "message format %#x is not supported; send each message by itself", m.MessageFormat.Value)
	case l.started && m.DeliveryID.Or(l.id) != l.id, !l.started && !m.DeliveryID.Set:
		return nil, false, refuse(invalidField, "a transfer must start with a delivery-id, and keep it until its last frame")
	case int64(l.size+len(m.Payload)) > limit:
		return nil, false, refuse(messageTooLarge, "the message exceeds the max-message-size of %d bytes", limit)
	case !l.started:
		l.id, l.settled = m.DeliveryID.Value, false
	}
	l.started, l.settled, payload = m.More && !m.Aborted, l.settled || m.Settled, m.Payload
	if m.Aborted {
		l.ch.Discard()
	} else if m.More || l.size > 0 {
		payload, err = l.ch.Collect(payload)
		l.size = len(payload)
	}
	if l.started || err != nil {
		return nil, false, err
	}
	l.size = 0
	l.count.Add(1)
	return payload, !m.Aborted, nil
}

var errSettleSecond = refuse(notImplemented, "exactly-once settlement is not supported; use the rcv-settle-mode first")

// appendGrant appends a flow that gives the client credit for n more messages.
func (l *inbound) appendGrant(b []byte, n int) []byte {
	return l.session.appendFlow(b, &wire.Flow{
		Handle:        wire.Some(l.handle),
		DeliveryCount: wire.Some(l.count.Load()),
		LinkCredit:    wire.Some(uint32(max(n, 0))),
	})
}

// appendOutcome settles n deliveries with consecutive ids.
func (l *inbound) appendOutcome(b []byte, first, n uint32, state *wire.State) []byte {
	if before := -first; before > 0 && before < n { // some clients cannot read a range that wraps around
		b, first, n = l.appendOutcome(b, first, before, state), 0, n-before
	}
	m := wire.Disposition{
		Role:    wire.Receiver,
		First:   first,
		Last:    wire.Optional[uint32]{Value: first + n - 1, Set: n > 1},
		Settled: true,
		State:   *state,
	}
	return m.Append(b, l.session.channel)
}
