package pgcdc

import (
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// The schemas of provide.transaction.metadata.
var (
	blockSchema = &data.Schema{Type: data.TypeStruct, Optional: true, Name: "event.block", Version: 1, Fields: []data.Field{
		field("id", text), field("total_order", number), field("data_collection_order", number),
	}}
	collectionSchema = &data.Schema{Type: data.TypeStruct, Optional: true, Name: "event.collection", Version: 1, Fields: []data.Field{
		field("data_collection", text), field("event_count", number),
	}}
	boundaryKeySchema = &data.Schema{
		Type: data.TypeStruct, Name: "io.debezium.connector.common.TransactionMetadataKey", Version: 1, Fields: []data.Field{field("id", text)},
	}
	boundarySchema = &data.Schema{
		Type:    data.TypeStruct,
		Name:    "io.debezium.connector.common.TransactionMetadataValue",
		Version: 1,
		Fields: []data.Field{
			field("status", text), field("id", text), field("event_count", optionalNumber),
			field("data_collections", &data.Schema{Type: data.TypeArray, Optional: true, Element: collectionSchema}), field("ts_ms", number),
		},
	}
)

// transactionCounts counts the events of a transaction.
type transactionCounts struct {
	total  int64
	tables []tableCount
}

type tableCount struct {
	table  Table
	events int64
}

// block counts an event, and returns its field "transaction".
func (e *emitter) block(t *table, op string) data.Value {
	if !e.transactions || op == "r" {
		return data.Value{}
	}
	c := &e.counts
	i := slices.IndexFunc(c.tables, func(n tableCount) bool { return n.table == t.Table })
	if i < 0 {
		i, c.tables = len(c.tables), append(c.tables, tableCount{table: t.Table})
	}
	c.total++
	c.tables[i].events++
	return e.structOf(e.transactionID(), data.Int(c.total), data.Int(c.tables[i].events))
}

func (e *emitter) transactionID() data.Value {
	return data.String(fmt.Sprintf("%d:%d", e.xid.Int(), uint64(e.lsn)))
}

// boundary emits the record for the start or the end of a transaction.
func (e *emitter) boundary(ctx context.Context, isEnd bool) error {
	if !e.transactions {
		return nil
	}
	e.arena.Reset()
	id, status, total, collections := e.transactionID(), "BEGIN", data.Value{}, data.Value{}
	if isEnd {
		items := e.arena.Values(len(e.counts.tables))
		for i, n := range e.counts.tables {
			items[i] = e.structOf(data.String(n.table.String()), data.Int(n.events))
		}
		status, total, collections = "END", data.Int(e.counts.total), data.Array(items)
	}
	e.counts = transactionCounts{tables: e.counts.tables[:0]}
	value := e.structOf(data.String(status), id, total, collections, data.Int(e.micros/1e3))
	return e.emit(ctx, e.prefix+".transaction", data.Datum{Schema: boundaryKeySchema, Value: e.structOf(id)},
		data.Datum{Schema: boundarySchema, Value: value}, nil)
}
