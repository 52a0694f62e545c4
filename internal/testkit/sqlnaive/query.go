package sqlnaive

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// relation is all rows of a stream, or all versions of a table's rows.
type relation struct {
	rows  []row
	table bool
}

// current returns the rows that have a value and were not replaced.
func current(rows []row) []row {
	return keep(rows, func(r row) bool { return !r.replaced && !r.noValue })
}

// interpreter runs queries over a case's inputs.
type interpreter struct {
	inputs []Input
	// history is set for a query over history, which sees only final rows. tableFirst is set if a stream is
	// joined with a table's final rows too.
	history, tableFirst bool
	// partitions, unless it is nil, has the number of each topic's partitions, and means that none of them
	// becomes idle. everyChange is as in Interpret.
	partitions  map[string]int
	everyChange bool
	listLimit   int // as in a row
}

// inOrderOfChanges sorts the records of each of a table's keys by the lowest timestamp that the key
// has in the record's partition from that record on, and then by partition. The last one is the key's row.
func inOrderOfChanges(inputs []Input) []Input {
	type change struct {
		Input
		lowest int64
	}
	changes := map[any][]change{}
	for _, in := range inputs {
		changes[in.id] = append(changes[in.id], change{in, in.Timestamp})
	}
	for _, list := range changes {
		lowest := map[int]int64{} // by partition
		for i, c := range slices.Backward(list) {
			if later, found := lowest[c.Partition]; found {
				list[i].lowest = min(c.lowest, later)
			}
			lowest[c.Partition] = list[i].lowest
		}
		slices.SortStableFunc(list, func(a, b change) int {
			return cmp.Or(cmp.Compare(a.lowest, b.lowest), cmp.Compare(a.Partition, b.Partition))
		})
	}
	return each(inputs, func(in Input) Input {
		next := changes[in.id][0]
		changes[in.id] = changes[in.id][1:]
		return next.Input
	})
}

// read returns a declared stream or table. Its topic has the same name.
func (in interpreter) read(name string) relation {
	result, last := relation{table: isTable(name)}, map[any]int{}
	inputs := keep(in.inputs, func(input Input) bool { return input.Topic == name })
	if result.table {
		inputs = inOrderOfChanges(inputs)
	}
	for _, input := range inputs {
		r := row{columns: object{"ID": input.id, "ROWTIME": input.Timestamp}, time: input.Timestamp, noValue: input.columns == nil}
		r.partition = input.Partition
		if key, ok := input.id.(compositeKey); ok {
			r.columns["ID"], r.columns["K"] = key.ID, key.K
		}
		maps.Copy(r.columns, input.columns)
		if i, found := last[input.id]; found && result.table {
			result.rows[i].replaced = true
			delete(last, input.id)
		}
		if !result.table || input.id != nil && !r.noValue {
			last[input.id], result.rows = len(result.rows), append(result.rows, r)
		}
	}
	if in.history && !result.table {
		result.rows = current(result.rows)
	}
	return result
}

// pastOf returns a function that computes a table's rows from the records up to a time. It may leave out
// the rows with another ID than the given one.
func (in interpreter) pastOf(table syntax.Source) func(id any, time int64) []row {
	byID := map[string][]Input{} // as text, because an INT equals a BIGINT
	for _, input := range keep(in.inputs, func(input Input) bool { return input.Topic == table.Name }) {
		id := input.id
		if key, ok := id.(compositeKey); ok {
			id = key.ID
		}
		byID[fmt.Sprint(id)] = append(byID[fmt.Sprint(id)], input)
	}
	return func(id any, time int64) []row {
		past := in
		if table.Query != nil {
			past.inputs = keep(in.inputs, func(input Input) bool { return input.Timestamp <= time })
			return current(past.source(table).rows)
		}
		past.inputs = nil // only each partition's last record of a key matters
		for _, input := range slices.Backward(byID[fmt.Sprint(id)]) {
			replaces := func(later Input) bool { return later.Partition == input.Partition && later.id == input.id }
			if input.Timestamp <= time && !slices.ContainsFunc(past.inputs, replaces) {
				past.inputs = append(past.inputs, input)
			}
		}
		return current(past.source(table).rows)
	}
}

func (in interpreter) source(s syntax.Source) (result relation) {
	if s.Query != nil {
		result = in.query(s.Query)
	} else {
		result = in.read(s.Name)
	}
	for i, r := range result.rows {
		result.rows[i].columns = maps.Clone(r.columns)
		for name, v := range r.columns {
			result.rows[i].columns[s.Alias.Text+"."+name] = v
		}
	}
	return result
}

