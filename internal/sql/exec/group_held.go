package exec

import (
	"bytes"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// heldChanges lists the groups that the current batch has changed, and whose results are still to be emitted.
// A sink that merges changes keeps only a key's last result, so the earlier ones need not be computed and encoded.
type heldChanges struct {
	// rows are the rows of the batch that have changed a group, or -1 where a later row has the same key.
	rows []int
	// times has the group's timestamp after each of those changes.
	times []int64
	// latest has the position in rows of the last key with a hash. It is never cleared, since the keys are
	// compared. If two keys collide, a group is emitted twice.
	latest [heldSlots]uint16
}

// mayHoldChanges reports whether only projections lie between an aggregation of a stream and a sink that merges
// changes. A query that stops at a bad record or keeps it must see every result, wherever its batches end.
func mayHoldChanges(c *taskContext, a *plan.Aggregate) bool {
	s := &c.plan.Settings
	return c.stage.Exchange == nil && mergesChanges(c.plan) && !s.FailOnError && !s.FailOnTimestamp && !c.keepsDeadLetters() &&
		a.Keys > 0 && !a.OfTable && !a.Previous && !a.Corrections &&
		!slices.ContainsFunc(c.stage.Steps[1:], func(step *plan.Step) bool { return step.Project == nil })
}

// holds reports whether the result of a change to a stored group can wait for the end of the batch. That of a
// large group cannot, because the step must end once its output is large.
func (o *groupBy) holds(before []byte) bool {
	return o.mayHold && o.c.order.lookedUpFrom == Never && len(before) <= heldGroupBytes
}

// hold notes that a row has changed its group.
func (o *groupBy) hold(b *batch, row int) {
	if o.held == nil {
		o.held = new(heldChanges)
	}
	h := o.held
	latest := &h.latest[murmur.Sum(b.key[row])%heldSlots]
	if i := int(*latest); i < len(h.rows) && h.rows[i] >= 0 && bytes.Equal(b.key[h.rows[i]], b.key[row]) {
		h.rows[i] = -1
		o.c.noteMerged(h.times[i], o.time)
	}
	*latest, h.rows, h.times = uint16(len(h.rows)), append(h.rows, row), append(h.times, o.time)
}

// emitHeld emits the held groups, in the order of their last changes.
func (o *groupBy) emitHeld(b *batch) {
	if o.held == nil {
		return
	}
	for i, row := range o.held.rows {
		if row >= 0 {
			o.load(storedRow(o.groups, b.key[row]))
			o.c.noteMerged(o.held.times[i], o.time) // the times differ if a collision has hidden a later change
			o.setKey(b.key[row])
			o.emitPut(nil, b.headers[row])
		}
	}
	o.held.rows, o.held.times = o.held.rows[:0], o.held.times[:0]
}
