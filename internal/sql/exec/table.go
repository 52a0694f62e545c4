package exec

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Claim decides which partition has a table's row, if the key has records in several. Time is the
// highest record timestamp that the key has had in the partition. The row is the last record in the
// partition with the highest claim, so it does not depend on the order in which partitions are read.
type Claim struct {
	Time, Partition int64
}

// Compare orders claims by time, and then by partition.
func (c Claim) Compare(o Claim) int {
	return cmp.Or(cmp.Compare(c.Time, o.Time), cmp.Compare(c.Partition, o.Partition))
}

// Update returns the key's claim after a record, and whether that record is now the key's row.
func (c Claim) Update(r Claim) (_ Claim, replaces bool) {
	if r.Compare(c) > 0 {
		return r, true
	}
	return c, r.Partition == c.Partition
}

// The key spaces of latestRows: see docs/format/sql-state.md.
const (
	claimsSpace = iota
	tombstonesSpace
)

// notDeleted is the tombstone number of a key that has a row.
const notDeleted = -1

// latestRows runs a plan.Latest.
type latestRows struct {
	c    *taskContext
	step *plan.Latest
	// claims holds each key's claim, the number of its tombstone, and its row if previous rows are needed.
	claims *store.Space
	// tombstones is a queue of deleted keys, numbered from first up to end.
	tombstones *store.Space
	first, end uint64
	watermark  int64

	result         []types.Value
	stored, number []byte // buffers
}

func newLatestRows(c *taskContext, step *plan.Step, position []byte) *latestRows {
	first, n := binary.Uvarint(position)
	end, _ := binary.Uvarint(position[max(n, 0):])
	return &latestRows{
		c: c, step: step.Latest, claims: c.state.Space(claimsSpace), tombstones: c.state.Space(tombstonesSpace),
		first: first, end: end, result: make([]types.Value, len(step.Columns)),
	}
}

// latestOf returns the stage's first step if that is a plan.Latest, or nil.
func latestOf(s *plan.Stage) *plan.Latest {
	if len(s.Steps) == 0 {
		return nil
	}
	return s.Steps[0].Latest
}

func (o *latestRows) appendPosition(dst []byte) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(dst, o.first), o.end)
}

func (o *latestRows) advance(watermark int64) { o.watermark = watermark }

func (o *latestRows) process(_ int, b *batch) (taken int, err error) {
	return o.c.eachChange(b, func(row int) { o.change(b, row) }), nil
}

func (o *latestRows) change(b *batch, row int) {
	keys, key := o.step.Keys, b.key[row]
	claim := Claim{Time: b.columns[keys].Ints[row], Partition: b.columns[keys+1].Ints[row]}
	if stored, found := o.claims.Get(key); found {
		var head [3]types.Value
		previous := readValues(head[:], stored)
		var replaces bool
		if claim, replaces = (Claim{Time: head[0].Int, Partition: head[1].Int}).Update(claim); !replaces {
			o.supersede(b, row)
			return
		}
		if o.step.Previous && head[2].Int == notDeleted {
			readValues(o.result[:keys], key)
			copy(o.result[keys:], head[:2])
			readValues(o.result[keys+2:], previous)
			o.c.emit(rowPrevious, b.time[row], b.headers[row], o.result)
		}
	}
	o.setResult(b, row, false)
	o.result[keys].Int = claim.Time
	o.c.emit(b.kind[row], b.time[row], b.headers[row], o.result)

	tombstone := int64(notDeleted)
	if b.kind[row] == rowDelete {
		tombstone = o.addTombstone(key, b.time[row])
	}
	o.stored = appendInts(o.stored[:0], claim.Time, claim.Partition, tombstone)
	if o.step.Previous && tombstone == notDeleted {
		o.stored = appendValues(o.stored, b.columns[keys+2:], row)
	}
	o.claims.Put(key, o.stored)
}

// supersede handles a record whose key has a later row in another partition.
func (o *latestRows) supersede(b *batch, row int) {
	if !o.step.Superseded {
		o.c.count(Late)
		return
	}
	o.setResult(b, row, true)
	o.c.emit(b.kind[row], b.time[row], b.headers[row], o.result)
}

