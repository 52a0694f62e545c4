package exec

// bursts tells a loss of many recent rows from the odd straggler, however many rows a task has had. It is a leaky
// bucket: a late row adds lateWeight, and every row drains 1. Rows on time cost nothing, because the level is
// computed only at a late one. A new owner of the task starts with an empty bucket.
type bursts struct {
	// taken counts the rows before the operator's current batch, and last is the number of the last late row.
	taken, last int64
	level       int64
	// suspects are the late rows since the bucket was empty that note has not returned.
	suspects int64
}

// note notes that a row of the current batch is late, and returns how many rows that shows to be part of a burst.
func (b *bursts) note(row int) (inBurst int64) {
	const full = burstRows * (lateWeight - 1)
	number := b.taken + int64(row)
	b.level -= number - b.last
	if b.level <= 0 {
		b.level, b.suspects = 0, 0
	}
	b.last, b.level, b.suspects = number, b.level+lateWeight, b.suspects+1
	if b.level > full {
		b.level, inBurst, b.suspects = full+1, b.suspects, 0
	}
	return inBurst
}
