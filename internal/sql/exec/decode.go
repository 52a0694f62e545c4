package exec

import (
	"bytes"
	"cmp"
	"errors"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errDamagedBatch = errors.New("the records of the batch that ends here are malformed")

// recordDecoder turns a source's records into the rows of a batch.
type recordDecoder struct {
	source    *plan.Source
	partition int
	// key is nil if the source has no key columns, and value if it has no value columns.
	key, value *format.Decoder
	// lenient replaces key and value in an undeclared topic.
	lenient []lenientPart
	// keyColumns and valueColumns have the batch's vector for each declared column, or nil.
	keyColumns, valueColumns []*types.Vector
	// others lists the batch's columns that come from neither the key nor the value. timeColumn is
	// ROWTIME, or nil.
	others     []int
	timeColumn *types.Vector
	timestamp  *timestampColumn
	// placement is nil unless each key has one partition.
	placement *placement
	// watched is the result of placeholderUses.
	watched []plan.Use

	batch *batch
	arena types.Arena
	// kept holds the memory of each row's headers, where some were dropped.
	kept []record.Headers
}

func newRecordDecoder(stage *plan.Stage, partition int, schemas format.Schemas) (d *recordDecoder, err error) {
	s := stage.Source
	d = &recordDecoder{
		source: s, partition: partition, batch: newBatch(stage.Columns),
		keyColumns: make([]*types.Vector, len(s.KeyColumns)), valueColumns: make([]*types.Vector, len(s.ValueColumns)),
	}
	var raw *types.Vector
	for i, read := range s.Read {
		v := d.batch.columns[i]
		switch read.Part {
		case plan.PartKey:
			d.keyColumns[read.Index] = v
		case plan.PartValue:
			d.valueColumns[read.Index] = v
		case plan.PartRaw:
			raw = v
		case plan.PartTime:
			d.timeColumn = v
		default:
			d.others = append(d.others, i)
		}
	}
	if s.Undeclared != nil {
		return d, d.openUndeclared(raw, schemas)
	}
	if d.key, err = newColumnDecoder(s.KeyFormat, s.KeyColumns, d.keyColumns, schemas); err != nil {
		return nil, err
	}
	if d.value, err = newColumnDecoder(s.ValueFormat, s.ValueColumns, d.valueColumns, schemas); err != nil {
		return nil, err
	}
	d.timestamp, err = newTimestampColumn(s.Timestamp, stage.Columns)
	return d, err
}

func newColumnDecoder(spec format.Spec, columns []types.Field, vectors []*types.Vector, schemas format.Schemas) (*format.Decoder, error) {
	if len(columns) == 0 {
		return nil, nil
	}
	return format.NewDecoder(spec, columns, wantedColumns(vectors), schemas)
}

func wantedColumns(vectors []*types.Vector) []bool {
	wanted := make([]bool, len(vectors))
	for i, v := range vectors {
		wanted[i] = v != nil
	}
	return wanted
}

// begin returns the batch with room for the given number of records, and no row selected.
func (d *recordDecoder) begin(n int) *batch {
	b := d.batch
	for _, v := range b.columns {
		v.Reset(v.Type, n)
	}
	b.rows, b.kind, b.time, b.headers = b.rows[:0], resize(b.kind, n), resize(b.time, n), resize(b.headers, n)
	d.arena.Reset()
	return b
}

// decode writes a record into one row of the batch, unless the record must be dropped. bad has an error,
// or the reason NullKey, if the record must be counted.
//
// A table's record with a good key is never dropped: if it is bad, its row is a delete. Compaction removes
// the key's earlier records in its favour, so their row must be gone before compaction too.
func (d *recordDecoder) decode(r *record.Record, row int) (written bool, bad Problem) {
	if r.Timestamp == DamagedTime {
		return false, Problem{Reason: Undecodable, Err: errDamagedBatch}
	}
	b := d.batch
	var keyID, valueID []byte
	b.headers[row] = r.Headers
	if r.Headers.Len() > 0 {
		keyID, valueID = d.readHeaders(r.Headers, row)
	}
	if d.source.Undeclared != nil {
		return d.decodeUndeclared(r, keyID, valueID, row)
	}
	key, start, end, err := d.source.KeyFormat.CutWindow(r.Key)
	nullKey, nullValue := key == nil, r.Value == nil
	if err == nil && d.key != nil {
		nullKey, err = d.key.Decode(key, keyID, d.keyColumns, row, &d.arena)
	}
	if err != nil {
		return false, Problem{Reason: Undecodable, Err: err, InKey: true}
	}
	if nullKey && d.source.Table {
		return false, Problem{Reason: NullKey}
	}
	if d.placement != nil {
		if err := d.placement.check(r.Key, keyID, d.partition); err != nil {
			return false, Problem{Reason: Misplaced, Err: err}
		}
	}
	if d.value != nil {
		if nullValue, err = d.value.Decode(r.Value, valueID, d.valueColumns, row, &d.arena); err != nil {
			bad.Reason, bad.Err = Undecodable, err
		}
	}
	for _, i := range d.others {
		b.columns[i].Set(row, d.part(&d.source.Read[i], r, start, end))
	}
	time := r.Timestamp
	switch t := d.timestamp; {
	case bad.Err != nil:
	case t != nil && (!nullValue || d.source.Read[t.column].Part == plan.PartKey):
		if time, err = t.read(b, row); err != nil {
			bad.Reason, bad.Err = BadTimestamp, err
		}
	case time < 0:
		bad.Reason, bad.Err = BadTimestamp, errNegativeTimestamp
	}
	if bad.Err != nil {
		if !d.source.Table || errors.Is(bad.Err, format.ErrNotYet) {
			return false, bad
		}
		nullValue, time = true, max(r.Timestamp, 0)
		d.clearValue(row)
	}
	b.kind[row], b.time[row] = rowPut, time
	if nullValue {
		b.kind[row] = rowDelete
	}
	if d.timeColumn != nil {
		d.timeColumn.Set(row, types.Value{Int: time})
	}
	if len(d.watched) > 0 && !nullValue {
		bad = Problem{Reason: PartlyRead, Err: d.findPlaceholder(row)}
	}
	if bad.Err == nil && (d.key.Loss() != nil || d.value.Loss() != nil) {
		bad = Problem{Reason: PartlyRead, Err: cmp.Or(d.key.Loss(), d.value.Loss()), InKey: d.key.Loss() != nil}
	}
	return true, bad
}

// clearValue sets a row's value columns to NULL.
func (d *recordDecoder) clearValue(row int) {
	for _, v := range d.valueColumns {
		if v != nil {
			v.Set(row, types.NullValue)
		}
	}
}

// readHeaders returns the headers that name schemas, and removes from the row those that describe
// the record's own payload, since a result has another.
func (d *recordDecoder) readHeaders(headers record.Headers, row int) (keyID, valueID []byte) {
	drop := false
	for name, value := range headers.All() {
		switch string(name) {
		case schema.KeyIDHeader:
			keyID = value
		case schema.ValueIDHeader:
			valueID = value
		}
		drop = drop || describesPayload(name)
	}
	if !drop {
		return keyID, valueID
	}
	for len(d.kept) <= row {
		d.kept = append(d.kept, record.Headers{})
	}
	kept := &d.kept[row]
	kept.Reset()
	for name, value := range headers.All() {
		if !describesPayload(name) {
			kept.Add(string(name), value)
		}
	}
	d.batch.headers[row] = *kept
	return keyID, valueID
}

func describesPayload(header []byte) bool {
	switch string(header) {
	case schema.KeyIDHeader, schema.ValueIDHeader, record.HeaderRedisFields, "content-type":
		return true
	}
	return bytes.HasPrefix(header, []byte("amqp.")) || bytes.HasPrefix(header, []byte("sqs."))
}

// part returns a pseudo-column or a header column of a record whose key has the given window.
func (d *recordDecoder) part(read *plan.Read, r *record.Record, start, end int64) types.Value {
	switch {
	case read.Part == plan.PartPartition:
		return types.Value{Int: int64(d.partition)}
	case read.Part == plan.PartRecordTime:
		return types.Value{Int: r.Timestamp}
	case read.Part == plan.PartOffset:
		return types.Value{Int: int64(r.Offset)}
	case read.Part == plan.PartHeader:
		value, _ := r.Headers.Get(read.Header)
		return types.Value{Bytes: value, Null: value == nil}
	case read.Part == plan.PartHeaders:
		array := d.arena.Begin()
		for name, value := range r.Headers.All() {
			if !utf8.Valid(name) {
				name = bytes.ToValidUTF8(name, []byte("\uFFFD"))
			}
			var at int
			array, at = types.BeginNested(array)
			array = types.AppendValue(array, types.Value{Bytes: name})
			array = types.AppendValue(array, types.Value{Bytes: value, Null: value == nil})
			array = types.EndNested(array, at)
		}
		return types.Value{Bytes: d.arena.Keep(array)}
	case r.Key == nil:
		return types.NullValue
	case read.Part == plan.PartWindowStart:
		return types.Value{Int: start}
	default:
		return types.Value{Int: end}
	}
}