func (o *latestRows) setResult(b *batch, row int, superseded bool) {
	for i, column := range b.columns {
		o.result[i] = column.At(row)
	}
	if o.step.Superseded {
		last := &o.result[len(o.result)-1]
		if *last = (types.Value{}); superseded {
			last.Int = 1
		}
	}
}

// addTombstone appends a deleted key to the queue, and returns its number.
func (o *latestRows) addTombstone(key []byte, time int64) int64 {
	o.number = binary.AppendUvarint(o.number[:0], o.end)
	// A timestamp in the future would keep all later tombstones too.
	o.stored = append(appendInts(o.stored[:0], o.c.now, min(time, o.c.now)), key...)
	o.tombstones.Put(o.number, o.stored)
	o.end++
	return int64(o.end - 1)
}

// resume forgets the keys that were deleted tombstoneAge ago, unless a partition is still further behind.
func (o *latestRows) resume() (more bool, err error) {
	for work := 0; o.first < o.end; o.first++ {
		if work++; work > silentWork {
			return true, nil
		}
		o.number = binary.AppendUvarint(o.number[:0], o.first)
		var head [3]types.Value
		o.stored = append(o.stored[:0], storedRow(o.tombstones, o.number)...)
		key := readValues(head[:2], o.stored)
		if processedAt, time := head[0].Int, head[1].Int; o.c.now-processedAt < tombstoneAge.Milliseconds() || o.watermark < time {
			break
		}
		if readValues(head[:], storedRow(o.claims, key)); head[2].Int == int64(o.first) {
			o.claims.Delete(key)
		}
		o.tombstones.Delete(o.number)
	}
	return false, nil
}

func appendInts(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = types.AppendValue(dst, types.Value{Int: n})
	}
	return dst
}

// TableDecoder finds the keys of a table's records for pull queries. It skips the same records as
// any other query of the table. It is not safe for concurrent use.
type TableDecoder struct {
	decoder *recordDecoder
	key     []byte
}

// NewTableDecoder returns a decoder of a source's records. The error wraps format.ErrNotYet if the
// caller should try again shortly.
func NewTableDecoder(source *plan.Source, schemas format.Schemas) (*TableDecoder, error) {
	all := &plan.Source{Table: true, Layout: source.Layout}
	for i := range source.KeyColumns {
		all.Read = append(all.Read, plan.Read{Part: plan.PartKey, Index: i})
	}
	for i := range source.ValueColumns {
		all.Read = append(all.Read, plan.Read{Part: plan.PartValue, Index: i})
	}
	if t := source.Timestamp; t != nil {
		all.Timestamp = &plan.Timestamp{Column: slices.Index(all.Read, source.Read[t.Column]), Format: t.Format}
	}
	decoder, err := newRecordDecoder(&plan.Stage{Source: all, Columns: slices.Concat(source.KeyColumns, source.ValueColumns)}, 0, schemas)
	return &TableDecoder{decoder: decoder}, err
}

// Decode returns a record's key, which is valid until the next call, and whether the record is a
// tombstone. The key is the key columns as function.Canonical encodes them, then the window's start
// and end, if any, as store.AppendTime does.
//
// The key is nil if the table skips the record, and bad then has the reason. If bad.Err wraps
// format.ErrNotYet, the record must be offered again.
func (t *TableDecoder) Decode(r *record.Record) (key []byte, tombstone bool, bad Problem) {
	d := t.decoder
	b := d.begin(1)
	if bad = d.decode(r, 0); bad.Err != nil || bad.Reason == NullKey {
		return nil, false, bad
	}
	t.key = appendKey(t.key[:0], d.keyColumns, 0)
	if spec := &d.source.KeyFormat; spec.Window != "" {
		_, start, end, _ := spec.CutWindow(r.Key) // decode has checked the window
		t.key = store.AppendTime(store.AppendTime(t.key, start), end)
	}
	return t.key, b.kind[0] == rowDelete, Problem{}
}
