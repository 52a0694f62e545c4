package queues

import "time"

// tokenBucket is a rate limiter whose burst is the number of tokens added in a tenth of a
// second.
type tokenBucket struct {
	tokens float64
	at     time.Duration // when it was filled last, by the monotonic clock
	armed  bool
}

// rateLimited reports whether the queue's rate limit delays the next delivery. If so, a
// timer resumes the dispatcher.
func (d *dispatcher) rateLimited() bool {
	return d.limited(&d.rate, float64(d.Set().Settings().RateLimit))
}

// limited refills the bucket r at the given rate in tokens per second (0: unlimited), and
// reports whether the bucket is empty. If so, a timer resumes the dispatcher.
func (d *dispatcher) limited(r *tokenBucket, limit float64) bool {
	if limit == 0 {
		return false
	}
	now := d.q.clock.Mono()
	r.tokens = min(r.tokens+limit*(now-r.at).Seconds(), max(1, limit/10))
	r.at = now
	if r.tokens >= 1 {
		return false
	}
	if !r.armed {
		r.armed = true
		wait := time.Duration((1-r.tokens)/limit*float64(time.Second)) + time.Millisecond
		d.q.clock.AfterFunc(wait, func() {
			d.q.shard.Post(func() {
				r.armed = false
				d.workNow()
			})
		})
	}
	return true
}
