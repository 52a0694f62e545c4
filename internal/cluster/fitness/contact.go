package fitness

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// contact is the evidence on a node's links to the majority. It is about links and not about commits, so an
// election does not count, and neither does a sick leader against its followers.
type contact struct {
	// outages are the periods without a majority.
	outages periods
	// shedding is the verdict NoMajority. admittedAt is when it last ended; earlier outages do not cause it again.
	shedding   bool
	admittedAt time.Time
	// sampledAt is the time of the previous sample, and resumedAt when the process last started or went on after a pause.
	sampledAt, resumedAt time.Time
}

func (c *contact) judge(s *Sample) Verdict {
	c.add(s)
	outages, calm := len(c.outages.all), time.Duration(0)
	if outages > 0 {
		calm = s.At.Sub(c.outages.all[outages-1].to)
	}
	switch {
	case c.outages.open:
		c.shedding = c.shedding || min(c.outages.totalSince(s.At.Add(-shedWindow)), c.outages.totalSince(c.admittedAt)) >= shedAfter
	case c.shedding && s.Majority && (calm >= c.requiredCalm() || !slices.ContainsFunc(s.Peers, Peer.takesClients)):
		c.shedding, c.admittedAt = false, s.At
	}
	return NoMajority.If(c.shedding) | Flapping.If(outages >= flapOutages && calm < longestCalm)
}

// add updates the outages.
func (c *contact) add(s *Sample) {
	if s.Facts.Has(Starting) || s.At.Sub(c.sampledAt) >= pauseAfter {
		c.resumedAt = s.At
	}
	c.sampledAt = s.At
	o := &c.outages
	switch last := len(o.all) - 1; {
	case s.Majority && fault.On(fault.ContactResetsWindow):
		o.all = nil
	case s.Majority && o.open && s.At.Sub(o.all[last].from) > s.YoungestVoter: // a voter was down, so the network is not to blame
		o.all = o.all[:last]
	}
	o.note(!s.Majority && (o.open || s.At.Sub(c.resumedAt) >= pauseGrace), s.At)
}

// requiredCalm returns how long contact must last before the node admits clients again. After a single cut that
// is no time at all. A flapping link must not attract clients only to shed them again.
func (c *contact) requiredCalm() time.Duration {
	return min(time.Duration(len(c.outages.all)-1)*calmPerOutage, longestCalm)
}
