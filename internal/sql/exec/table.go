package exec

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Claim is a record's own timestamp and its partition. If a table's key has records in several
// partitions, each partition's last record of the key competes, and the one with the highest claim is
// the row. Compaction keeps those records, and the order in which partitions are read does not matter.
type Claim struct {
	Time, Partition int64
}

// Compare orders claims by time, and then by partition.
func (c Claim) Compare(o Claim) int {
	return cmp.Or(cmp.Compare(c.Time, o.Time), cmp.Compare(c.Partition, o.Partition))
}

// The key spaces of latestRows: see docs/format/sql-state.md.
const (
	keysSpace = iota
	tombstonesSpace
	supersededSpace
	pastRecordsSpace // and the next
	_
	recentRecordsSpace // and the next
)

// The values of lastRecord.tombstone that are not numbers in the queue of tombstones.
const (
	notDeleted     = -1
	neverForgotten = -2
)

// lastRecord describes a key's last record in one partition.
type lastRecord struct {
	Claim
	// time is the row's timestamp, which differs from Claim.Time with a TIMESTAMP column.
	time      int64
	tombstone int64
}

// latestRows runs a plan.Latest. It stores the columns of every last record, because a record that has
// lost wins again if the winner's partition continues with an earlier timestamp.
type latestRows struct {
	c    *taskContext
	step *plan.Latest
	// keys holds each key's last records, the winner first, and then the winner's columns. superseded
	// holds the columns of the others, by partition and key.
	keys, superseded *store.Space
	// tombstones is a queue of deleted keys, numbered from first up to end.
	tombstones *store.Space
	first, end uint64
	// changes counts the changes that the task has emitted.
	changes   int64
	watermark int64
	// past and recent are nil without plan.Latest.Corrections. past has each key's winners. recent has all its
	// records as they were read, if keys can move; a version's end is the highest timestamp so far.
	past, recent *timelines

	// records are those of the key that was loaded last.
	records                      []lastRecord
	result                       []types.Value
	columns, stored, key, number []byte // buffers
}

func newLatestRows(c *taskContext, step *plan.Step, position []byte) *latestRows {
	var numbers [3]uint64
	position = readNumbers(numbers[:], position)
	o := &latestRows{
		c: c, step: step.Latest, first: numbers[0], end: numbers[1], changes: int64(numbers[2]),
		keys: c.state.Space(keysSpace), superseded: c.state.Space(supersededSpace), tombstones: c.state.Space(tombstonesSpace),
		result: make([]types.Value, len(step.Columns)),
	}
	if o.step.Corrections {
		o.past, position = newTimelines(c, pastRecordsSpace, position)
		o.recent, _ = newTimelines(c, recentRecordsSpace, position)
	}
	return o
}

// latestOf returns the stage's first step if that is a plan.Latest, or nil.
func latestOf(s *plan.Stage) *plan.Latest {
	if len(s.Steps) == 0 {
		return nil
	}
	return s.Steps[0].Latest
}

func (o *latestRows) appendPosition(dst []byte) []byte {
	return o.recent.appendPosition(o.past.appendPosition(appendNumbers(dst, o.first, o.end, uint64(o.changes))))
}

func (o *latestRows) advance(watermark int64) { o.watermark = watermark }

func (o *latestRows) process(_ int, b *batch) (taken int, err error) {
	return o.c.eachChange(b, func(row int) { o.change(b, row) }), nil
}

// load sets o.records, and returns the winner's columns.
func (o *latestRows) load(key []byte) (columns []byte) {
	stored := storedRow(o.keys, key)
	count, n := binary.Uvarint(stored)
	o.records, stored = o.records[:0], stored[max(n, 0):]
	for range count {
		var v [4]types.Value
		stored = readValues(v[:], stored)
		o.records = append(o.records, lastRecord{Claim{v[0].Int, v[1].Int}, v[2].Int, v[3].Int})
	}
	return stored
}

// save stores o.records and the winner's columns.
func (o *latestRows) save(key, columns []byte) {
	o.stored = binary.AppendUvarint(o.stored[:0], uint64(len(o.records)))
	for _, r := range o.records {
		o.stored = appendInts(o.stored, r.Time, r.Partition, r.time, r.tombstone)
	}
	o.stored = append(o.stored, columns...)
	o.keys.Put(key, o.stored)
}

// compete makes r the last record of its partition, and returns the winner, which it moves to the front.
func (o *latestRows) compete(r lastRecord) (winner lastRecord) {
	o.records = append(slices.DeleteFunc(o.records, func(old lastRecord) bool { return old.Partition == r.Partition }), r)
	for i := range o.records {
		if o.records[i].Compare(o.records[0].Claim) > 0 {
			o.records[0], o.records[i] = o.records[i], o.records[0]
		}
	}
	return o.records[0]
}

// keyIn returns a key of o.superseded, which is valid until the next call.
func (o *latestRows) keyIn(partition int64, key []byte) []byte {
	o.key = append(binary.AppendUvarint(o.key[:0], uint64(partition)), key...)
	return o.key
}

