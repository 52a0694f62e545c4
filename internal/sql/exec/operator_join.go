package exec

import (
	"encoding/binary"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The sides of a join. A side's rows are in the key space, or the buckets, with the side's number.
const (
	leftSide = iota
	rightSide
)

// The other key spaces of joins: see docs/format/sql-state.md.
const (
	unfinishedSpace    = 2
	unmatchedSpace     = 3
	pastRowsSpace      = 2 // and the next three
	pastReferrersSpace = 3 // and the next three
	joinDeletionsSpace = 7
)

// newJoinOperator returns the operator of c.stage.Join.
func newJoinOperator(c *taskContext, position []byte) (operator, error) {
	j := newJoiner(c)
	switch j.Kind {
	case plan.StreamStream:
		return newStreamJoin(j, position)
	case plan.StreamTable:
		return newLookupJoin(j, position), nil
	case plan.TableTable:
		return newTableJoin(j, position), nil
	case plan.ForeignKey:
		return newForeignKeyJoin(j, position), nil
	case plan.Symmetric:
		return newSymmetricJoin(j, position), nil
	}
	return nil, plan.ErrUnknownStep
}

// joiner is what all joins share: the result that is being put together.
type joiner struct {
	*plan.Join
	c *taskContext
	// result is the row to emit. key and sides are its parts.
	result, key []types.Value
	sides       [2][]types.Value
	// outer says for each side whether its rows are kept when they match nothing.
	outer [2]bool
	// work counts the stored rows that the current call of process or resume has visited.
	work int

	// stored and headers are buffers.
	stored  []byte
	headers record.Headers
}

func newJoiner(c *taskContext) *joiner {
	j := &joiner{Join: c.stage.Join, c: c, result: make([]types.Value, len(c.stage.Columns))}
	split := len(c.inputColumns(leftSide))
	j.key, j.sides = j.result[:j.Keys], [2][]types.Value{j.result[j.Keys:split], j.result[split:]}
	j.outer = [2]bool{j.LeftOuter, j.RightOuter}
	return j
}

// setRow copies an input row's key and other columns into the result.
func (j *joiner) setRow(side int, b *batch, row int) {
	for i := range j.key {
		j.key[i] = b.columns[i].At(row)
	}
	for i, column := range b.columns[j.Keys:] {
		j.sides[side][i] = column.At(row)
	}
}

// pad sets one side of the result to NULL.
func (j *joiner) pad(side int) {
	for i := range j.sides[side] {
		j.sides[side][i] = types.NullValue
	}
}

// hasNullKey reports whether the result's key is one that matches nothing.
func (j *joiner) hasNullKey() bool {
	for i := range j.key {
		if j.key[i].Null {
			return true
		}
	}
	return false
}

// encodeRow returns a table's row as it is stored: its timestamp, then the given columns. The bytes
// are valid until the next use of j.stored.
func (j *joiner) encodeRow(b *batch, row int, columns []*types.Vector) []byte {
	j.stored = appendValues(binary.AppendUvarint(j.stored[:0], uint64(b.time[row])), columns, row)
	return j.stored
}

// decodeRow fills dst from the result of encodeRow, and returns the row's timestamp. No bytes are a
// row of NULLs with the timestamp 0.
func decodeRow(dst []types.Value, stored []byte) (time int64) {
	t, n := binary.Uvarint(stored)
	readValues(dst, stored[max(n, 0):])
	return int64(t)
}

// exhausted reports whether the current call has done enough. It is false before any work is done.
func (j *joiner) exhausted() bool { return j.work > 0 && j.c.full() || j.work >= silentWork }

// savedRow is an input row whose results are emitted in a later call, perhaps by another owner.
type savedRow struct {
	side    int
	time    int64
	key     []byte
	headers record.Headers
	// values are the encoded columns after the key.
	values []byte
}

func (r *savedRow) append(dst []byte) []byte {
	dst = codec.AppendUvarint(append(dst, byte(r.side)), uint64(r.time))
	dst = codec.AppendUvarint(codec.AppendBytes(dst, r.key), uint(r.headers.Len()))
	for name, value := range r.headers.All() {
		dst = codec.AppendBytes(codec.AppendBool(codec.AppendBytes(dst, name), value != nil), value)
	}
	return append(dst, r.values...)
}

// restoreRow decodes a savedRow, and copies its columns into the result. The row aliases stored, and
// its headers are valid until the next call.
func (j *joiner) restoreRow(stored []byte) savedRow {
	row := readSavedRow(stored, &j.headers)
	readValues(j.key, row.key)
	readValues(j.sides[row.side], row.values)
	return row
}

// readSavedRow decodes a savedRow, which aliases stored and the buffer for its headers.
func readSavedRow(stored []byte, headers *record.Headers) savedRow {
	r := codec.NewReader(stored)
	row := savedRow{side: int(r.Byte() & 1), time: int64(r.Uvarint(math.MaxInt64)), key: r.Bytes(len(stored))}
	headers.Reset()
	for range r.Count(len(stored), 3) {
		name, hasValue, value := r.Bytes(len(stored)), r.Bool(), r.Bytes(len(stored))
		if !hasValue {
			value = nil
		} else if value == nil {
			value = []byte{}
		}
		headers.Add(string(name), value)
	}
	row.headers, row.values = *headers, stored[len(stored)-r.Len():]
	return row
}

// immediate completes an operator that emits all results of a row at once, and ignores the watermark.
type immediate struct{}

func (immediate) advance(int64) {}

func (immediate) resume() (more bool, err error) { return false, nil }

// eachChange calls handle for the leading rows of b, until the commit is full, and returns how many
// rows that were. It skips previous rows, and never stops inside a pair.
func (c *taskContext) eachChange(b *batch, handle func(row int)) (taken int) {
	for _, row := range b.rows {
		taken++
		if b.kind[row] == rowPrevious {
			continue
		}
		handle(row)
		if c.full() {
			break
		}
	}
	return taken
}
