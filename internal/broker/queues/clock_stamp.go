package queues

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// A record of a message group or of a single active consumer has one owner, even across a
// leader change: the new leader delivers nothing for newLeaderGrace, by which time the old
// leader must have finished its deliveries. Only the consumer's node can tell whether a
// forwarded delivery is recent enough. That node therefore sends readings of its clock to the
// leader. The leader stamps each delivery with the latest reading that it had received when its
// leadership was last confirmed.

// clockReading is a reading of another node's clock.
type clockReading struct {
	value     time.Duration
	arrivedAt time.Duration // when it came, by this node's clock
}

// noClockStamp marks deliveries that need no clock reading.
const noClockStamp = -1

// clockStamp returns the clock reading with which a forwarded delivery from the queue is
// stamped.
func (p *proxy) clockStamp(q *Queue) time.Duration {
	d := q.dispatcher
	if d == nil || !d.Strict() {
		return noClockStamp
	}
	reading := time.Duration(0)
	for _, c := range p.clocks {
		if c.arrivedAt <= d.confirmedAt {
			reading = c.value
		}
	}
	return reading
}

// recordClock stores another node's clock reading, and echoes it back to that node.
func (p *proxy) recordClock(reading time.Duration) {
	if len(p.clocks) == keptClockReadings {
		p.clocks = append(p.clocks[:0], p.clocks[1:]...)
	}
	p.clocks = append(p.clocks, clockReading{reading, p.q.clock.Mono()})
	p.send(respClock, 0, codec.AppendVarint(nil, reading))
}

// strict reports whether the consumer's records must never have two owners at once, even across
// a leader change.
func (c *Consumer) strict() bool { return c.queue.strict() }

func (q *Queue) strict() bool {
	s := q.Settings()
	return s != nil && (s.Grouped || s.SingleActive)
}

// sendClock periodically sends this node's clock readings to the leader, for as long as this
// node has consumers of strict queues.
func (f *forwarder) sendClock() {
	if f.sendingClock {
		return
	}
	needed := false
	for _, n := range shard.SortedKeys(f.consumers) {
		needed = needed || f.consumers[n].strict()
	}
	if !needed || f.q.shard.Leads() {
		return
	}
	now := f.q.clock.Mono()
	if now-f.echoed > contactTimeout {
		f.revokeStrict()
	}
	f.sendingClock = true
	f.send(reqClock, 0, codec.AppendVarint(nil, now))
	f.q.clock.AfterFunc(clockInterval, func() {
		f.q.shard.Post(func() {
			f.sendingClock = false
			f.sendClock()
		})
	})
}

// fresh reports whether deliveries stamped with this reading are recent enough to pass to
// consumers.
func (f *forwarder) fresh(reading time.Duration) bool {
	return reading == noClockStamp || f.q.clock.Mono()-reading <= leaderLease+clockInterval || fault.On(fault.LateDelivery)
}

const (
	// clockInterval is how often readings are sent, keptClockReadings how many are
	// kept: enough to span more than leaderLease.
	clockInterval     = 100 * time.Millisecond
	keptClockReadings = 8
	// contactTimeout is how long a node trusts its leases without an answer from
	// the leader. proxyTimeout is how long the leader keeps them after the
	// connection breaks.
	contactTimeout = 4 * time.Second
	proxyTimeout   = 5 * time.Second
)
