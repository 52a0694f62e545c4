package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	// sourceAlone is a second Polylog, which has no captured table.
	sourceAlone = "source alone"

	aboutTables = "Both columns are Polylog, with the workloads of the comparison with Debezium. In the column polylog the source also fills a captured " +
		"table, and a round ends when that table has all changes. The latencies are those of one row at a time, until a Kafka consumer has its " +
		"result: from before the INSERT for a grouped table, and for a join from sending an event, which directly follows the commit of its row. " +
		"Every topic has one partition."
	aboutMemory = "The node has the memory limits that it would choose in a container of 1 GB, and 200 MB of cache. The memory figure is the peak of the whole process, " +
		"with its cache and mapped files, and the line fails above 1 GB. The source takes no snapshot for its own topic."

	declareOrders = "CREATE TABLE orders WITH (PARTITIONS=1) FROM CONNECTOR %s TABLE 'public.orders';"
	dropAll       = "TERMINATE ALL; DROP STREAM IF EXISTS joined DELETE TOPIC; DROP STREAM IF EXISTS events DELETE TOPIC; " +
		"DROP TABLE IF EXISTS totals DELETE TOPIC; DROP TABLE IF EXISTS orders DELETE TOPIC;"

	// noSnapshot is the snapshot.mode with which only a captured table gets the existing rows.
	noSnapshot = "no_data"

	largeSnapshotRows = 10_000_000
	memoryLimit       = 1_000_000_000
	// rowPause lets the node become idle between two rows whose latency is measured.
	rowPause = 10 * time.Millisecond
)

// capturedTables measures what a captured SQL table adds to its source.
func capturedTables(o *runner.Options, rows int) *runner.Comparison {
	alone := []string{sourceAlone}
	return &runner.Comparison{
		Name: "captured", Title: "Captured SQL tables", About: aboutTables,
		Peers: []runner.Peer{{Columns: alone, Start: func(dir string) (*peer.Server, error) { return peer.StartPolylog(o.Program(), dir) }}},
		Lines: []runner.Line{
			{Name: "one large transaction", Setup: setUp(rows, intoTable((*capture).largeTransaction))},
			{Name: "small transactions", Setup: setUp(rows, intoTable((*capture).smallTransactions))},
			{Name: "latency from a commit to a computed table", Setup: setUp(0, intoTable((*capture).commitLatency)), Without: alone},
			{Name: "latency of a join that waits for the source", Setup: setUp(0, intoTable((*capture).joinLatency)), Without: alone},
		},
	}
}

func snapshotMemory() *runner.Comparison {
	return &runner.Comparison{
		Name: "captured-memory", Title: "The memory of a captured table's snapshot", About: aboutMemory,
		Start: func(program, dir string) (*peer.Server, error) {
			if err := os.Setenv("GOMEMLIMIT", fmt.Sprint(memoryLimit/10*9)); err != nil {
				return nil, err
			}
			return peer.StartPolylog(program, dir, "--memory-refuse-above", "600MB", "--memory-cache", "200MB")
		},
		Lines: []runner.Line{{Name: "a snapshot of ten million rows", Setup: setUp(largeSnapshotRows, (*capture).largeSnapshot), NoWarmup: true}},
	}
}

// intoTable makes a workload's connector fill a captured table, except in the column sourceAlone.
func intoTable(prepare workload) workload {
	return func(c *capture, ctx context.Context, rows int) (runner.Load, error) {
		c.hasTable = c.target.Column != sourceAlone
		return prepare(c, ctx, rows)
	}
}

// execute runs statements of streaming SQL.
func (c *capture) execute(ctx context.Context, statements string) error {
	return call(ctx, http.MethodPost, "http://"+c.target.Server.HTTP+"/v1/sql/ksql", map[string]string{"ksql": statements})
}

// truncate empties the database's table.
func (c *capture) truncate(ctx context.Context) error {
	if _, err := c.db.SQL("TRUNCATE orders"); err != nil || !c.hasTable {
		return err
	}
	return c.execute(ctx, "FLUSH orders;")
}

func (c *capture) commitLatency(ctx context.Context, _ int) (runner.Load, error) {
	const query = "CREATE TABLE totals AS SELECT customer, SUM(id) AS found FROM orders GROUP BY customer; FLUSH totals;"
	return c.latency(ctx, query, "TOTALS", "")
}

func (c *capture) joinLatency(ctx context.Context, _ int) (runner.Load, error) {
	const query = `CREATE STREAM events (id BIGINT) WITH (KAFKA_TOPIC='events', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE STREAM joined AS SELECT e.id, o.customer AS found FROM events e LEFT JOIN orders o ON e.id = o.id; FLUSH joined;`
	return c.latency(ctx, query, "JOINED", "events")
}

// latency creates a query whose topic gets a record with the id of each new row. If events names a topic, that takes an event.
func (c *capture) latency(ctx context.Context, query, results, events string) (runner.Load, error) {
	if err := errors.Join(c.stream(ctx), c.execute(ctx, query)); err != nil {
		return nil, err
	}
	commit, endSession, err := c.db.Session()
	if err != nil {
		return nil, err
	}
	c.closeClients = endSession
	client, err := kgo.NewClient(kgo.SeedBrokers(c.broker), kgo.ConsumeTopics(results), kgo.ProducerLinger(0))
	if err != nil {
		return nil, err
	}
	c.closeClients = func() error {
		client.Close()
		return endSession()
	}
	id := 0
	step := func(int) (load.Step, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		time.Sleep(rowPause)
		id++
		began := time.Now()
		err := commit(fmt.Sprintf(insert+" FROM (VALUES (%d)) v (n)", id))
		if err == nil && events != "" {
			began = time.Now()
			err = client.ProduceSync(ctx, &kgo.Record{Topic: events, Value: fmt.Appendf(nil, `{"id":%d}`, id)}).FirstErr()
		}
		if err == nil {
			err = awaitValue(ctx, client, fmt.Appendf(nil, `{"FOUND":%d}`, id))
		}
		return load.Step{Requests: 1, Records: 1, Latency: time.Since(began)}, err
	}
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		return load.Loop{Workers: 1, Warmup: t.Warmup, Duration: t.Duration, Step: step}.Run(ctx, count, end)
	}, nil
}

// awaitValue fails unless a client's next record has a value.
func awaitValue(ctx context.Context, client *kgo.Client, want []byte) error {
	for {
		fetches := client.PollRecords(ctx, 1)
		switch records := fetches.Records(); {
		case len(records) > 0 && !bytes.Equal(records[0].Value, want):
			return fmt.Errorf("the result is %s instead of %s", records[0].Value, want)
		case len(records) > 0 || fetches.Err() != nil:
			return fetches.Err()
		}
	}
}

func (c *capture) largeSnapshot(_ context.Context, rows int) (runner.Load, error) {
	c.hasTable, c.snapshotMode = true, noSnapshot
	_, err := c.db.SQL(fmt.Sprintf(fill, rows))
	return func(ctx context.Context, t runner.Target, count, end func()) (result load.Result, err error) {
		err = c.start(ctx)
		if err == nil {
			result, err = c.measure(ctx, rows, "", count, end)
		}
		if err == nil {
			result.PeakResident, err = t.Server.PeakResident()
		}
		if result.PeakResident > memoryLimit {
			err = fmt.Errorf("the node has used %d MB", result.PeakResident/1e6)
		}
		return result, errors.Join(err, c.stop(ctx))
	}, err
}
