package exec

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// rowKind says what a row means. The numbers are stored in inboxes.
type rowKind uint8

const (
	// rowPut is a row of a stream, or the new row of a table's key.
	rowPut rowKind = iota
	// rowDelete is a table's tombstone, or a stream's record whose value is null.
	rowDelete
	// rowPrevious is the row that a table's key had until now. The next selected row of the same
	// batch is the put or the delete that replaces it, and the two are a pair.
	rowPrevious
	// rowRetraction is a previous row alone: an exchange has sent the rest of its pair to another
	// key (see plan.Exchange.Regroup). Only an operator's input has this kind.
	rowRetraction
)

// batch is a number of rows, as a vector for each column. Every vector and every slice but rows
// is indexed by row number.
//
// A batch and the bytes of its values are valid only during the call that receives it. The
// receiver may overwrite the elements of rows, kind and time, and must not change a vector.
type batch struct {
	columns []*types.Vector
	// rows is the selection: the numbers of the rows that exist, ascending. It never separates a
	// pair.
	rows []int
	kind []rowKind
	// time is the row's timestamp in ms, and is never negative.
	time []int64
	// headers are those of the record that caused the row.
	headers []record.Headers

	// The next three are set only in an operator's input.

	// key is the exchange's key columns, encoded by function.Canonical: equal keys have equal bytes.
	key [][]byte
	// senderTime is the stream time of the row's sender, the row itself included.
	senderTime []int64
	// watermark is the task's watermark once the row has arrived. It never decreases. It is what
	// decides whether the row is late, because operator.advance is called only between batches.
	watermark []int64

	// origin, unless it is nil, is the number of the row from which a table function made the row.
	origin []int
}

// newBatch returns a batch without rows.
func newBatch(columns []types.Field) *batch {
	b := &batch{columns: make([]*types.Vector, len(columns))}
	for i, column := range columns {
		b.columns[i] = &types.Vector{}
		b.columns[i].Reset(column.Type, 0)
	}
	return b
}

// clear removes all rows and keeps their memory.
func (b *batch) clear() {
	for _, v := range b.columns {
		v.Reset(v.Type, 0)
	}
	b.rows, b.kind, b.time, b.headers = b.rows[:0], b.kind[:0], b.time[:0], b.headers[:0]
	b.key, b.senderTime, b.watermark, b.origin = b.key[:0], b.senderTime[:0], b.watermark[:0], b.origin[:0]
}

// add appends and selects a row, whose values the caller appends to the vectors.
func (b *batch) add(kind rowKind, time int64, headers record.Headers) {
	b.rows = append(b.rows, len(b.kind))
	b.kind, b.time, b.headers = append(b.kind, kind), append(b.time, time), append(b.headers, headers)
}

// originOf returns the number that a row had before any table function multiplied it.
func (b *batch) originOf(row int) int {
	if len(b.origin) == 0 {
		return row
	}
	return b.origin[row]
}

// appendValues appends the encoded values of one row (see types.AppendValue).
func appendValues(dst []byte, columns []*types.Vector, row int) []byte {
	for _, v := range columns {
		dst = v.AppendEncoded(dst, row)
	}
	return dst
}

// readValues fills dst with the values that appendValues wrote, and returns the bytes after them.
// The values alias src.
func readValues(dst []types.Value, src []byte) (rest []byte) {
	for i := range dst {
		dst[i], src = types.ReadValue(src)
	}
	return src
}

// resize returns s with n elements, whose values are undefined.
func resize[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }
