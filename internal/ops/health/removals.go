package health

import (
	"cmp"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/record/removal"
)

// workers is the history of one object's Removals.
type workers struct {
	// seen and acknowledged are from the latest observation.
	seen         time.Time
	acknowledged int64
	// busySince is when the latest observations began to find the workers Busy. It is zero if the last one did not.
	busySince time.Time
	drops     map[Cause]*drops
}

// drops is the history of the removals with one Suspect cause.
type drops struct {
	total int64
	// unanswered has the drops since the latest acknowledgement.
	unanswered repeats
	// outrun has the latest messages that have expired behind busy workers. The workers have acknowledged finished others
	// meanwhile, and had been busy for busyFor.
	outrun   repeats
	finished int64
	busyFor  time.Duration
	// shortAt is the time of the latest drop at which the workers fell short.
	shortAt time.Time
}

// removals gives each count of an object's account its verdict.
func (j *judge) removals(r *Removals) {
	w, known := j.history.workers[r.Object]
	if !known {
		w = &workers{seen: j.now, drops: map[Cause]*drops{}}
		j.history.workers[r.Object] = w
	}
	for _, ruling := range Rulings {
		n, at := r.under(ruling)
		if n == 0 || ruling.Verdict == NoLoss {
			continue
		}
		var shortAt time.Time
		if ruling.Verdict == Suspect {
			shortAt = j.shortfall(w, r, ruling.Cause, n)
		}
		j.removed(r, ruling, n, at, shortAt)
	}
	if j.now.Before(w.seen) { // a request that began later has ended first
		return
	}
	w.seen, w.acknowledged = j.now, r.Acknowledged
	if !r.Busy {
		w.busySince = time.Time{}
	} else if w.busySince.IsZero() {
		w.busySince = j.now
	}
}

// under returns the number of removals that a row covers, and the stored time of the latest one.
func (r *Removals) under(ruling *Ruling) (n int64, at time.Time) {
	for _, c := range r.Counts {
		archived := r.Object.Kind == Group && c.Outcome == removal.Dropped // such records wait as dead letters
		if !archived && RulingOf(c.Reason, c.Outcome) == ruling {
			n, at = n+c.Messages, later(at, c.At)
		}
	}
	return n, at
}

// removed adds the finding for the n removals of one row.
func (j *judge) removed(r *Removals, ruling *Ruling, n int64, at, shortAt time.Time) {
	o := r.Object
	exempt := j.exempt(o, r.Use) && ruling.Verdict != Misdirected
	if exempt && o.Kind == Topic { // without workers, a topic is only a log
		return
	}
	l := Loss{Condition: ruling.condition(o, n), At: at}
	rose, watched := j.history.lastRise(&l, j.now)
	if j.now.Sub(cmp.Or(rose, watched)) >= NoteTime {
		return
	}
	warnsSince := j.warnsSince(o, ruling.Verdict, rose, shortAt)
	if exempt || r.Intent&ruling.Excuses != 0 && !j.expected(o) {
		warnsSince = time.Time{}
	}
	l.Message = r.describe(ruling, n)
	l.Evidence = []Fact{{Name: "acknowledged", Value: fmt.Sprint(r.Acknowledged)}}
	if !rose.IsZero() {
		l.Evidence = append(l.Evidence, Fact{Name: "latest", Value: j.ago(rose)})
	}
	j.rule(ruling, &l.Condition, rose, warnsSince)
}

// warnsSince returns the time of the latest removal that a verdict warns of, or zero.
func (j *judge) warnsSince(o Object, v Verdict, latest, shortAt time.Time) time.Time {
	switch {
	case v == Requested:
		return time.Time{}
	case v == Lost, v == Misdirected, j.expected(o):
		return latest
	}
	return shortAt
}

