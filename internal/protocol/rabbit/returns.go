package rabbit

import (
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// A message is routed before its queues' shards see it. If all those queues turn out to be sealed or deleted, the
// message is unroutable after all, and is read back from its batch.

// eachMessage calls fn for the batch's messages, in order.
func (b *batch) eachMessage(fn func(*message.Message)) {
	var c message.Converter
	_ = record.Records(b.Batch, func(r record.Record) error { // the batch was built here, so it is valid
		fn(new(c.FromRecord(&r, "")))
		return nil
	})
}

// unrouted counts the messages of a batch that no queue has taken, and returns them if they are mandatory. It
// reports whether it has confirmed them. Any goroutine may call it.
func (b *batch) unrouted() (confirmed bool) {
	ch, outcome, counter := b.ch, unroutable.Dropped, stats.Dropped
	if b.mandatory {
		outcome, counter = unroutable.Returned, stats.ReturnedUnroutable
	}
	b.eachMessage(func(m *message.Message) {
		ch.counts.Count(counter)
		ch.server.opts.Broker.Metadata.CountUnroutable(ch.tenant, string(m.Exchange), m.Key, outcome)
	})
	if !b.mandatory || ch.returner == nil {
		return false
	}
	ch.out.append(func(out []byte) []byte {
		out = ch.confirms.appendTo(out) // earlier confirms that are ready
		numbers, open := ch.confirms.settleReturned(b.spans)
		if !open {
			return out
		}
		b.eachMessage(func(m *message.Message) {
			out = ch.returner.AppendReturn(out, m)
			if len(numbers) > 0 {
				out, numbers = ch.encoder.AppendConfirm(out, Confirm{First: numbers[0], Last: numbers[0], Outcome: Stored}), numbers[1:]
			}
		})
		return ch.confirms.appendTo(out) // later ones that have waited for these
	})
	return true
}

// noRoute counts the channel's message for its exchange, and handles it as unroutable. filtered means
// that it had queues, but their filter policies have rejected it.
func (ch *Channel) noRoute(filtered bool, body []byte) {
	c, outcome := &ch.content, unroutable.Dropped
	if c.kept {
		ch.Skip(Unroutable, nil)
		ch.touch()
		return
	}
	if c.mandatory {
		outcome = unroutable.Returned
	} else if filtered {
		outcome = unroutable.Filtered
	}
	if len(c.Exchange)+len(c.Key)+len(body) > 0 { // a federation link publishes an empty message for each one that it skips
		ch.server.opts.Broker.Metadata.CountUnroutable(ch.tenant, string(c.Exchange), c.Key, outcome)
	}
	ch.unroutable(body)
}

// unroutable handles a message that matches no queue: it is returned if mandatory, then
// confirmed. Like any publish, it blocks during a resource alarm.
func (ch *Channel) unroutable(body []byte) {
	ch.pauseForAlarm()
	c := &ch.content
	if c.mandatory {
		ch.counts.Count(stats.ReturnedUnroutable)
	} else {
		ch.counts.Count(stats.Dropped)
	}
	switch {
	case !c.mandatory || ch.returner == nil:
		ch.Skip(ch.unroutableOutcome(), nil)
	case ch.tx != nil:
		ch.tx.addReturn(c.with(body))
	default:
		if memory, err := ch.awaitOutput(len(body)); err == nil { // else the connection has ended
			ch.sendReturn(c.with(body))
			memory.Release()
		}
	}
	ch.touch() // so that endBurst updates the counters
}

// unroutableOutcome returns the outcome of a message without queues.
func (ch *Channel) unroutableOutcome() Outcome {
	if ch.returner != nil {
		return Stored
	}
	return Unroutable
}

// sendReturn returns a message, immediately followed by its confirm.
func (ch *Channel) sendReturn(m *message.Message) {
	ch.endRun()
	ch.out.append(func(b []byte) []byte {
		b = ch.confirms.appendTo(b) // earlier confirms that are ready
		b = ch.returner.AppendReturn(b, m)
		if ch.confirms.active() {
			b = ch.confirms.ackReturned(b)
		}
		return b
	})
}
