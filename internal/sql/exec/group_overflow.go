package exec

import (
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// overflow is the function.Overflow of one call, for the current group. Each group has a set whose members are
// the values, and whose positions form a binary heap, so a change touches a logarithmic number of keys.
type overflow struct {
	by     *groupBy
	call   int
	values *function.TableValues
	sets   *store.Sets

	owner, rows []byte
}

// attachOverflows gives an overflow, and an equal share of the group's bytes, to each call that collects a table's values.
func (o *groupBy) attachOverflows() {
	var all []*function.TableValues
	for i := range o.calls {
		if values := o.calls[i].Table; values != nil {
			values.Overflow = &overflow{by: o, call: i, values: values, sets: o.c.state.Sets(overflowSpace)}
			all = append(all, values)
		}
	}
	for _, values := range all {
		values.MaxBytes = maxCollectedBytes / len(all)
	}
}

func (f *overflow) setOwner() {
	f.owner = append(binary.AppendUvarint(f.owner[:0], uint64(f.call)), f.by.groupKey...)
}

// Count implements function.Overflow.
func (f *overflow) Count(value []byte, rows int64) {
	f.setOwner()
	stored, found := f.sets.Get(f.owner, value)
	before, _ := binary.Varint(stored)
	rows += before
	if rows > 0 {
		f.rows = binary.AppendVarint(f.rows[:0], rows)
		f.sets.Put(f.owner, value, f.rows)
		if !found {
			f.fix(f.sets.Len(f.owner) - 1)
		}
	} else if position, found := f.sets.Position(f.owner, value); found {
		f.sets.Remove(f.owner, value)
		if position < f.sets.Len(f.owner) { // the last member has moved there
			f.fix(position)
		}
	}
}

// Lowest implements function.Overflow.
func (f *overflow) Lowest() (value []byte, rows int64, found bool) {
	f.setOwner()
	value, stored, found := f.sets.At(f.owner, 0)
	rows, _ = binary.Varint(stored)
	return value, rows, found
}

// fix moves the member at a position up or down until the heap is in order.
func (f *overflow) fix(i int) {
	for ; i > 0 && f.less(i, (i-1)/2); i = (i - 1) / 2 {
		f.sets.Swap(f.owner, i, (i-1)/2)
	}
	for n := f.sets.Len(f.owner); 2*i+1 < n; {
		child := 2*i + 1
		if child+1 < n && f.less(child+1, child) {
			child++
		}
		if !f.less(child, i) {
			return
		}
		f.sets.Swap(f.owner, i, child)
		i = child
	}
}

func (f *overflow) less(i, j int) bool {
	a, _, _ := f.sets.At(f.owner, i)
	b, _, _ := f.sets.At(f.owner, j)
	return f.values.Compare(a, b) < 0
}
