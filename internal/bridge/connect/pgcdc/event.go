package pgcdc

import (
	"context"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/debezium"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

var (
	text           = &data.Schema{Type: data.TypeString}
	optionalText   = &data.Schema{Type: data.TypeString, Optional: true}
	number         = &data.Schema{Type: data.TypeInt64}
	optionalNumber = &data.Schema{Type: data.TypeInt64, Optional: true}

	snapshotSchema = &data.Schema{
		Type: data.TypeString, Optional: true, Name: pgvalue.EnumName, Version: 1, Default: data.String("false"),
		Parameters: []data.Parameter{{Name: "allowed", Value: "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental"}},
	}
	sourceSchema = &data.Schema{Type: data.TypeStruct, Name: "io.debezium.connector.postgresql.Source", Version: 1, Fields: []data.Field{
		field("version", text), field("connector", text), field("name", text), field("ts_ms", number), field("snapshot", snapshotSchema),
		field("db", text), field("sequence", optionalText), field("ts_us", optionalNumber), field("ts_ns", optionalNumber),
		field("schema", text), field("table", text), field("txId", optionalNumber), field("lsn", optionalNumber),
		field("xmin", optionalNumber), field("origin", optionalText), field("origin_lsn", optionalNumber),
	}}
)

func field(name string, schema *data.Schema) data.Field {
	return data.Field{Name: name, Schema: schema}
}

func envelopeSchema(name string, row *data.Schema) *data.Schema {
	return &data.Schema{Type: data.TypeStruct, Name: name, Version: 2, Fields: []data.Field{
		field("before", row), field("after", row), field("source", sourceSchema), field("transaction", blockSchema), field("op", text),
		field("ts_ms", optionalNumber), field("ts_us", optionalNumber), field("ts_ns", optionalNumber),
	}}
}

// origin is where in the database an event comes from.
type origin struct {
	// micros is the time of the commit or the snapshot.
	micros          int64
	lsn, lastCommit LSN
	// backdate is the timestamp of a snapshot's records, and 0 in the stream.
	backdate int64
	// The other values are null where they do not apply.
	snapshot, xid, name, nameLSN data.Value
}

// emitter turns changes into events.
type emitter struct {
	*connector
	task plugin.SourceTask
	origin
	// nanos is the time of processing.
	nanos int64
	// repeating is set for a change that is already done. Its events are only counted.
	repeating bool
	// emitted counts the records, and messages those that came from an outbox.
	emitted, messages int64
	counts            transactionCounts

	arena   data.Arena
	record  plugin.Record
	headers []plugin.Header
}

// change emits the events of an insert, an update or a delete.
func (e *emitter) change(ctx context.Context, t *table, m *pgoutput.Message, db Snapshots) (err error) {
	e.arena.Reset()
	var before, after []data.Value
	if len(m.Old) > 0 {
		if before, err = t.parse(m.Old, nil, !m.OldIsFull, &e.arena); err != nil {
			return err
		}
	}
	if m.Kind != pgoutput.Delete {
		if after, err = t.parse(m.New, m.Old, false, &e.arena); err != nil {
			return err
		}
	}
	switch {
	case m.Kind == pgoutput.Insert:
		return e.event(ctx, t, "c", nil, after)
	case m.Kind == pgoutput.Delete:
		return e.event(ctx, t, "d", before, nil)
	case e.skips("u"):
		return nil
	case t.changesKey(before, after, m.OldIsFull):
		if err := e.fillUnchanged(ctx, t, m, after, db); err != nil {
			return err
		}
		if err := e.event(ctx, t, "d", before, nil, plugin.Header{Name: debezium.NewKeyHeader, Datum: t.keyOf(after, &e.arena)}); err != nil {
			return err
		}
		return e.event(ctx, t, "c", nil, after, plugin.Header{Name: debezium.OldKeyHeader, Datum: t.keyOf(before, &e.arena)})
	case e.skipUnchanged && m.OldIsFull && !slices.ContainsFunc(t.fields, func(i int) bool { return !before[i].Equal(after[i]) }):
		return nil
	}
	return e.event(ctx, t, "u", before, after)
}

// fillUnchanged reads the large values that an update of the key has left unchanged. A placeholder would lose
// them, because consumers delete the row with the old key. They stay placeholders if the row is gone.
func (e *emitter) fillUnchanged(ctx context.Context, t *table, m *pgoutput.Message, after []data.Value, db Snapshots) error {
	if m.OldIsFull || e.repeating {
		return nil
	}
	cells, err := e.readUnchanged(ctx, t, m, db)
	if cells == nil {
		return err
	}
	filled, err := t.parse(cells, m.Old, false, &e.arena)
	copy(after, filled)
	return err
}

// event emits one envelope, and a tombstone after a delete. An event with a header is half of an
// update of the key, so skipping creates or deletes does not apply to it.
func (e *emitter) event(ctx context.Context, t *table, op string, before, after []data.Value, headers ...plugin.Header) error {
	if len(headers) == 0 && e.skips(op) {
		return nil
	}
	key := t.keyOf(after, &e.arena)
	if after == nil {
		key = t.keyOf(before, &e.arena)
	}
	envelope := e.structOf(
		pick(before, t.fields, &e.arena), pick(after, t.fields, &e.arena), e.source(t), e.block(t, op), data.String(op),
		data.Int(e.nanos/1e6), data.Int(e.nanos/1e3), data.Int(e.nanos))
	if err := e.emit(ctx, t.topic, key, data.Datum{Schema: t.envelope, Value: envelope}, headers); err != nil {
		return err
	}
	if t.firstEvent != nil && !e.repeating {
		t.firstEvent()
		t.firstEvent = nil
	}
	if op == "d" && t.keyFreed != nil && !e.repeating {
		t.keyFreed()
	}
	if op != "d" || !e.tombstones {
		return nil
	}
	return e.emit(ctx, t.topic, key, data.Datum{}, headers)
}

func (e *emitter) emit(ctx context.Context, topic string, key, value data.Datum, headers []plugin.Header) error {
	if e.repeating {
		return nil
	}
	e.emitted++
	e.headers = append(e.headers[:0], headers...)
	e.record = plugin.Record{Topic: topic, Timestamp: e.nanos / 1e6, Backdate: e.backdate, Key: key, Value: value, Headers: e.headers}
	err := e.task.Emit(ctx, &e.record)
	if e.record.IsMessage {
		e.messages++
	}
	return err
}

func (e *emitter) structOf(fields ...data.Value) data.Value {
	own := e.arena.Values(len(fields))
	copy(own, fields)
	return data.Struct(own)
}

func (e *emitter) source(t *table) data.Value {
	var room [48]byte
	sequence := append(room[:0], "[null"...)
	if e.lastCommit != 0 {
		sequence = append(strconv.AppendUint(append(room[:0], `["`...), uint64(e.lastCommit), 10), '"')
	}
	sequence = append(strconv.AppendUint(append(sequence, `,"`...), uint64(e.lsn), 10), `"]`...)
	return e.structOf(
		data.String(e.version), data.String("postgresql"), data.String(e.prefix), data.Int(e.micros/1e3), e.snapshot,
		data.String(e.database), data.StringOf(e.arena.Copy(sequence)), data.Int(e.micros), data.Int(e.micros*1e3),
		data.String(t.Schema), data.String(t.Name), e.xid, data.Int(int64(e.lsn)), data.Value{}, e.name, e.nameLSN)
}
