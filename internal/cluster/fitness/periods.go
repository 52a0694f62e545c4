package fitness

import (
	"slices"
	"time"
)

// periods records when a condition has held within outageWindow. The zero value is ready to use.
type periods struct {
	// all is oldest first. The last period is still going on if open is set.
	all  []period
	open bool
}

type period struct{ from, to time.Time }

// note records whether the condition holds now.
func (p *periods) note(holds bool, now time.Time) {
	switch {
	case holds && p.open:
		p.all[len(p.all)-1].to = now
	case holds:
		p.all = append(p.all, period{now, now})
	}
	p.open = holds
	p.all = slices.DeleteFunc(p.all, func(x period) bool { return now.Sub(x.to) > outageWindow })
}

// countSince returns the number of periods that have lasted beyond the given time.
func (p *periods) countSince(since time.Time) (count int) {
	for _, x := range p.all {
		if x.to.After(since) {
			count++
		}
	}
	return count
}

// totalSince returns for how long the condition has held since the given time.
func (p *periods) totalSince(since time.Time) (total time.Duration) {
	for _, x := range p.all {
		total += max(min(x.to.Sub(x.from), x.to.Sub(since)), 0)
	}
	return total
}
