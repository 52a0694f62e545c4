package kafka

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// Quotas limit a client's produced bytes, fetched bytes and request time. A client that exceeds
// one second's allowance is answered at once with throttle_time_ms, and the server does not
// read from its connection for that time.

// meters tracks the clients' quota usage. It is safe for concurrent use.
type meters struct {
	mu  sync.Mutex
	all map[meterKey]*meter
}

// meterKey identifies the clients that share a limit: by user, by client id, or both.
type meterKey struct{ limit, user, client string }

// meter is a leaky bucket.
type meter struct {
	level float64
	at    time.Duration // when level was last updated
}

// use records n units against a limit of rate units per second, and returns the throttle time.
func (m *meters) use(key meterKey, rate, n float64, now time.Duration) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	x := m.all[key]
	if x == nil {
		if len(m.all) >= maxMeters {
			clear(m.all) // every client gets a new allowance
		}
		if m.all == nil {
			m.all = map[meterKey]*meter{}
		}
		x = &meter{at: now}
		m.all[key] = x
	}
	x.level = max(0, x.level-rate*(now-x.at).Seconds()) + n
	x.at = now
	if x.level <= rate {
		return 0
	}
	return min(maxThrottle, time.Duration((x.level-rate)/rate*float64(time.Second)))
}

// quotaFor finds the limit for a user and client id, in Kafka's order of precedence, and the
// key of the clients that share it.
func quotaFor(s *access.Snapshot, limit, user, client string) (rate float64, key meterKey, ok bool) {
	named := func(kind, name string) access.Subject {
		return access.Subject{Kind: kind, Name: name, Default: name == ""}
	}
	try := func(key meterKey, of ...access.Subject) (float64, meterKey, bool) {
		if q := s.Quota(of...); q != nil {
			if v, ok := q.Limit(limit); ok {
				return v, key, true
			}
		}
		return 0, meterKey{}, false
	}
	users := []string{user, ""}
	if user == "" {
		users = users[1:]
	}
	clients := []string{client, ""}
	if client == "" {
		clients = clients[1:]
	}
	if user != "" { // user quotas apply only to authenticated clients
		for _, u := range users {
			for _, c := range clients {
				rate, key, ok = try(meterKey{limit, user, client}, named(access.QuotaClient, c), named(access.QuotaUser, u))
				if ok {
					return rate, key, ok
				}
			}
			rate, key, ok = try(meterKey{limit, user, ""}, named(access.QuotaUser, u))
			if ok {
				return rate, key, ok
			}
		}
	}
	for _, c := range clients {
		rate, key, ok = try(meterKey{limit, "", client}, named(access.QuotaClient, c))
		if ok {
			return rate, key, ok
		}
	}
	return 0, meterKey{}, false
}

// spend charges n units to the client's quota for a limit, and returns the throttle time in
// milliseconds. The server does not read from the client during that time.
func (c *call) spend(limit string, n float64) int32 {
	users := c.server.opts.Broker.Metadata.UserSnapshot()
	if !users.HasQuotas() || n == 0 {
		return 0
	}
	rate, key, ok := quotaFor(users, limit, c.principal.Name, string(c.header.ClientID))
	if !ok {
		return 0
	}
	now := c.server.opts.Clock.Mono()
	wait := c.server.meters.use(key, rate, n, now)
	if wait > 0 {
		c.muted.Store(int64(now + wait))
	}
	return int32(wait.Milliseconds())
}

// mute is the monotonic time until which the server does not read from a throttled client.
type mute struct{ atomic.Int64 }

// mutedFor returns the remaining time during which the server does not read from the throttled
// client.
func (s *session) mutedFor() time.Duration {
	until := s.muted.Load()
	if until == 0 {
		return 0
	}
	left := time.Duration(until) - s.server.opts.Clock.Mono()
	if left <= 0 {
		s.muted.CompareAndSwap(until, 0)
	}
	return max(0, left)
}

// listen waits until the client may be read from again.
func (c *conn) listen() error {
	for d := c.session.mutedFor(); d > 0; d = c.session.mutedFor() {
		again := make(chan struct{})
		t := c.session.server.opts.Clock.AfterFunc(d, func() { close(again) })
		select {
		case <-again:
		case <-c.pipe.over:
			t.Stop()
			return errDraining
		}
	}
	return nil
}

// time measures how long the server works on a call, until the function that it returns is
// called. Without quotas nothing is measured.
func (c *call) time() (done func()) {
	if b := c.server.opts.Broker; b == nil || !b.Metadata.UserSnapshot().HasQuotas() {
		return func() {}
	}
	begun := c.server.opts.Clock.Mono()
	return func() { c.busy += c.server.opts.Clock.Mono() - begun }
}

// throttle counts the time spent on a call against the client's quota, and sets the throttle
// time in the response.
func (c *call) throttle() {
	if c.busy == 0 {
		return
	}
	wait := c.spend(access.RequestShare, 100*c.busy.Seconds())
	if r, ok := c.response.(kmsg.SetThrottleResponse); ok && wait > 0 {
		r.SetThrottle(wait)
	}
}
