package lease

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// RewindTime follows log time back by the given number of ms, to now. Timed leases keep their
// remaining duration.
func (s *State) RewindTime(now, by record.LogTime) {
	if fault.On(fault.RewindSkipsLeases) {
		return
	}
	s.ends = s.ends[:0]
	for _, set := range s.All() {
		if set.ledger != nil {
			s.changeLedger(set).RewindTime(now)
		}
		for _, k := range slices.Sorted(maps.Keys(set.timedLeases.pages)) {
			s.touchTimedLeases(set, k)
			list := set.timedLeases.pages[k].list
			for i := range list {
				l := &list[i]
				l.Since, l.First = min(l.Since, now), min(l.First, now)
				if l.Until != Never && l.Until > now {
					l.Until = max(l.Until-by, now)
				}
				s.watchTimedLease(set, l)
			}
		}
	}
}

// RewindTime follows log time back by the given number of ms, to now. Locks and retries keep their
// remaining duration.
func (s *Shares) RewindTime(now, by record.LogTime) {
	s.retries = s.retries[:0]
	for _, x := range s.All() {
		s.touch(x)
		if x.set.ledger != nil {
			s.sets.changeLedger(x.set).RewindTime(now)
		}
		for i := range x.locks {
			x.locks[i].until = max(x.locks[i].until-by, now)
		}
		s.watchLocks(x)
		for _, o := range slices.Sorted(maps.Keys(x.retryAt)) {
			s.touchRetry(x, o)
			s.retry(x, o, max(x.retryAt[o]-by, now))
		}
	}
}
