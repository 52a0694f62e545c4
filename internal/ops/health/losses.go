package health

import "time"

// counter is the history of a Loss.
type counter struct {
	value             int64
	began, rose, seen time.Time
}

// loss warns while a loss continues and for LossTime after it, and then leaves a note.
func (j *judge) loss(l *Loss) {
	rose, _ := j.history.lastRise(l, j.now)
	switch {
	case l.Ongoing:
		j.add(&l.Condition, extend(j.history.conditions, l.key(), 0, j.now))
	case j.now.Sub(rose) < LossTime:
		j.add(&l.Condition, rose)
	default:
		j.add(&l.Condition, rose).Severity = Note
	}
}

// lastRise returns when a counter last rose, or zero, and since when this node has watched it. The history supplies the
// first time if the stored one is gone.
func (h *History) lastRise(l *Loss, now time.Time) (rose, watched time.Time) {
	c := h.losses[l.key()]
	if c == nil {
		c = &counter{began: now}
		if !h.watching {
			c.value = l.Amount
		}
		h.losses[l.key()] = c
	}
	switch {
	case !l.At.IsZero():
		c.rose = l.At
	case l.Amount > c.value && !l.Ongoing:
		c.rose = now
	}
	if !now.Before(c.seen) {
		c.value, c.seen = l.Amount, now
	}
	return c.rose, c.began
}
