//go:build linux

package lifecycle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/lifecycle/judge"
	"github.com/polylog-mq/polylog/test/seaweed"
)

var (
	sourceTopics = []string{"orders", "payments", "clicks", "stock"}
	reportTables = []string{"payments_by_order", "sales", "revenue"}
	// queriedTables has the columns of the tables that the application reads by pull queries.
	queriedTables = map[string]string{
		"takings":         "method, WINDOWSTART AS since, n, cents",
		"chained_takings": "method, WINDOWSTART AS since, n, cents",
		"page_views":      "page, n, millis",
		"stock_levels":    "item, n, units",
	}
)

// readResults reads every result from its beginning, under the judge's name for it.
func (w *world) readResults() (_ map[string]judge.Table, failed error) {
	found := map[string]judge.Table{}
	add := func(name string, rows []judge.Row, err error) {
		found[name] = judge.Table{Rows: rows}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("reading %s: %w", name, err))
		}
	}
	n := w.anyNode()
	for _, topic := range sourceTopics {
		rows, err := n.readTopic(topic)
		add("topic_"+topic, rows, err)
		rows, err = w.standby.readTopic(topic)
		add("standby_"+topic, rows, err)
	}
	for table, columns := range queriedTables {
		rows, err := n.readTable(table, columns)
		add("table_"+table, rows, err)
	}
	for _, table := range reportTables {
		rows, err := w.readReport(table)
		add("postgres_"+table, rows, err)
	}
	for queue := range workers {
		add("queue_"+queue, w.ledger.Settled(queue), nil)
	}
	files, err := seaweed.Download(w.Context(), w.bucket.address, w.bucket.lake(), w.judgeDir)
	found["parquet_sales"] = judge.Table{Parquet: files}
	return found, errors.Join(failed, err)
}

// partition has the offsets of a partition's first record and of the next to be written. The other fields explain a failure.
type partition struct {
	Start, End    int64
	Shard, Leader int64
	Tiered        any
}

func (n *node) partitions(topic string) ([]partition, error) {
	var described struct{ Partitions []partition }
	err := n.get("/v1/topics/"+topic, &described)
	return described.Partitions, err
}

// readTopic reads all records of a topic or stream through Kafka's protocol.
func (n *node) readTopic(topic string) (rows []judge.Row, err error) {
	partitions, err := n.partitions(topic)
	if err != nil {
		return nil, err
	}
	var count int64
	for _, p := range partitions {
		count += p.End - p.Start
	}
	client, err := n.w.kafka([]*node{n}, kgo.ConsumeTopics(topic))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	next := map[int32]int64{}
	for int64(len(rows)) < count {
		ctx, cancel := context.WithTimeout(n.w.Context(), requestTime)
		fetches := client.PollFetches(ctx)
		cancel()
		if fetches.Err() != nil {
			return nil, fmt.Errorf("after %d of %d records of %+v, up to the offsets %v: %w", len(rows), count, partitions, next, fetches.Err())
		}
		for r := range fetches.RecordsAll() {
			if int(r.Partition) >= len(partitions) {
				return nil, fmt.Errorf("partition %d is missing from %+v", r.Partition, partitions)
			}
			if want := max(next[r.Partition], partitions[r.Partition].Start); r.Offset != want {
				return nil, fmt.Errorf("partition %d skips from offset %d to %d: %+v", r.Partition, want, r.Offset, partitions)
			}
			next[r.Partition] = r.Offset + 1
			var row judge.Row
			if topic == "payments" {
				row, err = n.w.paymentSchema.Load().decode(r.Value)
			} else {
				err = decodeJSON(string(r.Value), &row)
			}
			if err != nil {
				return nil, err
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

func (n *node) readTable(table, columns string) (rows []judge.Row, err error) {
	lines, err := n.sql().Rows(fmt.Sprintf("SELECT %s FROM %s;", columns, table))
	for _, line := range lines {
		var values []any
		if err := decodeJSON(line, &values); err != nil {
			return nil, err
		}
		row := judge.Row{}
		for i, column := range strings.Split(columns, ", ") {
			row[column[strings.LastIndex(column, " ")+1:]] = values[i]
		}
		rows = append(rows, row)
	}
	return rows, err
}

func (w *world) readReport(table string) (rows []judge.Row, err error) {
	text, err := w.database.Query(w.Context(), "reports", "SELECT coalesce(json_agg(t), '[]') FROM "+table+" t")
	if err == nil {
		err = decodeJSON(text, &rows)
	}
	return rows, err
}

// decodeJSON keeps the digits of numbers.
func decodeJSON(text string, into any) error {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(into); err != nil {
		return fmt.Errorf("decoding %.100q: %w", text, err)
	}
	return nil
}
