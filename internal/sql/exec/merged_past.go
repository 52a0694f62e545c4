package exec

// A table's query that merges the changes of a key leaves no trace of the skipped rows in its topic. Its last stage
// therefore keeps, in its committed mark, the period in which those rows were current. A join that looks up the
// table's past counts the rows that may have needed one.

// Period is the times from From on and before Until, in ms since 1970. The zero value is empty.
type Period struct{ From, Until int64 }

// Empty reports whether the period has no time.
func (p Period) Empty() bool { return p.From >= p.Until }

// Cover returns the shortest period that includes p and o.
func (p Period) Cover(o Period) Period {
	switch {
	case o.Empty():
		return p
	case p.Empty():
		return o
	}
	return Period{min(p.From, o.From), max(p.Until, o.Until)}
}

// Merged returns the period in which the task's table has had rows that its topic lacks.
func (m *WriterMark) Merged() Period { return m.mark.merged }

// KeepMergedPast makes the task keep that period in its position from now on. Only a task that writes a table needs it.
func (t *Task) KeepMergedPast() { t.c.order.keepsMerged = true }

// noteMerged notes that the sink lacks the row that a key had between two times.
func (c *taskContext) noteMerged(from, until int64) {
	if from < until && c.order.keepsMerged {
		// A timestamp in the future must not put current records in doubt.
		c.mark.merged = c.mark.merged.Cover(Period{max(from, 0), min(until, c.now)})
	}
}

// mayLackMerged reports whether a key's row at a time may be one that the table's writers have merged away. Such a
// row was replaced by a later change of its key within the period. current is the key's row, or nil.
func (o *lookupJoin) mayLackMerged(key, current []byte, time int64) bool {
	if time < o.merged.From || time >= o.merged.Until {
		return false
	}
	if o.computed { // a key's changes need not show in the subquery's rows
		return true
	}
	next, _, _ := o.versions.seek(key, current, time)
	changed := next.until // 0 for the current row
	if since, _ := cutTime(next.row); len(next.row) > 0 && since > time {
		changed = since
	}
	return time < changed && changed <= o.merged.Until
}
