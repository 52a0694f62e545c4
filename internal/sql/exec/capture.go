package exec

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// ErrMissingRow is the error of a captured table's task that lacks the row from which a change keeps a value. The feed has had
// a gap, so the task's owner must get a new snapshot by changing Config.Revision.
var ErrMissingRow = errors.New("a change keeps a value of a row that the table does not have")

// feedReader turns the feed of a captured table into the table's records (ADR 93). A snapshot is a generation of its
// Reconciler, and a truncation an empty one. It never skips a row: one that does not fit ends the task.
type feedReader struct {
	c *taskContext
	// rows has the sink's keys and values, as they were written.
	rows *Reconciler
	// begin is the feed's latest Begin, or empty. complete is the revision of the latest snapshot that has ended, or 0.
	begin    []byte
	complete uint64
	// columns has the key columns and then the value columns, and width is the number of cells in a row. columns is nil
	// unless begin is for the task's revision, and the records are skipped then.
	columns []capturedColumn
	width   int

	sink    *sinkWriter
	encoder *format.Encoder
	decoder *format.Decoder
	record  feed.Record
	values  []types.Value
	oldKey  []byte
}

func newFeedSource(c *taskContext) *source {
	return &source{c: c, cursor: cursor{Input: c.env.Input(0)}, loadEnd: -1, feed: &feedReader{c: c, rows: NewReconciler(c.state, 0)}}
}

// open completes a reader, after restore.
func (f *feedReader) open(sink *sinkWriter) (err error) {
	s, config := sink.sink, f.c.config
	f.sink, f.values = sink, make([]types.Value, len(f.c.stage.Columns))
	// Unlike the sink's, this encoder also exists for a table with nothing but a key.
	if f.encoder, err = format.NewEncoder(s.ValueFormat, s.ValueColumns, config.ValueSchemaID, config.Schemas); err != nil {
		return err
	}
	f.decoder, err = format.NewDecoder(s.ValueFormat, s.ValueColumns, nil, config.Schemas)
	if err != nil || len(f.begin) == 0 {
		return err
	}
	if err := f.record.Decode(f.begin); err != nil {
		return err
	}
	return f.bind()
}

func (f *feedReader) appendPosition(dst []byte) []byte {
	return codec.AppendBytes(codec.AppendUvarint(dst, f.complete), f.begin)
}

func (f *feedReader) restore(r *codec.Reader) {
	f.complete, f.begin = r.Uvarint(math.MaxUint64), bytes.Clone(r.Bytes(r.Len()))
}

// CapturedRevision returns the Config.Revision of the last whole snapshot that the task of a captured table has read, given
// its position, or 0.
func CapturedRevision(position []byte) uint64 {
	_, position = cutRebuild(position)
	r := codec.NewReader(position)
	r.Byte()
	new(mark).read(&r)
	return r.Uvarint(math.MaxUint64)
}

// step continues a sweep, or else handles some records. It reports whether there may be more to do.
func (f *feedReader) step(in *cursor) (more bool, err error) {
	c := f.c
	if f.rows.Sweeping() {
		f.rows.Sweep(func(key, _ []byte) bool {
			err = f.write(key, nil, max(c.mark.progress, 0))
			return err == nil && !c.full()
		})
		return true, err
	}
	before := in.Next()
	err = in.fill()
	for more = in.head() != nil; err == nil && in.head() != nil && !c.full() && !f.rows.Sweeping(); {
		err = f.handle(in.head())
		if err == nil {
			in.at++
			c.count(RecordsIn)
		}
	}
	in.release()
	c.changed = c.changed || in.Next() != before
	return more, err
}

func (f *feedReader) handle(r *record.Record) error {
	if len(r.Value) == 0 { // it has created the feed
		return nil
	}
	if err := f.record.Decode(r.Value); err != nil {
		return err
	}
	switch kind, revision := f.record.Kind, f.c.config.Revision; {
	case (kind == feed.Begin || kind == feed.Failure) && f.record.Revision > revision:
		return ErrNotYet // the task is about to be opened again
	case kind == feed.Failure && f.record.Revision == revision:
		return fmt.Errorf("%s cannot be captured, because %s; then RESUME the query", f.c.stage.Capture.Table, f.record.Reason)
	case kind == feed.Begin:
		f.begin = bytes.Clone(r.Value)
		f.rows.Begin()
		if envfault.On(envfault.EndGenerationEarly) {
			f.rows.End()
		}
		return f.bind()
	case kind == feed.Failure || f.columns == nil:
		return nil
	case kind == feed.Change:
		return f.change(r.Timestamp)
	case kind == feed.Truncate:
		f.rows.Begin()
	}
	f.complete = f.c.config.Revision
	f.c.noteResult(r.Timestamp) // for the tombstones
	f.rows.End()
	return nil
}

