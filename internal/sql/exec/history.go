package exec

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// This file has the steps that wait for the end of their input. Only clients' queries have them, and
// those are never restored, so the rows are in ordinary memory and count in Task.Memory.

// heldRow is a row that waits for the end of the input.
type heldRow struct {
	// values are encoded. They are nil for a row that was deleted.
	values []byte
	time   int64
}

// The memory of a held row, a map entry and a decoded value besides their bytes, roughly.
const (
	heldRowOverhead = 64
	entryOverhead   = 48
	valueOverhead   = 40
)

// collector runs a plan.Collect.
type collector struct {
	c     *taskContext
	rows  []heldRow
	byKey map[string]int
	ended bool

	values []types.Value
	buffer []byte
}

func newCollector(c *taskContext) *collector {
	return &collector{c: c, byKey: map[string]int{}, values: make([]types.Value, len(c.stage.Columns))}
}

func (o *collector) process(_ int, b *batch) (int, error) {
	for _, row := range b.rows {
		if b.kind[row] == rowPrevious || b.kind[row] == rowRetraction {
			continue
		}
		i, found := o.byKey[string(b.key[row])]
		if !found {
			if b.kind[row] == rowDelete {
				continue
			}
			i, o.rows = len(o.rows), append(o.rows, heldRow{})
			o.byKey[string(b.key[row])] = i
			o.c.heldBytes += heldRowOverhead + entryOverhead + len(b.key[row])
		}
		held := &o.rows[i]
		o.c.heldBytes -= cap(held.values)
		if b.kind[row] == rowDelete {
			held.values = nil
			continue
		}
		o.buffer = appendValues(o.buffer[:0], b.columns, row)
		if held.values == nil {
			held.values = []byte{}
		}
		held.values, held.time = append(held.values[:0], o.buffer...), b.time[row]
		o.c.heldBytes += cap(held.values)
	}
	return len(b.rows), nil
}

func (o *collector) advance(watermark int64) { o.ended = watermark == endOfTime }

func (o *collector) resume() (bool, error) {
	if !o.ended {
		return false, nil
	}
	o.byKey = nil
	for n := 0; len(o.rows) > 0 && (n == 0 || n < types.BatchRows && !o.c.full()); n++ {
		held := o.rows[0]
		o.rows[0], o.rows = heldRow{}, o.rows[1:]
		o.c.heldBytes -= cap(held.values)
		if held.values != nil {
			readValues(o.values, held.values)
			o.c.emit(rowPut, held.time, record.Headers{}, o.values)
		}
	}
	return len(o.rows) > 0, nil
}

func (o *collector) appendPosition(dst []byte) []byte { return dst }

// sorter runs a plan.Sort.
type sorter struct {
	c    *taskContext
	sort *plan.Sort
	next consumer
	out  *batch
	rows []sortedRow
	// bar, once rows have been discarded, holds the sort columns of the last row that was kept.
	bar    []types.Value
	sorted bool

	values, by []types.Value
	buffer     []byte
}

type sortedRow struct {
	heldRow
	// by holds the sort columns, which alias values.
	by []types.Value
}

func (r *sortedRow) size() int { return heldRowOverhead + len(r.values) + valueOverhead*len(r.by) }

func newSorter(c *taskContext, step *plan.Step, next consumer) *sorter {
	return &sorter{
		c: c, sort: step.Sort, next: next, out: newBatch(step.Columns),
		values: make([]types.Value, len(step.Columns)), by: make([]types.Value, len(step.Sort.Order)),
	}
}

func (s *sorter) consume(b *batch) error {
	for _, row := range b.rows {
		if b.kind[row] != rowPut {
			continue
		}
		for i, order := range s.sort.Order {
			s.by[i] = b.columns[order.Column].At(row)
		}
		if s.bar != nil && s.compare(s.by, s.bar) >= 0 {
			continue
		}
		s.buffer = appendValues(s.buffer[:0], b.columns, row)
		r := sortedRow{heldRow{slices.Clone(s.buffer), b.time[row]}, make([]types.Value, len(s.by))}
		readValues(s.values, r.values)
		for i, order := range s.sort.Order {
			r.by[i] = s.values[order.Column]
		}
		s.rows = append(s.rows, r)
		s.c.heldBytes += r.size()
		if s.sort.Keep > 0 && int64(len(s.rows))/2 >= s.sort.Keep {
			if err := s.order(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *sorter) compare(a, b []types.Value) int {
	for i, order := range s.sort.Order {
		n := function.Compare(s.out.columns[order.Column].Type, a[i], b[i]) // NULL first
		reverse := order.Descending
		if a[i].Null || b[i].Null {
			reverse = !order.NullsFirst
		}
		if reverse {
			n = -n
		}
		if n != 0 {
			return n
		}
	}
	return 0
}

// order sorts the rows, and discards those that the query does not need.
func (s *sorter) order() (err error) {
	comparisons := 0
	slices.SortStableFunc(s.rows, func(a, b sortedRow) int {
		comparisons++
		if comparisons%yieldComparisons == 0 && err == nil {
			err = s.c.yield()
		}
		if err != nil {
			return 0 // equal rows are sorted quickly
		}
		return s.compare(a.by, b.by)
	})
	if keep := s.sort.Keep; keep > 0 && int64(len(s.rows)) > keep {
		s.discard(s.rows[keep:])
		s.rows, s.bar = s.rows[:keep], s.rows[keep-1].by
	}
	return err
}

func (s *sorter) discard(rows []sortedRow) {
	for i := range rows {
		s.c.heldBytes -= rows[i].size()
	}
	clear(rows)
}

// drain passes on one batch of the sorted rows, and reports whether there are more.
func (s *sorter) drain() (more bool, err error) {
	if !s.sorted {
		if err := s.order(); err != nil {
			return false, err
		}
		s.sorted = true
	}
	s.out.clear()
	n, size := 0, 0
	for ; n < min(len(s.rows), s.c.config.BatchRows) && size < batchBytes; n++ {
		r := &s.rows[n]
		s.out.add(rowPut, r.time, record.Headers{})
		readValues(s.values, r.values)
		for i, v := range s.values {
			s.out.columns[i].Append(v)
		}
		size += len(r.values)
	}
	s.c.records, s.c.canCut = nil, false
	_, err = s.c.run(s.next, s.out)
	s.discard(s.rows[:n])
	s.rows = s.rows[n:]
	return len(s.rows) > 0, err
}
