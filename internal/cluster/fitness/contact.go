package fitness

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// contact is the evidence on a node's links to the majority. It is about links and not about commits, so an
// election does not count, and neither does a sick leader against its followers.
type contact struct {
	// outages are the periods without a majority that have ended within outageWindow, oldest first. The last one
	// is still going on if out is set.
	outages []period
	out     bool
	// shedding is the verdict NoMajority. admittedAt is when it last ended; earlier outages do not cause it again.
	shedding   bool
	admittedAt time.Time
	// sampledAt is the time of the previous sample, and resumedAt when the process last started or went on after a pause.
	sampledAt, resumedAt time.Time
}

type period struct{ from, to time.Time }

func (c *contact) judge(s *Sample) Verdict {
	c.add(s)
	calm := time.Duration(0)
	if n := len(c.outages); n > 0 {
		calm = s.At.Sub(c.outages[n-1].to)
	}
	switch {
	case c.out:
		c.shedding = c.shedding || c.lacked(s.At) >= shedAfter
	case c.shedding && s.Majority && (calm >= c.requiredCalm() || !slices.ContainsFunc(s.Peers, Peer.takesClients)):
		c.shedding, c.admittedAt = false, s.At
	}
	return NoMajority.If(c.shedding) | Flapping.If(len(c.outages) >= flapOutages && calm < longestCalm)
}

// add updates the outages.
func (c *contact) add(s *Sample) {
	if s.Facts.Has(Starting) || s.At.Sub(c.sampledAt) >= pauseAfter {
		c.resumedAt = s.At
	}
	c.sampledAt = s.At
	last := len(c.outages) - 1
	switch {
	case s.Majority && fault.On(fault.ContactResetsWindow):
		c.outages, c.out = nil, false
	case s.Majority && c.out:
		c.out = false
		if s.At.Sub(c.outages[last].from) > s.YoungestVoter { // a voter was down, so the network is not to blame
			c.outages = c.outages[:last]
		}
	case s.Majority:
	case c.out:
		c.outages[last].to = s.At
	case s.At.Sub(c.resumedAt) >= pauseGrace:
		c.outages, c.out = append(c.outages, period{s.At, s.At}), true
	}
	c.outages = slices.DeleteFunc(c.outages, func(p period) bool { return s.At.Sub(p.to) > outageWindow })
}

// lacked returns for how long the node has had no majority within shedWindow, since it last admitted clients.
func (c *contact) lacked(now time.Time) (total time.Duration) {
	since := now.Add(-shedWindow)
	if c.admittedAt.After(since) {
		since = c.admittedAt
	}
	for _, p := range c.outages {
		total += max(min(p.to.Sub(p.from), p.to.Sub(since)), 0)
	}
	return total
}

// requiredCalm returns how long contact must last before the node admits clients again. After a single cut that
// is no time at all. A flapping link must not attract clients only to shed them again.
func (c *contact) requiredCalm() time.Duration {
	return min(time.Duration(len(c.outages)-1)*calmPerOutage, longestCalm)
}
