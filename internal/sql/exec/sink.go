package exec

import (
	"bytes"
	"errors"
	"unsafe"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// sinkWriter ends the last stage of a persistent query: it encodes rows as records.
type sinkWriter struct {
	c          *taskContext
	sink       *plan.Sink
	key, value *format.Encoder
	timestamp  *timestampColumn
	// firstValue is the position of the first value column.
	firstValue int
	// keyBuffer and valueBuffer are never nil, so that empty and null differ.
	keyBuffer, valueBuffer []byte
	record                 record.Record
	// changes is nil unless a table's changes are merged.
	changes *changeBuffer
	// withhold takes the records that have a key while a rebuild is catching up, and is otherwise nil.
	withhold func(Target, *record.Record) error
}

func newSinkWriter(c *taskContext) (w *sinkWriter, err error) {
	s := c.plan.Sink
	w = &sinkWriter{c: c, sink: s, firstValue: len(s.KeyColumns), keyBuffer: []byte{}, valueBuffer: []byte{}}
	if s.KeyFormat.Window != "" {
		w.firstValue += 2
	}
	if mergesChanges(c.plan) {
		w.changes = &changeBuffer{latest: map[uint32]int{}}
	}
	if w.key, err = newKeyEncoder(c); err != nil {
		return nil, err
	}
	if len(s.ValueColumns) > 0 {
		if w.value, err = format.NewEncoder(s.ValueFormat, s.ValueColumns, c.config.ValueSchemaID, c.config.Schemas); err != nil {
			return nil, err
		}
	}
	w.timestamp, err = newTimestampColumn(s.Timestamp, c.stage.Output())
	return w, err
}

// mergesChanges reports whether a query has a sink that merges the changes of a key within a commit.
func mergesChanges(p *plan.Plan) bool {
	return p.Sink != nil && p.Sink.Table && !p.Settings.EveryChange
}

// newKeyEncoder returns the encoder of the sink's keys, or nil if it has no key columns.
func newKeyEncoder(c *taskContext) (*format.Encoder, error) {
	s := c.plan.Sink
	if len(s.KeyColumns) == 0 {
		return nil, nil
	}
	return format.NewEncoder(s.KeyFormat, s.KeyColumns, c.config.KeySchemaID, c.config.Schemas)
}

func (w *sinkWriter) consume(b *batch) error {
	c, r := w.c, &w.record
	for _, row := range b.rows {
		if b.kind[row] == rowPrevious {
			continue
		}
		if err := c.begin(b, row); err != nil {
			return err
		}
		c.noteResult(b.time[row])
		bad := w.encode(b, row)
		to, hash := w.place(r.Key)
		if bad.Err == nil {
			bad.Err = c.env.Check(to, r)
			if bad.Err != nil {
				bad.Err = w.dropHeaders(to, bad.Err)
				if errors.Is(bad.Err, ErrNotYet) {
					return ErrReopen
				}
			}
		}
		if bad.Err == nil {
			bad.Err = c.charge(r.MaxSize())
		}
		var err error
		if bad.Err == nil {
			err = w.write(to, hash)
		} else {
			err = c.reject(b, row, bad, r)
			if err == nil && w.sink.Table && r.Key != nil {
				err = w.writeTombstone(to, hash, b.time[row])
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// place returns the partition of a key, which may be null, and a hash of the key with its window.
func (w *sinkWriter) place(key []byte) (to Target, hash uint32) {
	if key == nil {
		return Target{Kind: ToSink, Index: w.c.config.HomePartition}, 0
	}
	// All windows of a key share a partition, so that a session's deletion precedes its successor.
	key, start, end, _ := w.sink.KeyFormat.CutWindow(key)
	hash = murmur.Sum(key)
	return Target{Kind: ToSink, Index: int(hash % uint32(w.c.config.SinkPartitions))}, hash + uint32(start*31+end)
}

// dropHeaders removes the headers of a table's record that the sink has refused, if that saves the row. It
// returns the error that remains.
func (w *sinkWriter) dropHeaders(to Target, refusal error) error {
	headers := w.record.Headers
	if !w.sink.Table || headers.Len() == 0 || errors.Is(refusal, ErrNotYet) {
		return refusal
	}
	w.record.Headers = record.Headers{}
	err := w.c.env.Check(to, &w.record)
	if err != nil {
		w.record.Headers = headers
	}
	return err
}

// write writes w.record, or holds it back for a rebuild or for merging.
func (w *sinkWriter) write(to Target, hash uint32) error {
	if w.withhold != nil && w.record.Key != nil {
		return w.withhold(to, &w.record)
	}
	if w.changes == nil {
		w.c.counters[RecordsOut]++
		return w.c.env.Emit(to, &w.record)
	}
	if w.changes.add(w.c, to, hash, &w.record) >= mergeBytes {
		return w.flush()
	}
	return nil
}

// writeTombstone deletes the key of w.record, which cannot be written, so that the key's previous row does
// not look current. The sink may have refused the headers or the timestamp. If it refuses even a current
// tombstone without headers, it refuses the key itself, which then has no row.
func (w *sinkWriter) writeTombstone(to Target, hash uint32, time int64) error {
	for _, time := range [...]int64{time, w.c.now} {
		w.record = record.Record{Timestamp: time, Key: w.record.Key}
		if err := w.c.env.Check(to, &w.record); err == nil {
			return w.write(to, hash)
		} else if errors.Is(err, ErrNotYet) {
			return ErrReopen
		}
	}
	return nil
}

// encode sets w.record. The row is bad if the result has an error.
func (w *sinkWriter) encode(b *batch, row int) Problem {
	r, keys := &w.record, len(w.sink.KeyColumns)
	r.Timestamp, r.Key, r.Value, r.Headers = b.time[row], nil, nil, b.headers[row]
	if w.key != nil && (w.sink.Table || w.sink.Repartitioned || anySet(b.columns[:keys], row)) {
		key, null, err := w.key.Append(w.keyBuffer[:0], b.columns[:keys], row)
		if err != nil {
			return Problem{Reason: Unwritable, Err: err, InKey: true}
		}
		if w.sink.KeyFormat.Window != "" && !null {
			key = w.sink.KeyFormat.AppendWindow(key, b.columns[keys].At(row).Int, b.columns[keys+1].At(row).Int)
		}
		if !null {
			w.keyBuffer, r.Key = key, key
		}
	}
	if b.kind[row] == rowDelete {
		return Problem{Reason: Unwritable}
	}
	if w.value != nil {
		value, null, err := w.value.Append(w.valueBuffer[:0], b.columns[w.firstValue:w.firstValue+len(w.sink.ValueColumns)], row)
		if err != nil {
			return Problem{Reason: Unwritable, Err: err}
		}
		if !null {
			w.valueBuffer, r.Value = value, value
		}
	}
	if w.timestamp != nil {
		var err error
		if r.Timestamp, err = w.timestamp.read(b, row); err != nil {
			return Problem{Reason: BadTimestamp, Err: err}
		}
	}
	return Problem{Reason: Unwritable}
}

// anySet reports whether a row has a value other than NULL in any of the columns.
func anySet(columns []*types.Vector, row int) bool {
	for _, column := range columns {
		if !column.Null[row] {
			return true
		}
	}
	return false
}

// flush writes the changes that were held back for merging.
func (w *sinkWriter) flush() error {
	if w.changes == nil {
		return nil
	}
	for i := range w.changes.records {
		if change := &w.changes.records[i]; !change.replaced {
			w.c.counters[RecordsOut]++
			if err := w.c.env.Emit(change.to, &change.Record); err != nil {
				return err
			}
		}
	}
	w.changes.records, w.changes.bytes = w.changes.records[:0], 0
	w.changes.arena.Reset()
	clear(w.changes.latest)
	return nil
}

func (w *sinkWriter) bufferBytes(free bool) int {
	if free {
		w.record = record.Record{}
		w.key.Forget()
		w.value.Forget()
	}
	n := release(free, &w.keyBuffer, &w.valueBuffer)
	if b := w.changes; b != nil {
		if free && (len(b.records) == 0 || fault.On(fault.FreeUncommittedRows)) {
			*b = changeBuffer{latest: map[uint32]int{}}
		}
		n += b.largest + cap(b.records)*int(unsafe.Sizeof(change{}))
	}
	return n
}

// changeBuffer holds a table's records until the commit, and keeps the last one of each key.
type changeBuffer struct {
	records []change
	// latest finds the last record whose key has a hash. If two keys collide, fewer are merged.
	latest map[uint32]int
	arena  types.Arena
	// bytes is the size of the records, and largest the most that it has been.
	bytes, largest int
}

type change struct {
	record.Record
	to       Target
	replaced bool
}

// add copies a record, and returns the size of the buffer. It keeps the key's previous record if a join
// can find that at a time from orderWatch.lookedUpFrom on.
func (b *changeBuffer) add(c *taskContext, to Target, hash uint32, r *record.Record) int {
	if i, ok := b.latest[hash]; ok && r.Key != nil && b.records[i].Key != nil && bytes.Equal(b.records[i].Key, r.Key) {
		previous := &b.records[i]
		previous.replaced = r.Timestamp <= max(previous.Timestamp, c.order.lookedUpFrom)
		if previous.replaced {
			c.noteMerged(previous.Timestamp, r.Timestamp)
		}
	}
	b.latest[hash] = len(b.records)
	own := record.Record{Timestamp: r.Timestamp, Key: b.copy(r.Key), Value: b.copy(r.Value)}
	if r.Headers.Len() > 0 {
		own.Headers = (&record.Record{Headers: r.Headers}).Clone().Headers
	}
	b.records = append(b.records, change{Record: own, to: to})
	b.bytes += r.MaxSize()
	b.largest = max(b.largest, b.bytes)
	return b.bytes
}

// copy keeps the difference between null and empty.
func (b *changeBuffer) copy(data []byte) []byte {
	if len(data) == 0 {
		return data[:0:0]
	}
	return b.arena.Copy(data)
}
