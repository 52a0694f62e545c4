package exec

import "github.com/polylog-mq/polylog/internal/sql/plan"

// A table's records are also its past rows, which another query's join with a stream looks up. A topic cannot carry
// corrections, so the table's query can only keep each change, and report the input that came too late for that.

// SetLookedUpFrom gives the earliest time, in ms since 1970, for which other queries look up the past rows of the
// sink. It is Never at first. The task merges no changes from that time on, and reports input that is out of order.
func (t *Task) SetLookedUpFrom(time int64) { t.c.order.lookedUpFrom = time }

// orderWatch decides whether a row that comes after a later result of its key leaves wrong past rows in the sink.
type orderWatch struct {
	// combines means that the stage computes each row of the sink, a table without windows, from several input rows.
	combines bool
	// exact means that it takes them in time order. Any other stage mixes its senders' rows even while all is well.
	exact        bool
	lookedUpFrom int64
}

func newOrderWatch(p *plan.Plan, stage int) orderWatch {
	s, sink := p.Stages[stage], p.Sink
	combines := s.CombinesRows() && sink != nil && sink.Table && sink.KeyFormat.Window == "" && !feedsLookups(p, stage)
	return orderWatch{combines: combines, exact: s.InTimeOrder && p.WritesPastRows(), lookedUpFrom: Never}
}

// active reports whether checkOrder can count a row.
func (w *orderWatch) active() bool { return w.combines && (w.exact || w.lookedUpFrom != Never) }

// checkOrder counts a row with the given timestamp if its key already has a result from the later time latest.
func (c *taskContext) checkOrder(time, latest int64) {
	if w := &c.order; w.combines && time < latest && (w.exact || latest > w.lookedUpFrom && latest-time > orderTolerance) {
		c.count(PartlyLate)
		c.incidents[OutOfOrder]++
	}
}
