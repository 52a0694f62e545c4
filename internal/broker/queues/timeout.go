package queues

import (
	"time"
	"weak"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// ConsumerTimeout returns how long a session may hold a record, 0 for unlimited: the
// queue's setting, or by default the server's.
func (q *Queue) ConsumerTimeout() time.Duration {
	var ms int64
	if s := q.Settings(); s != nil {
		ms = s.ConsumerTimeout
	}
	switch ms {
	case 0:
		return q.owner.all.consumerTimeout
	case lease.MaxTime:
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// timeoutSampler detects overdue leases without a timestamp per lease. It periodically
// samples the lease counter; leases covered by a sample older than the timeout are
// overdue.
type timeoutSampler struct {
	armed   bool
	samples []leaseSample
}

type leaseSample struct {
	at    time.Duration // by the monotonic clock
	given uint64
}

// samplesPerTimeout is the number of samples per timeout. A lease may overrun by one interval.
const samplesPerTimeout = 8

// watchConsumers arms the consumer timeout timer, if the queue has a timeout and leases.
func (d *dispatcher) watchConsumers() {
	timeout := d.queue.ConsumerTimeout()
	if timeout == 0 || d.timeouts.armed || d.closed || d.Leased() == 0 {
		return
	}
	d.timeouts.armed = true
	d.timeouts.sample(d)
	waiting := weak.Make(d) // a timer of minutes must not hold a stopped server in memory
	d.q.clock.AfterFunc(timeout/samplesPerTimeout+time.Millisecond, func() {
		d := waiting.Value()
		if d == nil {
			return
		}
		d.q.shard.Post(func() {
			d.timeouts.armed = false
			if !d.closed {
				d.endOverdue(timeout)
				d.workNow()
			}
		})
	})
}

func (w *timeoutSampler) sample(d *dispatcher) {
	w.samples = append(w.samples, leaseSample{d.q.clock.Mono(), d.LeasesGranted()})
}

// endOverdue ends the sessions at this dispatcher that hold a lease longer than the
// timeout.
func (d *dispatcher) endOverdue(timeout time.Duration) {
	since := uint64(0)
	before := d.q.clock.Mono() - timeout
	samples := d.timeouts.samples
	for len(samples) > 0 && samples[0].at <= before {
		since, samples = samples[0].given, samples[1:]
	}
	d.timeouts.samples = append(d.timeouts.samples[:0], samples...)
	if since == 0 {
		return
	}
	for _, lh := range d.HeldSince(since) {
		for number, h := range d.holders {
			if &h.Holder == lh {
				d.timeOut(h, number)
				break
			}
		}
	}
}

// timeOut expels a session that has held a lease for too long, and notifies it.
func (d *dispatcher) timeOut(h *holder, number uint64) {
	d.expel(h, number, ErrConsumerTimeout)
	if fn := atomicptr.Load(&h.session.timedOut); fn != nil {
		(*fn)(d.queue)
	}
}

// expel releases a session's leases and cancels its consumers.
func (d *dispatcher) expel(h *holder, number uint64, reason error) {
	var consumers []*Consumer
	for _, lc := range h.Consumers() {
		consumers = append(consumers, lc.User.(*Consumer))
	}
	d.endSession(h, number)
	if at := d.q.sessions[number]; at != nil {
		at.remove(h)
	}
	for _, c := range consumers {
		d.q.forwarder.unregister(c)
		if c.spec.Cancelled != nil {
			c.spec.Cancelled(reason)
		}
	}
}

// remove drops the session's holder at one dispatcher.
func (s *shardSession) remove(h *holder) {
	kept := s.holders[:0]
	for _, x := range s.holders {
		if x != h {
			kept = append(kept, x)
		}
	}
	s.holders = kept
}
