package health

import "time"

// counter is the history of a Loss.
type counter struct {
	value      int64
	rose, seen time.Time
}

// loss warns while a loss continues and for LossTime after it, and then leaves a note.
func (j *judge) loss(l *Loss) {
	rose := j.history.lastRise(l, j.now)
	switch {
	case j.exempt(l.Object, l.Use), l.Chosen && !j.expected(l.Object):
	case l.Ongoing:
		j.add(&l.Condition, extend(j.history.conditions, l.key(), 0, j.now))
	case j.now.Sub(rose) < LossTime:
		j.add(&l.Condition, rose)
	default:
		j.add(&l.Condition, rose).Severity = Note
	}
}

// lastRise returns when a counter last rose, or zero. The history supplies the time if the stored one is gone.
func (h *History) lastRise(l *Loss, now time.Time) time.Time {
	c := h.losses[l.key()]
	if c == nil {
		c = new(counter)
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
	return c.rose
}