// bind sets the columns from a Begin.
func (f *feedReader) bind() error {
	f.columns = nil
	if f.record.Revision != f.c.config.Revision {
		return nil
	}
	source := f.record.Table
	positions, err := plan.BindColumns(f.sink.sink.Layout, source)
	if err != nil {
		return f.misfit(err)
	}
	for n, i := range positions {
		f.columns = append(f.columns, newCapturedColumn(i, &source.Columns[i], f.c.stage.Columns[n].Type, n < f.sink.firstValue))
	}
	f.width = len(source.Columns)
	return nil
}

// misfit returns the error for a source that the table's columns cannot express.
func (f *feedReader) misfit(cause error) error {
	capture := f.c.stage.Capture
	return fmt.Errorf("%s does not fit the table: %w. To read its columns again, run CREATE OR REPLACE TABLE %s %s, with a list of columns to choose "+
		"their types; or change it back, and RESUME the query", capture.Table, cause, syntax.FormatName(f.sink.sink.Relation), capture.Clause())
}

// change applies an insert, an update or a delete.
func (f *feedReader) change(time int64) (err error) {
	w, before, after := f.sink, f.record.Old, f.record.New
	if len(before) != f.width && len(before) > 0 || len(after) != f.width && len(after) > 0 {
		return errors.New("a row of the feed does not have the columns of its snapshot")
	}
	f.c.arena.Reset()
	if len(before) == 0 {
		before = after
	}
	if f.oldKey, err = f.appendKey(f.oldKey[:0], before); err != nil {
		return err
	}
	key := f.oldKey
	if len(f.record.Old) > 0 && len(after) > 0 {
		if w.keyBuffer, err = f.appendKey(w.keyBuffer[:0], after); err != nil {
			return err
		}
		key = w.keyBuffer
	}
	if len(after) > 0 { // while the old key still has its row
		if w.valueBuffer, err = f.appendValue(w.valueBuffer[:0], after); err != nil {
			return err
		}
	}
	if (len(after) == 0 || !bytes.Equal(key, f.oldKey)) && f.rows.Delete(f.oldKey) {
		err = f.write(f.oldKey, nil, time)
	}
	if err == nil && len(after) > 0 && f.rows.Put(key, w.valueBuffer) {
		err = f.write(key, w.valueBuffer, time)
	}
	return err
}

// appendKey encodes a row's key.
func (f *feedReader) appendKey(dst []byte, row []feed.Cell) (_ []byte, err error) {
	values := f.values[:f.sink.firstValue]
	for i := range values {
		if values[i], err = f.columns[i].read(row, &f.c.arena); err != nil {
			return nil, f.misfit(err)
		}
	}
	dst, _, err = f.sink.key.AppendValues(dst, values)
	return dst, err
}

// appendValue encodes a row's other columns. Those that are unchanged come from the row of f.oldKey.
func (f *feedReader) appendValue(dst []byte, row []feed.Cell) (_ []byte, err error) {
	values, columns := f.values[f.sink.firstValue:], f.columns[f.sink.firstValue:]
	var old []types.Value
	for i := range values {
		if !row[columns[i].position].Unchanged {
			if values[i], err = columns[i].read(row, &f.c.arena); err != nil {
				return nil, f.misfit(err)
			}
			continue
		}
		if old == nil {
			stored, found := f.rows.Row(f.oldKey)
			if !found {
				return nil, cmp.Or(f.c.state.Err(), ErrMissingRow)
			}
			if old, _, err = f.decoder.DecodeValues(stored, nil, &f.c.arena); err != nil {
				return nil, fmt.Errorf("reading a stored row: %w", err)
			}
		}
		values[i] = old[i]
		if envfault.On(envfault.LoseLargeValue) {
			values[i] = types.NullValue
		}
	}
	dst, _, err = f.encoder.AppendValues(dst, values)
	return dst, err
}

// write writes a row, or with a nil value a tombstone.
func (f *feedReader) write(key, value []byte, time int64) error {
	c, w, hash := f.c, f.sink, murmur.Sum(key)
	to := Target{Kind: ToSink, Index: int(hash % uint32(c.config.SinkPartitions))}
	w.record = record.Record{Timestamp: time, Key: key, Value: value}
	if key == nil {
		w.record.Key = []byte{} // an empty string in the format KAFKA
	}
	if err := c.env.Check(to, &w.record); errors.Is(err, ErrNotYet) {
		return ErrReopen
	} else if err != nil {
		return fmt.Errorf("a row cannot be written: %w; change the topic's settings, and RESUME the query", err)
	}
	c.noteResult(time)
	c.stepSize.add(w.record.MaxSize())
	return w.write(to, hash)
}
