// Command bench-connect compares the built-in PostgreSQL source with Debezium on Kafka Connect, and measures captured SQL tables.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	debezium = "debezium"

	about = "Each connector has its own PostgreSQL and its own Polylog broker. CPU time and memory are those of connector and broker together, " +
		"without PostgreSQL and without the broker's cache of recent records. Rows have six columns, and events are JSON without schemas. " +
		"A request in the tables is one change. A round is a fixed amount of work, and ends when the topic has all of it. " +
		"The large transaction inserts and updates %d rows, and is measured from its commit. " +
		"The %d small transactions insert or update one row each, and are measured while one session commits them, so the database may limit their rate. " +
		"The snapshot has %d rows, and is measured from its first record, which leaves out the connector's start. " +
		"Debezium has larger batches and queues than by default, a shorter poll interval, five requests in flight, no extended headers, " +
		"and the throughput collector with Kafka Connect's default heap of 256 MB to 2 GB. Both sides have the same minimum warm-up on every workload. Debezium writes at least once, and Polylog exactly once."

	table  = "CREATE TABLE orders (id bigint PRIMARY KEY, customer int, total numeric(10, 2), paid boolean, note text, created timestamptz)"
	insert = "INSERT INTO orders SELECT n, n, n / 7.0, false, md5(n::text), now()"
	fill   = insert + " FROM generate_series(1, %d) n"
	small  = "DO $$ BEGIN FOR n IN 1..%d LOOP " + insert + "; COMMIT; UPDATE orders SET paid = true WHERE id = n; COMMIT; END LOOP; END $$"

	// snapshotFactor makes a snapshot, which is faster than the stream, last about as long as the other rounds.
	snapshotFactor = 5
	roundLimit     = 20 * time.Minute
	// warmup is the minimum for each side on each line. Together with the rounds, six of them take about eight minutes.
	warmup = 40 * time.Second
)

func main() {
	o := runner.Flags()
	rows := flag.Int("rows", 100_000, "rows that a round inserts and then updates; a snapshot has five times as many")
	group := o.NeutralString("group", "source", "the report to measure: source (with Debezium), captured or memory")
	o.SetFirstWarmup(warmup)
	o.Parse()
	switch *group {
	case "source":
		o.Main(sources(o, *rows))
	case "captured":
		o.Main(capturedTables(o, *rows))
	case "memory":
		o.Main(snapshotMemory())
	default:
		runner.ExitOn(fmt.Errorf("there is no group %q; see -help", *group))
	}
}

func sources(o *runner.Options, rows int) *runner.Comparison {
	return &runner.Comparison{
		Name:  "connect",
		Title: "Change data capture from PostgreSQL, on Polylog and Debezium",
		About: fmt.Sprintf(about, rows, 2*rows, snapshotFactor*rows),
		Peers: []runner.Peer{{
			Columns: []string{debezium},
			Start:   func(dir string) (*peer.Server, error) { return peer.StartDebezium(o.Cache, o.Program(), dir) },
		}},
		Lines: []runner.Line{
			{Name: "one large transaction", Setup: setUp(rows, (*capture).largeTransaction)},
			{Name: "small transactions", Setup: setUp(rows, (*capture).smallTransactions), NewCode: true},
			{Name: "initial snapshot", Setup: setUp(snapshotFactor*rows, (*capture).snapshot), NewCode: true},
		},
	}
}

// workload prepares a database, and returns the load of a round.
type workload func(c *capture, ctx context.Context, rows int) (runner.Load, error)

// setUp returns the Setup of a line, which starts a database of its own.
func setUp(rows int, prepare workload) func(context.Context, runner.Target) (runner.Load, func() error, error) {
	return func(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
		c, err := newCapture(t)
		if err != nil {
			return nil, nil, err
		}
		cleanup := func() error { return errors.Join(c.closeClients(), c.stop(context.WithoutCancel(ctx)), c.db.Stop()) }
		work, err := prepare(c, ctx, rows)
		if err != nil {
			return nil, nil, errors.Join(err, cleanup())
		}
		return work, cleanup, nil
	}
}

func (c *capture) largeTransaction(ctx context.Context, rows int) (runner.Load, error) {
	return func(ctx context.Context, _ runner.Target, count, end func()) (load.Result, error) {
		if err := c.truncate(ctx); err != nil {
			return load.Result{}, err
		}
		if _, err := c.db.SQL(fmt.Sprintf(fill+"; UPDATE orders SET paid = true", rows)); err != nil {
			return load.Result{}, err
		}
		return c.measure(ctx, 2*rows, "", count, end)
	}, c.stream(ctx)
}

func (c *capture) smallTransactions(ctx context.Context, rows int) (runner.Load, error) {
	return func(ctx context.Context, _ runner.Target, count, end func()) (load.Result, error) {
		if err := c.truncate(ctx); err != nil {
			return load.Result{}, err
		}
		return c.measure(ctx, 2*rows, fmt.Sprintf(small, rows), count, end)
	}, c.stream(ctx)
}

func (c *capture) snapshot(_ context.Context, rows int) (runner.Load, error) {
	_, err := c.db.SQL(fmt.Sprintf(fill, rows))
	if err == nil {
		_, err = c.db.SQL("VACUUM ANALYZE orders") // or the first reader would pay for setting the rows' hint bits
	}
	return func(ctx context.Context, _ runner.Target, count, end func()) (result load.Result, err error) {
		err = c.start(ctx)
		if err == nil {
			err = c.await(ctx, 1)
		}
		if err == nil {
			result, err = c.measure(ctx, rows, "", count, end)
		}
		return result, errors.Join(err, c.stop(ctx))
	}, err
}

// measure runs statements, which may be empty, and waits until the topic has the given number of new records.
func (c *capture) measure(ctx context.Context, records int, statements string, count, end func()) (load.Result, error) {
	c.records += int64(records)
	count()
	defer end()
	began := time.Now()
	if statements != "" {
		if _, err := c.db.SQL(statements); err != nil {
			return load.Result{}, err
		}
	}
	err := c.await(ctx, c.records)
	return load.Result{Requests: int64(records), Records: int64(records), Seconds: time.Since(began).Seconds()}, err
}
