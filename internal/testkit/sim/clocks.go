package sim

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

const year = 365 * 24 * time.Hour

// clockErrors are the errors of a clock that the majority outvotes.
var clockErrors = []time.Duration{50 * time.Minute, -62 * time.Minute, year, -year, 30 * time.Hour, -56 * year, 20 * year, 0}

// jumpClock injects a clock jump. In runs with a right majority, only one machine's clock is ever wrong,
// and the checks allow nothing for its large errors.
func (w *world) jumpClock(f *plannedFault, n *node) {
	most := 600
	if f.a%2 == 0 {
		most = 15
	}
	by := time.Duration(f.b%(2*most)-most) * time.Second
	if o := &w.o; o.Nodes == 3 && o.Seed%2 == 1 && !o.Upgrades && !o.Grows {
		n = w.machines[1]
		if f.a%4 != 0 {
			n.skew = clockErrors[f.b%len(clockErrors)]
			return
		}
		n.skew = 0
	}
	n.skew += by
	w.fastest, w.jumped = max(w.fastest, n.skew), w.jumped+by.Abs()
	w.setBack = max(w.setBack, w.fastest-n.skew)
}

// setClocks gives all machines the same error, as a shared time source does.
func (w *world) setClocks(skew time.Duration) {
	w.note("all clocks are off by %v", skew)
	for _, n := range w.machines {
		n.skew = skew
	}
}

// timerProbe is a queue with one message, for which one timer runs.
type timerProbe struct {
	w    *world
	name string
	// One of the three is set.
	delay, lease, ttl time.Duration
}

// probeTime is the duration of the timers that checkTimers starts.
const probeTime = 10 * time.Second

// start declares the queue and starts the timer, which takes less than a second.
func (p *timerProbe) start() {
	w := p.w
	p.name = fmt.Sprintf("%s-%d", p.name, w.clock.Mono().Milliseconds())
	spec := &broker.QueueSpec{Name: p.name, Durable: true, Settings: queues.DefaultQueueSettings()}
	if p.ttl > 0 {
		spec.Settings.MessageTTL = p.ttl.Milliseconds()
	}
	var builder record.Builder
	builder.Reset(record.Template(record.None))
	builder.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte("x")})
	batch, err := builder.AppendTo(nil)
	p.succeeded(err)
	w.ask(w.servingNode(), 0, func(b *broker.Broker, reply func(func())) {
		reply(func() {})
		b.DeclareQueue(nil, spec, func(q *queues.Queue, _ bool, err error) {
			if !p.succeeded(err) {
				return
			}
			x := &queues.Publish{Batch: batch, Targets: []*queues.Queue{q}, Info: queues.BatchInfo{Bytes: 1, Delay: p.delay.Milliseconds()}}
			x.Done = func(x *queues.Publish) {
				if p.succeeded(x.Err) && p.lease > 0 {
					q.Receive(&queues.ReceiveSpec{
						Owner: p.name, Max: 1, For: p.lease.Milliseconds(), Wait: time.Second,
						Done: func(_ []queues.Delivery, err error) { p.succeeded(err) },
					})
				}
			}
			b.Queues.Publish(x)
		})
	}, func() { p.succeeded(broker.ErrUnknownFate) })
}

func (p *timerProbe) succeeded(err error) bool {
	if err != nil {
		p.w.fail("starting the timer %s: %v", p.name, err)
	}
	return err == nil
}

// expect checks in the given world, after a time, whether the timer has fired.
func (p *timerProbe) expect(w *world, after time.Duration, fired bool) {
	w.after(after, func() {
		var n *node
		w.when(func() bool { n = w.leader(1); return n != nil && n.listened }, func() {
			s := n.broker.Queue("", p.name).Stats()
			if ready := s.Ready == 1; (ready != (p.ttl > 0)) != fired {
				w.fail("after %v, the timer %s must have fired: %v; %d ready, %d leased, %d delayed",
					after, p.name, fired, s.Ready, s.Unacked, s.Scheduled)
			}
		})
	})
}

// checkTimers starts a delay, a lease and a TTL. None may fire early, or more than the given time late.
func (w *world) checkTimers(late time.Duration) {
	for _, p := range []*timerProbe{{name: "delay", delay: probeTime}, {name: "lease", lease: probeTime}, {name: "ttl", ttl: probeTime}} {
		p.w = w
		p.start()
		p.expect(w, probeTime*3/4, false)
		p.expect(w, probeTime+late, true)
	}
}

// checkTTL starts a TTL, and checks after a time whether it has expired.
func (w *world) checkTTL(ttl, after time.Duration, expired bool) {
	p := &timerProbe{w: w, name: fmt.Sprint("ttl-", ttl), ttl: ttl}
	p.start()
	p.expect(w, after, expired)
}
