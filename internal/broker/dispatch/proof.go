package dispatch

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/codec"
	"github.com/polylog-mq/polylog/internal/fault"
)

// Records of message groups and of single active consumers have one owner, even
// across a leader change: the new leader delivers nothing for handOverGrace, by
// which time the old one must have finished its deliveries. Only the receiving
// node can tell whether a forwarded delivery is recent enough. It sends
// readings of its clock, and the leader stamps each delivery with the latest
// reading it had when its leadership was last confirmed.

// clockReading is a reading of another node's clock.
type clockReading struct {
	shown time.Duration
	at    time.Duration // when it came, by this node's clock
}

// noProof marks deliveries that need no clock reading.
const noProof = -1

// proof returns the reading for a delivery of a queue.
func (g *guest) proof(q *Queue) time.Duration {
	d := q.dispatcher
	if d == nil || !d.Strict() {
		return noProof
	}
	shown := time.Duration(0)
	for _, c := range g.clocks {
		if c.at <= d.proven {
			shown = c.shown
		}
	}
	return shown
}

// shows stores a clock reading and echoes it.
func (g *guest) shows(shown time.Duration) {
	if len(g.clocks) == keptClocks {
		g.clocks = append(g.clocks[:0], g.clocks[1:]...)
	}
	g.clocks = append(g.clocks, clockReading{shown, g.q.clock.Mono()})
	g.say(tellClock, 0, codec.AppendVarint(nil, shown))
}

// strict reports whether a consumer's records have one owner.
func (c *Consumer) strict() bool { return c.queue.strict() }

func (q *Queue) strict() bool {
	s := q.Settings()
	return s != nil && (s.Grouped || s.SingleActive)
}

// showClock sends readings as long as there are consumers that need them.
func (a *away) showClock() {
	if a.showing {
		return
	}
	needed := false
	for _, n := range shard.SortedKeys(a.consumers) {
		needed = needed || a.consumers[n].strict()
	}
	if !needed || a.q.shard.Leads() {
		return
	}
	now := a.q.clock.Mono()
	if now-a.echoed > contactTime {
		a.giveUpStrict()
	}
	a.showing = true
	a.say(askClock, 0, codec.AppendVarint(nil, now))
	a.q.clock.AfterFunc(clockInterval, func() {
		a.q.shard.Post(func() {
			a.showing = false
			a.showClock()
		})
	})
}

// recent reports whether deliveries may still be handed over.
func (a *away) recent(shown time.Duration) bool {
	return shown == noProof || a.q.clock.Mono()-shown <= handOverWithin+clockInterval || fault.On(fault.LateDelivery)
}

const (
	// clockInterval is how often readings are sent, keptClocks how many are
	// kept: enough to span more than handOverWithin.
	clockInterval = 100 * time.Millisecond
	keptClocks    = 8
	// contactTime is how long a node trusts its leases without an answer from
	// the leader. guestTime is how long the leader keeps them after the
	// connection breaks.
	contactTime = 4 * time.Second
	guestTime   = 5 * time.Second
)
