package queues

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// This file drains a consumer's credit, as AMQP 1.0 defines it (section 2.6.7). The queue setting that
// moves records to another queue is in drain.go.
//
// The consumer's node keeps a drainCall until the drain ends, and asks the leader again in each round
// (see forwarder). For each request the leader's dispatcher runs a creditDrain.

// Drain delivers the records that are ready, within the consumer's credit, and then sets the credit to 0.
// It is ordered behind earlier calls of Grant and Settle, and behind confirmed publishes. Without credit it
// only waits for the deliveries in transit.
//
// Drain waits for the disk, the bucket, memory and a new leader. It does not wait for records that are
// held back by a rate limit, an in-flight limit, a reservation, a failed read or another single active
// consumer. It also ends when the consumer ends, or when the shard is unavailable.
//
// done is called once, on the shard's loop, unless the node stops first. No delivery follows it until
// the next Grant. The caller must not call Grant, Limit or Drain before done.
func (c *Consumer) Drain(done func()) {
	f := &c.queue.owner.forwarder
	f.q.shard.Post(func() {
		if f.consumers[c.number] != c {
			done()
			return
		}
		c.drainCall = &drainCall{done: done}
		f.requestDrain(c)
		f.watchDrain(c)
	})
}

// drainCall is an unfinished call of Consumer.Drain.
type drainCall struct {
	done  func()
	timer clock.Timer // of watchDrain; may be nil
	// requested is set while the leader's answer is outstanding. interrupted is set if the leader could
	// not use all the credit for that request, because this node has paused or has returned deliveries.
	requested, interrupted bool
}

// requestDrain passes a consumer's unfinished drain, if it has one, to the leader.
func (f *forwarder) requestDrain(c *Consumer) {
	x := c.drainCall
	if x == nil {
		return
	}
	x.requested, x.interrupted = true, f.paused
	if f.q.shard.Leads() {
		c.drainCredit(nil, c.endDrain)
		return
	}
	f.send(reqDrain, c.number, nil)
}

// interruptDrain notes that the leader cannot use all of the consumer's credit. c may be nil.
func (c *Consumer) interruptDrain() {
	if c != nil && c.drainCall != nil {
		c.drainCall.interrupted = true
	}
}

// drained handles a respDrained. c may be nil.
func (f *forwarder) drained(c *Consumer) {
	if c == nil || c.drainCall == nil {
		return
	}
	c.drainCall.requested = false
	if !c.drainCall.interrupted || c.credit == 0 {
		c.endDrain()
	} else if !f.paused {
		f.restoreCredit(c)
	}
}

// restoreCredit gives the leader a consumer's credit again, and continues an interrupted drain. It leaves
// both to f.drained while an answer is outstanding, because the credit could arrive after the drain's end.
func (f *forwarder) restoreCredit(c *Consumer) {
	if c.drainCall == nil || !c.drainCall.requested {
		f.sendCredit(c)
		f.requestDrain(c)
	}
}

// watchDrain ends a consumer's drain if the shard becomes unavailable.
func (f *forwarder) watchDrain(c *Consumer) {
	x := c.drainCall
	if x == nil {
		return
	}
	x.timer = f.q.clock.AfterFunc(callCheckInterval, func() {
		f.q.shard.Post(func() {
			switch {
			case c.drainCall != x:
			case f.q.shard.Unavailable() && !f.q.shard.Leads():
				f.abandonDrains()
			default:
				f.watchDrain(c)
			}
		})
	})
}

// abandonDrains ends all drains without the leader's answer. The new round discards the deliveries that
// are still in transit.
func (f *forwarder) abandonDrains() {
	for _, n := range shard.SortedKeys(f.consumers) {
		f.consumers[n].endDrain()
	}
	f.reattach()
}

// endDrain ends the consumer's drain, if it has one.
func (c *Consumer) endDrain() {
	x := c.drainCall
	if x == nil {
		return
	}
	if x.timer != nil {
		x.timer.Stop()
	}
	c.credit, c.debt, c.drainCall, c.creditDrain = 0, 0, nil, nil
	x.done()
}

// creditDrain is the leader's work on one request to drain. It is dropped without an answer if the
// consumer leaves the dispatcher, or has another creditDrain.
type creditDrain struct {
	c      *Consumer
	remote *remoteConsumer // nil for a consumer of this node
	done   func()
	// caughtUp is set once the publishes and outcomes that precede the request are applied.
	caughtUp bool
}

// drain handles a reqDrain. If the consumer is unknown, its node learns of that by another message.
func (p *proxy) drain(number uint64) {
	if x := p.consumers[number]; x != nil {
		x.c.drainCredit(x, func() { p.send(respDrained, number, nil) })
	}
}

// drainCredit is Drain at the leader. If the consumer is still attaching, Queue.consume begins the drain.
func (c *Consumer) drainCredit(remote *remoteConsumer, done func()) {
	c.creditDrain = &creditDrain{c: c, remote: remote, done: done}
	if c.dispatcher != nil {
		c.dispatcher.beginCreditDrain(c.creditDrain)
	}
}

func (d *dispatcher) beginCreditDrain(x *creditDrain) {
	d.creditDrains = append(d.creditDrains, x)
	d.workNow()
	d.q.afterFailover(func() { d.catchUp(x) })
}

// runs reports whether the dispatcher still has to answer x.
func (d *dispatcher) runs(x *creditDrain) bool { return x.c.creditDrain == x && x.c.dispatcher == d }

// catchUp sets x.caughtUp once the earlier outcomes are applied, which requeues the counted returns, and a
// majority has confirmed that no other leader has accepted publishes.
func (d *dispatcher) catchUp(x *creditDrain) {
	if !d.runs(x) {
		return
	}
	d.q.afterMajority(func(err error) {
		if err != nil {
			d.q.clock.AfterFunc(shard.ResendDelay, func() { d.q.shard.Post(func() { d.catchUp(x) }) })
			return
		}
		d.q.shard.Post(func() {
			x.caughtUp = true
			d.workNow()
		})
	})
}

// advanceCreditDrains answers the drains that are complete. It is called after deliveries were handed over.
func (d *dispatcher) advanceCreditDrains() {
	d.creditDrains = slices.DeleteFunc(d.creditDrains, func(x *creditDrain) bool { return !d.runs(x) || d.advanceCreditDrain(x) })
}

// advanceCreditDrain reports whether it has answered x.
func (d *dispatcher) advanceCreditDrain(x *creditDrain) bool {
	c := x.c
	hasCredit := c.lease.HasCredit() || x.remote != nil && x.remote.credit != 0
	if hasCredit && !(x.caughtUp && d.hasNothingFor(c)) {
		return false
	}
	d.Limit(&c.lease, 0)
	if r := x.remote; r != nil {
		r.credit, r.inFlight, r.drained = 0, 0, true
	}
	if slices.ContainsFunc(d.pending.list, func(p *pendingDelivery) bool { return p.consumer == c }) {
		return false
	}
	c.creditDrain = nil
	x.done()
	return true
}

// hasNothingFor reports whether the queue has no further record that a drain of c has to wait for.
func (d *dispatcher) hasNothingFor(c *Consumer) bool {
	inactive := d.HasSingleActive() && d.SingleActive() != &c.lease
	return d.exhausted || inactive || d.reserved != nil || d.Full() || d.rateLimited()
}