func (o *latestRows) change(b *batch, row int) {
	keys, key := o.step.Keys, b.key[row]
	r := lastRecord{Claim{b.columns[keys].Ints[row], b.columns[keys+1].Ints[row]}, b.time[row], notDeleted}
	o.columns = o.columns[:0]
	if b.kind[row] == rowDelete {
		r.tombstone = o.addTombstone(key, b.time[row])
	} else {
		o.columns = appendValues(o.columns, b.columns[keys+2:], row)
	}
	columns, before := o.load(key), lastRecord{Claim: r.Claim, tombstone: neverForgotten}
	known := len(o.records) > 0
	if known {
		before = o.records[0]
	}
	goesBack := slices.ContainsFunc(o.records, func(old lastRecord) bool { return old.Partition == r.Partition && old.Time > r.Time })
	winner := o.compete(r)
	previousTime, time := b.time[row], winner.time
	if o.past != nil {
		var current []byte
		columns = bytes.Clone(columns)
		if known {
			current = before.appendTimelineRow(nil, columns)
		}
		time = o.correct(b, row, r, current, goesBack)
		previousTime = time
	}
	wins, moves := winner.Partition == r.Partition, winner.Partition != before.Partition
	if (wins || moves) && o.step.Previous && before.tombstone == notDeleted {
		o.setStored(key, before, columns)
		o.c.emit(rowPrevious, previousTime, b.headers[row], o.result)
	}
	switch {
	case wins:
		if moves {
			o.superseded.Put(o.keyIn(before.Partition, key), columns)
		}
		columns = o.columns
		o.setResult(b, row, false)
		o.emitChange(winner, time, b.headers[row])
	case moves: // the winner's partition has gone back in time, so another partition's record wins again
		columns = storedRow(o.superseded, o.keyIn(winner.Partition, key))
		// A delete keeps the position of the record that caused it: see plan.Latest.
		o.setResult(b, row, false)
		if winner.tombstone == notDeleted {
			o.setStored(key, winner, columns)
		}
		o.emitChange(winner, time, b.headers[row])
	}
	o.save(key, columns)
	if moves {
		o.superseded.Delete(o.keyIn(winner.Partition, key))
	}
	if !wins {
		o.superseded.Put(o.keyIn(r.Partition, key), o.columns)
		o.supersede(b, row)
	}
}

// emitChange emits o.result as the key's new row, or as its deletion.
func (o *latestRows) emitChange(winner lastRecord, time int64, headers record.Headers) {
	order, kind := o.result[o.step.Keys:], rowPut
	o.changes++
	if o.step.Superseded {
		order[0].Int, order[1].Int = winner.Time, winner.Partition
	} else {
		order[0].Int = o.changes
	}
	if winner.tombstone != notDeleted {
		kind = rowDelete
	}
	o.c.emit(kind, time, headers, o.result)
}

// setStored sets o.result to a stored record, and leaves alone a column that the step adds.
func (o *latestRows) setStored(key []byte, r lastRecord, columns []byte) {
	keys := o.step.Keys
	readValues(o.result[:keys], key)
	o.result[keys], o.result[keys+1] = types.Value{Int: r.Time}, types.Value{Int: r.Partition}
	readValues(o.result[keys+2:len(o.c.stage.Columns)], columns)
}

// supersede handles a record whose key has a later row in another partition.
func (o *latestRows) supersede(b *batch, row int) {
	if o.step.Superseded {
		o.setResult(b, row, true)
		o.c.emit(b.kind[row], b.time[row], b.headers[row], o.result)
	} else if o.past == nil {
		o.c.count(Late)
	}
}

func (o *latestRows) setResult(b *batch, row int, superseded bool) {
	for i, column := range b.columns {
		o.result[i] = column.At(row)
	}
	if o.step.Superseded {
		last := &o.result[len(o.result)-1]
		*last = types.Value{}
		if superseded {
			last.Int = 1
		}
	}
}

// keysCanMove reports whether a key can have records in several partitions. A tombstone is then needed
// permanently, because another partition can always bring a record that is older.
func (o *latestRows) keysCanMove() bool { return !o.step.Derived && len(o.c.config.Senders) > 1 }

// addTombstone appends a deleted key to the queue, and returns its number, or else neverForgotten.
func (o *latestRows) addTombstone(key []byte, time int64) int64 {
	if o.keysCanMove() {
		return neverForgotten
	}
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
		work++
		if work > silentWork {
			return true, nil
		}
		o.number = binary.AppendUvarint(o.number[:0], o.first)
		var head [2]types.Value
		o.stored = append(o.stored[:0], storedRow(o.tombstones, o.number)...)
		key := readValues(head[:], o.stored)
		if processedAt, time := head[0].Int, head[1].Int; o.c.now-processedAt < tombstoneAge.Milliseconds() || o.watermark < time {
			break
		}
		o.load(key)
		if !o.keysCanMove() && len(o.records) == 1 && o.records[0].tombstone == int64(o.first) {
			o.keys.Delete(key)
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

// TableDecoder finds the keys of a table's records for pull queries. It finds the same records bad as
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
	if err == nil {
		decoder.placement, err = newPlacement(source.Placement, schemas)
	}
	return &TableDecoder{decoder: decoder}, err
}

// Decode returns a record's key, which is valid until the next call, and whether the record is a
// tombstone. The key is the key columns as function.Canonical encodes them, then the window's start
// and end, if any, as store.AppendTime does.
//
// The key is nil if the table skips the record, and bad then has the reason. A bad record with a good
// key is a tombstone. If bad.Err wraps format.ErrNotYet, the record must be offered again.
func (t *TableDecoder) Decode(r *record.Record, partition int) (key []byte, tombstone bool, bad Problem) {
	d := t.decoder
	d.partition = partition
	b := d.begin(1)
	written, bad := d.decode(r, 0)
	if !written {
		return nil, false, bad
	}
	if bad.Reason == PartlyRead { // each query that reads the row reports that
		bad = Problem{}
	}
	t.key = appendKey(t.key[:0], d.keyColumns, 0)
	if spec := &d.source.KeyFormat; spec.Window != "" {
		_, start, end, _ := spec.CutWindow(r.Key) // decode has checked the window
		t.key = store.AppendTime(store.AppendTime(t.key, start), end)
	}
	return t.key, b.kind[0] == rowDelete, bad
}