func (in interpreter) query(q *syntax.Query) relation {
	result := in.source(q.From)
	for _, j := range q.Joins {
		result = in.join(result, in.source(j.Source), j)
	}
	result.rows = where(result.rows, q.Where)
	if q.GroupBy != nil {
		if result.table && in.listLimit != 0 { // COLLECT_LIST takes a table's rows in the order of their keys
			sortRows(result.rows, []syntax.Order{{Expr: &syntax.Column{Name: "ID"}}})
		}
		result = relation{rows: where(in.groups(result.rows, q), q.Having), table: true}
	}
	if q.Distinct || q.OrderBy != nil {
		result.rows = current(result.rows)
	}
	if q.Qualify != nil {
		result.rows = where(number(result.rows, calls("ROW_NUMBER", q.Qualify)[0]), q.Qualify)
	}
	items := each(q.Items, func(item syntax.Item) syntax.Expr { return item.Expr })
	if explodes := calls("EXPLODE", items...); explodes != nil {
		result.rows = explode(result.rows, explodes)
	}
	names := each(q.Items, func(item syntax.Item) string { return item.Alias.Text })
	for i, r := range result.rows {
		result.rows[i].columns = objectOf(names, r.values(items))
		result.rows[i].columns["ROWTIME"] = r.time
	}
	for _, other := range q.Union {
		result.rows = append(result.rows, in.query(other).rows...)
	}
	if q.Distinct {
		result.rows = distinct(result.rows, func(r row) string { return text(r.with("ROWTIME", nil).columns) })
	}
	sortRows(result.rows, q.OrderBy)
	if q.Limit != nil {
		result.rows = result.rows[:min(len(result.rows), int(*q.Limit))]
	}
	return result
}

func where(rows []row, condition syntax.Expr) []row {
	return keep(rows, func(r row) bool { return condition == nil || !r.noValue && isTrue(r.value(condition)) })
}

func sortRows(rows []row, by []syntax.Order) {
	slices.SortStableFunc(rows, func(a, b row) int {
		return cmp.Or(each(by, func(o syntax.Order) int { return order(a.value(o.Expr), b.value(o.Expr), o) })...)
	})
}

// calls returns the calls of one function in some expressions.
func calls(name string, list ...syntax.Expr) (found []*syntax.Call) {
	for _, e := range list {
		syntax.Walk(e, func(e syntax.Expr) bool {
			if c, ok := e.(*syntax.Call); ok && c.Name == name {
				found = append(found, c)
			}
			return true
		})
	}
	return found
}

// explode zips the arrays of the calls.
func explode(rows []row, explodes []*syntax.Call) (result []row) {
	for _, r := range current(rows) {
		for i, more := int32(1), true; more; i++ {
			more = false
			for _, c := range explodes {
				list, _ := r.value(c.Args[0]).([]any)
				r, more = r.with(syntax.Format(c), element(list, i)), more || int(i) <= len(list)
			}
			if more {
				result = append(result, r)
			}
		}
	}
	return result
}

// partition sorts rows into groups with equal keys.
func partition(rows []row, keys []syntax.Expr) [][]row {
	groups := map[string][]row{}
	for _, r := range rows {
		if key := r.values(keys); !r.noValue {
			groups[text(key)] = append(groups[text(key)], r)
		}
	}
	return each(slices.Sorted(maps.Keys(groups)), func(key string) []row { return groups[key] })
}

// number gives each row its ROW_NUMBER.
func number(rows []row, c *syntax.Call) (result []row) {
	for _, group := range partition(rows, c.Over.PartitionBy) {
		sortRows(group, c.Over.OrderBy)
		for i, r := range group {
			result = append(result, r.with(syntax.Format(c), int64(i+1)))
		}
	}
	return result
}

// groups returns a row for each group, or for each of its windows. A group stays when it has lost all its rows.
func (in interpreter) groups(rows []row, q *syntax.Query) (result []row) {
	rows, watermark := in.onTime(rows, q)
	for _, group := range partition(rows, q.GroupBy) {
		if !in.history && slices.Contains(group[0].values(q.GroupBy), nil) {
			continue // a table has no NULL key
		}
		if q.Window == nil {
			for n := 1; in.everyChange && n < len(group); n++ {
				result = append(result, row{columns: group[0].columns, group: group[:n]})
			}
			result = append(result, row{columns: group[0].columns, group: current(group), listLimit: in.listLimit})
			continue
		}
		for _, w := range windows(group, q.Window) {
			closesAt := w.end + q.Window.Grace.Milliseconds()
			if q.Window.Kind == syntax.Session {
				closesAt += q.Window.Size.Milliseconds() + 1
			}
			if q.Emit != syntax.EmitFinal || closesAt <= watermark {
				result = append(result, row{columns: group[0].columns, group: w.rows}.with("WINDOWSTART", w.start).with("WINDOWEND", w.end))
			}
		}
	}
	return result
}

