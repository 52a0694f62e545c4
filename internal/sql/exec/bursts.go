package exec

import "github.com/polylog-mq/polylog/internal/sql/plan"

// bursts tells a loss of many recent rows from the odd straggler, however many rows a task has had. It is a leaky
// bucket: a late row adds lateWeight, and every row drains 1. Rows on time cost nothing, because the level is
// computed only at a late one. A new owner of the task starts with an empty bucket.
type bursts struct {
	// taken counts the rows before the operator's current batch, and last is the number of the last late row.
	taken, last int64
	level       int64
	// suspects are the late rows since the bucket was empty, and counted those for Task.TakeBurstRows.
	suspects, counted int64
}

// note notes that a row of the current batch is late.
func (b *bursts) note(row int) {
	const full = burstRows * (lateWeight - 1)
	number := b.taken + int64(row)
	if b.level -= number - b.last; b.level <= 0 {
		b.level, b.suspects = 0, 0
	}
	b.last, b.level, b.suspects = number, b.level+lateWeight, b.suspects+1
	if b.level > full {
		b.level, b.counted, b.suspects = full+1, b.counted+b.suspects, 0
	}
}

// countLate counts a row of the operator's batch whose result is missing or wrong, because it came too late.
func (c *taskContext) countLate(what Counter, row int) {
	c.count(what)
	c.bursts.note(row)
}

// countDisorder counts a row in a stage that CountsDisorder. Unlike a row that is late for a window, it leaves wrong
// values that no grace period explains, so a single one is reported.
func (c *taskContext) countDisorder() {
	c.count(PartlyLate)
	c.bursts.counted++
}

// TakeBurstRows returns how many rows were late in bursts since the last call, for a window or a join of streams. In a
// stage that CountsDisorder or CountsOvertaken, every such row counts. The owner adds it to a total in the commit.
func (t *Task) TakeBurstRows() (rows int64) {
	rows, t.c.bursts.counted = t.c.bursts.counted, 0
	return rows
}

// CountsDisorder reports whether a stage computes past rows for other queries' joins. It counts a row as PartlyLate
// if the row's key already has a later result, because a topic cannot carry corrections.
func CountsDisorder(p *plan.Plan, stage int) bool {
	s := p.Stages[stage]
	return s.InTimeOrder && s.CombinesRows() && p.WritesPastRows() && !feedsLookups(p, stage)
}
