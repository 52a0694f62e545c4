package exec

import (
	"encoding/binary"
	"sort"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// ranking keeps the first rows of each key: see plan.Rank. With an order, each rank of a key is an
// entry that holds the row's other columns. Without one, a key's entry holds its number of rows.
type ranking struct {
	c    *taskContext
	step *plan.Rank
	rows *store.Space
	// times holds the latest timestamp that has changed a key's ranks, while a join looks up their past.
	times *store.Space
	// joined means that the query is persistent, and that this join is one of its own.
	joined bool

	result          []types.Value // the input's columns, then the rank
	others          []types.Value // the part of result that is stored
	key, row, moved []byte
}

func newRanking(c *taskContext, step *plan.Step) *ranking {
	o := &ranking{c: c, step: step.Rank, rows: c.state.Space(0), times: c.state.Space(1), result: make([]types.Value, len(step.Columns))}
	o.joined = c.plan.Sink != nil && lacksCorrections(c.plan, c.config.ID.Stage)
	o.others = o.result[o.step.Keys : len(o.result)-1]
	return o
}

func (o *ranking) process(_ int, b *batch) (taken int, err error) {
	for ; taken < len(b.rows) && (taken == 0 || !o.c.full() || b.kind[b.rows[taken-1]] == rowPrevious); taken++ {
		switch row := b.rows[taken]; {
		case b.kind[row] == rowDelete:
			o.c.count(NullValue)
		case b.kind[row] != rowPut || o.step.Limit < 1:
		case len(o.step.Order) == 0:
			o.number(b, row)
		default:
			o.insert(b, row)
		}
	}
	return taken, nil
}

// number emits a row unless its key has had enough rows.
func (o *ranking) number(b *batch, row int) {
	stored, _ := o.rows.Get(b.key[row])
	if rank, _ := binary.Uvarint(stored); rank < uint64(o.step.Limit) {
		o.row = binary.AppendUvarint(o.row[:0], rank+1)
		o.rows.Put(b.key[row], o.row)
		for i, v := range b.columns {
			o.result[i] = v.At(row)
		}
		o.emit(rowPut, b, row, int(rank)+1)
	}
}

// insert gives a row its rank, and moves the rows after it down by one.
func (o *ranking) insert(b *batch, row int) {
	limit := o.step.Limit
	ranked := o.precedes(b, row, limit)
	o.checkOrder(b.key[row], b.time[row], ranked)
	if !ranked {
		return
	}
	rank := 1 + sort.Search(limit-1, func(i int) bool { return o.precedes(b, row, i+1) })
	readValues(o.result[:o.step.Keys], b.key[row])
	o.row = appendValues(o.row[:0], b.columns[o.step.Keys:], row)
	for found := true; found && rank <= limit; rank++ {
		var stored []byte
		key := o.keyOf(b, row, rank)
		stored, found = o.rows.Get(key)
		if found && o.step.Previous {
			readValues(o.others, stored)
			o.emit(rowPrevious, b, row, rank)
		}
		o.moved = append(o.moved[:0], stored...)
		o.rows.Put(key, o.row)
		readValues(o.others, o.row)
		o.emit(rowPut, b, row, rank)
		o.row, o.moved = o.moved, o.row
	}
}

// checkOrder reports a row that comes after a later change of its key's ranks. Even if it gets no rank now, it may
// have deserved one until that change.
func (o *ranking) checkOrder(key []byte, time int64, ranked bool) {
	if !o.joined && !o.c.order.active() {
		return
	}
	switch latest, _ := cutTime(storedRow(o.times, key)); {
	case time < latest && o.joined:
		o.c.incidents[MissedPast]++
	case time < latest:
		o.c.checkOrder(time, latest)
	case ranked:
		o.row = binary.AppendUvarint(o.row[:0], uint64(time))
		o.times.Put(key, o.row)
	}
}

func (o *ranking) keyOf(b *batch, row, rank int) []byte {
	o.key = binary.AppendUvarint(append(o.key[:0], b.key[row]...), uint64(rank))
	return o.key
}

// precedes reports whether a row comes before the one that holds a rank, or the rank is free.
func (o *ranking) precedes(b *batch, row, rank int) bool {
	stored, found := o.rows.Get(o.keyOf(b, row, rank))
	if !found {
		return true
	}
	for _, by := range o.step.Order {
		if by.Column < o.step.Keys {
			continue // equal in all rows of the key
		}
		column := b.columns[by.Column]
		x, y := column.At(row), types.Value{Bytes: stored}.Element(by.Column-o.step.Keys)
		if x.Null != y.Null {
			return x.Null == by.NullsFirst
		}
		if order := function.Compare(column.Type, x, y); order != 0 {
			return order < 0 != by.Descending
		}
	}
	return false
}

func (o *ranking) emit(kind rowKind, b *batch, row, rank int) {
	o.result[len(o.result)-1] = types.Value{Int: int64(rank)}
	o.c.emit(kind, b.time[row], b.headers[row], o.result)
}

func (*ranking) advance(int64) {}

func (*ranking) resume() (more bool, err error) { return false, nil }

func (*ranking) appendPosition(dst []byte) []byte { return dst }

func (o *ranking) bufferBytes(free bool) int {
	if free {
		clear(o.result)
	}
	return release(free, &o.key, &o.row, &o.moved)
}