// onTime returns the rows that are not late, and the final watermark. With in.partitions, a window
// must be a tumbling one directly on a source.
func (in interpreter) onTime(rows []row, q *syntax.Query) (kept []row, watermark int64) {
	if in.partitions == nil || q.Window == nil {
		for _, r := range rows {
			watermark = max(watermark, r.time)
		}
		return rows, watermark
	}
	size, streamTimes := q.Window.Size.Milliseconds(), make([]int64, in.partitions[q.From.Name])
	for _, r := range rows {
		streamTimes[r.partition] = max(streamTimes[r.partition], r.time)
		if closesAt := r.time - r.time%size + size + q.Window.Grace.Milliseconds(); closesAt > streamTimes[r.partition] {
			kept = append(kept, r)
		}
	}
	return kept, slices.Min(streamTimes)
}

type window struct {
	start, end int64
	rows       []row
}

// windows returns the windows of one group that have rows.
func windows(group []row, w *syntax.Window) (result []window) {
	size, times := w.Size.Milliseconds(), slices.Sorted(slices.Values(each(group, func(r row) int64 { return r.time })))
	if w.Kind == syntax.Session {
		for i, t := range times {
			if i == 0 || t-times[i-1] > size {
				result = append(result, window{start: t})
			}
			result[len(result)-1].end = t
		}
	} else {
		advance := cmp.Or(w.Advance, w.Size).Milliseconds()
		for _, t := range times {
			for start := t - t%advance; start >= 0 && start+size > t; start -= advance {
				result = append(result, window{start: start, end: start + size})
			}
		}
		result = distinct(result, func(w window) string { return text(w.start) })
	}
	for i, bounds := range result {
		result[i].rows = keep(group, func(r row) bool {
			return bounds.start <= r.time && (r.time < bounds.end || r.time == bounds.end && w.Kind == syntax.Session)
		})
	}
	return result
}

// sidesOf returns the left and the right operands of the equalities of ON.
func sidesOf(on syntax.Expr) (left, right []syntax.Expr) {
	equalities := []syntax.Expr{on}
	if and, ok := on.(*syntax.Logical); ok {
		equalities = and.Operands
	}
	for _, e := range equalities {
		left, right = append(left, e.(*syntax.Binary).Left), append(right, e.(*syntax.Binary).Right)
	}
	return left, right
}

// join tries every pair of rows. Each equality compares a value of the left row with one of the right. For a stream
// and a table, the first is that of the table's ID.
func (in interpreter) join(left, right relation, j syntax.Join) relation {
	left.rows, right.rows = current(left.rows), current(right.rows)
	var rowsAt func(id any, time int64) []row
	if !left.table && right.table && !in.tableFirst {
		rowsAt = in.pastOf(j.Source)
	}
	// Without a grace period, a row is padded at once unless its match came earlier.
	eager := j.Within != nil && j.Within.Grace == nil && !in.history
	result := relation{table: left.table}
	leftMatched, rightMatched := map[int]bool{}, map[int]bool{}
	onLeft, onRight := sidesOf(j.On)
	rightKey := func(r row) []any { return r.values(onRight) }
	rightKeys := each(right.rows, rightKey)
	for i, l := range left.rows {
		leftKey := l.values(onLeft)
		if rowsAt != nil {
			right.rows = rowsAt(leftKey[0], l.time)
			rightKeys = each(right.rows, rightKey)
		}
		for k := range right.rows {
			r := &right.rows[k]
			if w := j.Within; w != nil && (r.time < l.time-w.Before.Milliseconds() || r.time > l.time+w.After.Milliseconds()) {
				continue
			}
			if slices.EqualFunc(leftKey, rightKeys[k], func(x, y any) bool { return holds("=", x, y) }) {
				both := row{columns: maps.Clone(l.columns), time: max(l.time, r.time)}
				maps.Copy(both.columns, r.columns)
				result.rows = append(result.rows, both)
				leftMatched[i] = leftMatched[i] || !eager || r.time < l.time
				rightMatched[k] = rightMatched[k] || !eager || l.time < r.time
			}
		}
	}
	for i, l := range left.rows {
		if !leftMatched[i] && (j.Kind == syntax.LeftJoin || j.Kind == syntax.FullJoin) {
			result.rows = append(result.rows, l)
		}
	}
	for k, r := range right.rows {
		if !rightMatched[k] && (j.Kind == syntax.RightJoin || j.Kind == syntax.FullJoin) {
			result.rows = append(result.rows, r)
		}
	}
	// The key of a full join is that of the side that has a row.
	for i, name := range []string{"ROWKEY", "ROWKEY_1"}[:min(2, len(onLeft))] {
		result.rows = each(result.rows, func(r row) row { return r.with(name, cmp.Or(r.value(onLeft[i]), r.value(onRight[i]))) })
	}
	return result
}
