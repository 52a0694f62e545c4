package store

import "time"

// loadCounters holds the counters by which the cache's growth sees how busy the machine and the log are.
type loadCounters struct {
	idleCPU           time.Duration // see Options.IdleCPUTime
	appended, flushes uint64        // see Stats
}

func (s *Store) readLoad() loadCounters {
	l := loadCounters{appended: s.stats.Appended.Load(), flushes: s.wal.Steps()}
	if s.o.IdleCPUTime != nil {
		l.idleCPU = s.o.IdleCPUTime()
	}
	return l
}

// growthPace limits the cache's growth to a share of one processor's time, with bursts of growthBurst. It adjusts the
// share so that reservedCPUs stay idle. While producers queue up for the disk, each delay lowers their speed, and the share
// is leastGrowthShare.
type growthPace struct {
	read  func() loadCounters
	share float64 // 0 before the first call of wait

	credit   time.Duration // work that may be done at once; negative after too much
	creditAt time.Duration

	// The current period began at periodAt, with these counters, and has had this much work.
	periodAt time.Duration
	before   loadCounters
	work     time.Duration
}

// wait returns 0 if work may begin, and otherwise when to ask again. now is a reading of a monotonic clock.
func (p *growthPace) wait(now time.Duration) time.Duration {
	if p.share == 0 {
		p.credit = growthBurst
	}
	p.credit = min(p.credit+time.Duration(p.share*float64(now-p.creditAt)), growthBurst)
	p.creditAt = now
	if p.share == 0 || now-p.periodAt >= growthPeriod {
		p.endPeriod(now)
	}
	if p.credit >= 0 {
		return 0
	}
	return min(time.Duration(float64(-p.credit)/p.share)+time.Millisecond, growthPeriod)
}

// worked records work that has taken d.
func (p *growthPace) worked(d time.Duration) {
	p.work += d
	p.credit -= d
}

func (p *growthPace) endPeriod(now time.Duration) {
	l, period := p.read(), now-p.periodAt
	known := p.share != 0 && period < staleGrowthPeriod
	queuing := l.appended-p.before.appended > queuingFlushBytes*(l.flushes-p.before.flushes)
	p.share = leastGrowthShare
	if known && !queuing {
		spare := float64(l.idleCPU-p.before.idleCPU+p.work) / float64(period) // what would be idle without the growth
		p.share = min(max(spare-reservedCPUs, leastGrowthShare), 1)
	}
	p.periodAt, p.before, p.work = now, l, 0
}
