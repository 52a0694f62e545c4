package lease

import "github.com/polylog-mq/polylog/internal/record"

// A counted return is logged, and applying it decides whether the record is redelivered, delayed or
// dead-lettered. Later records would overtake a record that waited for that decision, and making them
// wait too would limit the queue to the speed of its commits. So the dispatcher predicts the decision
// from the settings. It requeues at once a record that will be redelivered without a backoff, and adds
// the unapplied returns to the count that the record's deliveries show.

// earlyReturns describes the unapplied returns after which a record was requeued at once. They precede
// any other unapplied return of the record, because the record is not deliverable after such a return.
type earlyReturns struct {
	unapplied int32
	attempts  int32 // the record's count once they are applied
}

// countsReturns reports whether it matters how often a record is returned.
func (d *Dispatcher) countsReturns() bool {
	s := d.set.settings
	return s.DeliveryLimit >= 0 || s.ReceiveLimit > 0 || s.Retry.First > 0 || s.Retry.Attempts > 0
}

// exceedsReturnLimit reports whether a record is dead-lettered at its nth return.
func (s *Settings) exceedsReturnLimit(n int32) bool {
	limit := s.ReturnLimit()
	return limit >= 0 && n > limit
}

// requeuesAtOnce reports whether a record is neither delayed nor dead-lettered at its nth return.
func (s *Settings) requeuesAtOnce(n int32) bool {
	return s.Retry.First <= 0 && !s.exceedsReturnLimit(n)
}

// Attempts is Set.Attempts, including the unapplied returns after which the record was requeued.
func (d *Dispatcher) Attempts(o record.Offset) int32 {
	return max(d.set.Attempts(o), d.returning[o].attempts)
}

// returnCounted handles a counted return of a session's record.
func (d *Dispatcher) returnCounted(x Return) {
	n := min(d.Attempts(x.Offset)+1, maxAttempts)
	if !d.set.settings.requeuesAtOnce(n) {
		d.unreported.Returned = append(d.unreported.Returned, x)
		d.pending++
		return
	}
	d.reportEarlyReturn(x, n)
	d.requeue(x.Priority, x.Offset, false)
}

// reportEarlyReturn adds a record's nth return to the next report, and counts it from now on.
func (d *Dispatcher) reportEarlyReturn(x Return, n int32) {
	if d.returning == nil {
		d.returning = map[record.Offset]earlyReturns{}
	}
	d.returning[x.Offset] = earlyReturns{unapplied: d.returning[x.Offset].unapplied + 1, attempts: n}
	d.unreported.Returned = append(d.unreported.Returned, x)
}

// returnApplied follows the set after a return was applied. The settings may have changed since the
// return, so the result can differ from the prediction.
func (d *Dispatcher) returnApplied(x Return) {
	o := x.Offset
	early, ok := d.returning[o]
	if !ok {
		d.pending--
		if d.set.Settled(o) {
			d.Gone(o)
		} else if !d.set.isHeld(o) {
			d.requeue(x.Priority, o, false)
		}
		return
	}
	early.unapplied--
	d.returning[o] = early
	if early.unapplied == 0 {
		delete(d.returning, o)
	}
	if s := d.set.settings; s.Retry.First > 0 && d.set.isHeld(o) && !s.exceedsReturnLimit(d.set.Attempts(o)) {
		d.undoRequeue(x)
	}
}

// undoRequeue handles a requeued record that a new backoff has delayed, so that Free does not
// make it deliverable a second time.
func (d *Dispatcher) undoRequeue(x Return) {
	o := x.Offset
	if d.levels[x.Priority].requeued.remove(o) {
		if g := d.unready(o); g != nil {
			d.groups.acquire(g.key, o, 0) // a delayed record blocks its group
		}
		return
	}
	if len(d.InFlight(o, o+1)) == 0 {
		return
	}
	if d.leasedInBackoff == nil {
		d.leasedInBackoff = map[record.Offset]bool{}
	}
	d.leasedInBackoff[o] = true
}
