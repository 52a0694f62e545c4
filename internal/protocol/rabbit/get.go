package rabbit

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// GetEncoder appends the answer to Get, like ChannelProtocol.AppendDelivery.
type GetEncoder func(b []byte, d *message.Delivery, tag uint64, remaining int64) []byte

// Get takes one message, and reports whether there was one. It is not counted against any prefetch.
func (ch *Channel) Get(name string, noAck bool, encode GetEncoder) (bool, error) {
	g := ch.NewGuard(func() error { return ch.allows(access.Consume, access.Topic, name) })
	if err := g.Check(); err != nil {
		return false, err
	}
	ch.AwaitPending()
	queues, err := ch.queues(name)
	if err != nil {
		return false, err
	}
	if queues[0].IsStream() {
		return false, unsupportedForStreams("basic.get", queues[0])
	}
	memory, err := ch.awaitOutput(MessageSize(queues[0]))
	if err != nil {
		return false, err
	}
	defer memory.Release()
	got, err := ch.getFrom(queues, noAck, g, encode)
	if !got && err == nil {
		ch.catchUp(queues)
		if readyIn(queues...) > 0 {
			got, err = ch.getFrom(queues, noAck, g, encode)
		}
	}
	if !got && err == nil {
		ch.counts.Count(stats.GotEmpty)
	}
	if errors.Is(err, broker.ErrUnknownQueue) {
		return false, refusal.NoQueue(name, ch.tenant)
	}
	if shard.IsUnreadable(err) { // only the channel is closed, because the other queues work
		return false, &refusal.Error{Code: refusal.InternalError, Text: err.Error()}
	}
	return got, err
}

// answerGet answers Get, on a shard's loop.
func (ch *Channel) answerGet(q *queues.Queue, d *queues.Delivery, remaining int64, noAck bool, encode GetEncoder) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if noAck {
		ch.counts.Count(stats.GotAuto)
	} else {
		ch.counts.Count(stats.GotManual)
	}
	if d.Redelivered {
		ch.counts.Count(stats.Redelivered)
	}
	tag := ch.unacked.add(delivery{lease: d.Lease, live: !noAck})
	var m message.Delivery
	readDelivery(new(message.Converter), &m, d, q)
	ch.traceDelivery(q, &m)
	ch.out.append(func(b []byte) []byte { return encode(b, &m, tag, remaining) })
}

// getFrom gets a message from one of the partitions. Each call starts its search at the next
// partition.
func (ch *Channel) getFrom(targets []*queues.Queue, noAck bool, g *guard.Guard, encode GetEncoder) (got bool, err error) {
	ch.turn++
	for i := range targets {
		q := targets[(ch.turn+i)%len(targets)]
		others := readyIn(targets...) - readyIn(q)
		ch.await(func(done func()) {
			q.Get(ch.leaseSession(), noAck, g, func(d *queues.Delivery, remaining int64, ok bool, e error) {
				err = e
				if err == nil && ok {
					got = true
					ch.answerGet(q, d, remaining+others, noAck, encode)
				}
				done()
			})
		})
		if got || err != nil {
			return got, err
		}
	}
	return false, nil
}