// rule adds the finding of a row. It is a warning for LossTime after warnsSince, and otherwise a note.
func (j *judge) rule(ruling *Ruling, c *Condition, latest, warnsSince time.Time) {
	f := j.add(c, latest)
	if ruling.Remedy != "" {
		f.advise(ruling.Remedy)
	}
	if j.now.Sub(warnsSince) >= LossTime {
		f.Severity = Note
	}
}

func (r *Ruling) condition(o Object, n int64) Condition {
	return Condition{Code: r.Code, Object: o, Cause: r.Cause, Check: r.Check, Amount: n}
}

func (r *Removals) describe(ruling *Ruling, n int64) string {
	title := r.Object.title()
	switch {
	case ruling.Verdict != Lost:
		return fmt.Sprintf("%s has dropped %d (%s)", title, n, ruling.What)
	case r.Object.Kind == Queue:
		return fmt.Sprintf("%s has lost %d (%s)", title, n, ruling.What)
	case r.Object.Kind == Group:
		return fmt.Sprintf("%s has missed %d (%s)", title, n, ruling.What)
	case !r.Connected:
		return fmt.Sprintf("the workers of %s have missed %d (%s; none is connected)", title, n, ruling.What)
	}
	return fmt.Sprintf("the workers of %s have missed %d (%s)", title, n, ruling.What)
}

// shortfall adds the total of a Suspect cause to the history. It returns the time of the latest drop at which the workers
// fell short, or zero. A request's own limit does not enter the history.
func (j *judge) shortfall(w *workers, r *Removals, cause Cause, total int64) time.Time {
	d, limit := w.drops[cause], j.rules.limit(r.Object)
	if d == nil {
		d = new(drops)
		w.drops[cause] = d
	}
	if j.now.After(w.seen) {
		n, acknowledged := max(total-d.total, 0), r.Acknowledged-w.acknowledged
		d.watchUnanswered(n, acknowledged, max(limit, 2*Interval), w.seen, j.now)
		if cause == Expired { // a rejection is the worker's own decision, however busy it is
			d.watchOutrun(n, acknowledged, w, r.Connected, j.now)
		}
		d.shortAt = later(d.shortAt, d.fellShort(limit))
	}
	if !j.now.Before(w.seen) {
		d.total = total
	}
	return later(d.shortAt, d.fellShort(j.limit(r.Object)))
}

// extend adds n events that have happened between two observations.
func (x *repeats) extend(n int64, from, to time.Time) {
	if x.count == 0 {
		x.first = from
	}
	x.count, x.last = x.count+n, to
}

func (d *drops) watchUnanswered(n, acknowledged int64, pause time.Duration, before, now time.Time) {
	switch {
	case acknowledged != 0, n == 0 && now.Sub(d.unanswered.last) >= pause:
		d.unanswered = repeats{}
	case n > 0:
		d.unanswered.extend(n, before, now)
	}
}

// watchOutrun takes the workers' state from the previous observation, because a backlog can expire all at once.
func (d *drops) watchOutrun(n, acknowledged int64, w *workers, connected bool, now time.Time) {
	switch {
	case w.busySince.IsZero(), !connected, n == 0 && now.Sub(d.outrun.last) > 2*Interval:
		d.outrun, d.finished = repeats{}, 0
	case n > 0:
		d.outrun.extend(n, w.seen, now)
		d.finished, d.busyFor = d.finished+acknowledged, now.Sub(w.busySince)
	default:
		d.finished += acknowledged
	}
}

// fellShort returns the time of the latest drop if the workers have acknowledged nothing for the limit, or were busy
// while most messages expired, or while some did for the limit. Otherwise it returns zero.
func (d *drops) fellShort(limit time.Duration) time.Time {
	lasted := func(x repeats) bool { return x.count >= minFailures && x.last.Sub(x.first) >= limit }
	most := d.outrun.count >= max(d.finished, minFailures) && d.busyFor >= min(sampleGap, limit)
	switch {
	case lasted(d.unanswered):
		return d.unanswered.last
	case most, lasted(d.outrun):
		return d.outrun.last
	}
	return time.Time{}
}
