package sim

import (
	"cmp"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dedup"
)

// exactSender is the half of a persistent session that a device keeps for QoS 2. All its messages have the same packet
// identifier and the same body, so only the receipts tell a new one from a resend. They go to a queue without
// consumers, in which message n must get offset n.
type exactSender struct {
	step exactStep
	// pause bounds the time between two messages. 0 chooses a leisurely default.
	pause time.Duration
	// number is that of the current message, and began when it was first sent.
	number record.Offset
	began  time.Duration
	// appended is how many messages a node has seen in the queue.
	appended record.Offset
	// excused counts the repeats that came after the deduplication key had expired.
	excused record.Offset
}

// exactStep is the packet that the device sends next.
type exactStep uint8

const (
	exactIdle exactStep = iota
	exactPublish
	exactRelease
)

const exactID = 1

func (d *device) logQueue() string { return d.id + "-log" }

// then returns a callback that passes an error to fail, and otherwise calls next.
func then(fail func(error), next func()) func(error) {
	return func(err error) {
		if err != nil {
			fail(err)
			return
		}
		next()
	}
}

func (c *deviceConn) declareLog(done func(error)) {
	if c.d.expiry == 0 {
		done(nil)
		return
	}
	spec := plainQueue(c.d.logQueue())
	c.p.broker.DeclareQueue(c, &spec, func(_ *queues.Queue, _ bool, err error) { done(err) })
}

// sendExact sends the device's next packet over a connection, and continues until the device leaves that.
func (d *device) sendExact(c *deviceConn) {
	w, x := d.w, &d.exact
	if d.expiry == 0 || c.left || c.closed || c.p.over() || !c.session.KeepsReceipts() || d.ending && x.step == exactIdle {
		return
	}
	if x.step == exactIdle {
		x.step, x.began = exactPublish, w.clock.Mono()
	}
	handle, next := c.receiveExact, exactRelease
	if x.step == exactRelease {
		handle, next = c.releaseExact, exactIdle
	}
	w.ask(c.p.n, 8*time.Second, func(b *broker.Broker, reply func(func())) {
		if b != c.p.broker || c.left || c.closed {
			return
		}
		handle(func(err error) {
			if err != nil { // as the protocol does
				c.close(true, func() {})
				return
			}
			reply(func() {
				if c.left {
					return
				}
				x.step = next
				pause := time.Duration(0)
				if next == exactIdle {
					x.number++
					w.cover.ExactMessages++
					pause = upTo(w.clients, cmp.Or(x.pause, 400*time.Millisecond))
				}
				w.after(pause, func() { d.sendExact(c) })
			})
		})
	}, func() {
		if !c.left && !c.p.over() {
			c.p.run(func() { c.close(true, func() {}) })
		}
	})
}

// receiveExact handles PUBLISH at the connection's node.
func (c *deviceConn) receiveExact(done func(error)) {
	d, b, number := c.d, c.p.broker, c.d.exact.number
	receipt, repeated := c.session.Receive(exactID, []byte(d.id), []byte("on"))
	c.session.SaveReceipts(then(done, func() {
		q := b.Queue("", d.logQueue())
		switch {
		case repeated && d.exact.appended <= number:
			d.w.fail("message %d of %s is taken for a repeat, but was never appended", number, d.id)
			return
		case repeated:
			done(nil)
			return
		case q == nil:
			done(broker.ErrUnknownQueue)
			return
		}
		b.Queues.Publish(&queues.Publish{
			Batch: batchWith(record.Template(record.None), strconv.Itoa(int(number))), Targets: []*queues.Queue{q},
			Conditions: shard.Conditions{DedupKey: c.session.DedupKey(receipt)},
			Done: func(p *queues.Publish) {
				if p.Err != nil {
					done(p.Err)
					return
				}
				d.checkOffset(number, p.Base)
				c.session.MarkStored(receipt)
				c.session.SaveReceipts(done)
			},
		})
	}))
}

// checkOffset checks where the queue has a message. A lower offset is that of an earlier message, for which it was taken.
func (d *device) checkOffset(number, offset record.Offset) {
	x := &d.exact
	if number < x.number { // a former connection's answer, after the device has gone on
		return
	}
	x.appended = number + 1
	late := d.w.clock.Mono()-x.began >= dedup.KeyWindowMs*time.Millisecond
	switch want := number + x.excused; {
	case offset < want:
		d.w.fail("message %d of %s is taken for a repeat of the one at offset %d", number, d.id, offset)
	case offset > want && late:
		x.excused += offset - want
	case offset > want:
		d.w.fail("message %d of %s has offset %d, so a message of QoS 2 is stored twice", number, d.id, offset)
	}
}

// releaseExact handles PUBREL at the connection's node.
func (c *deviceConn) releaseExact(done func(error)) {
	c.session.Release(exactID)
	c.session.SaveReceipts(done)
}
