package fitness

import "time"

// waits are the times of a kind of probation.
type waits struct {
	first, longest time.Duration
	// apart, unless it is 0, is the pause after which a cause that returns is a relapse even while its probation lasts.
	apart time.Duration
}

// probation keeps a reason in force for a while after its cause has ended. The cause may have ended only because
// the node has stopped leading, so each relapse doubles the wait. The zero value is ready to use.
type probation struct {
	// seenAt is when the cause was last present, and wait how long the probation lasts from then.
	seenAt time.Time
	wait   time.Duration
}

// note records that the cause is present.
func (p *probation) note(w waits, now time.Time) {
	switch {
	case p.lasts(now) && (w.apart == 0 || now.Sub(p.seenAt) < w.apart):
	case p.wait == 0 || now.Sub(p.seenAt) > p.wait+w.longest:
		p.wait = w.first
	default:
		p.wait = min(2*p.wait, w.longest)
	}
	p.seenAt = now
}

func (p *probation) lasts(now time.Time) bool { return now.Sub(p.seenAt).Abs() < p.wait }
