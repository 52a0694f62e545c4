package captured

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgcdc"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgsink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/diskstore"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
)

// patience bounds each statement, so that a FLUSH that hangs fails its own test.
const patience = time.Minute

// node is the parts of a server that captured tables need.
type node struct {
	broker     *broker.Broker
	connectors *connect.Service
	engine     *sql.Engine
}

func startNode(tb testing.TB, b *broker.Broker) *node {
	log, memory, now := slog.New(slog.NewTextHandler(tb.Output(), nil)), store.NewMemory(256<<20), clock.System()
	disk := diskstore.New(vfs.NewMem(), "sql", 1<<20, log)
	tasks := task.NewKind(task.Options{Broker: b, Clock: now, Logger: log, Memory: memory, Store: disk})
	connectors := connect.New(connect.Options{
		Broker: b, Clock: now, Scheduler: clock.Goroutines{}, Logger: log, Classes: []*plugin.Class{pgcdc.Class(nil), pgsink.Class(nil)},
		Dial: new(net.Dialer).DialContext, SpoolDir: func() (string, error) { return "", nil }, SQLTopics: sql.SinkTopics,
	})
	jobs := job.Start(job.Options{
		Broker: b,
		Kinds:  map[string]job.Kind{task.KindName: tasks, connect.KindName: connectors.Kind()},
		Clock:  now,
		Logger: log,
	})
	connectors.Start(jobs)
	engine := sql.New(sql.Options{
		Broker: b, Jobs: jobs, Tasks: tasks, Captures: connectors, Peers: new(membership.Calls), Write: publish, Clock: now, Logger: log,
		Budget: budget.New(64<<20, log), Memory: memory,
	})
	tb.Cleanup(func() {
		engine.Close()
		jobs.Close()
		connectors.Close()
		tasks.Close()
		disk.Close()
	})
	return &node{b, connectors, engine}
}

// publish stands in for sql.Options.Write. It writes to the first partition.
func publish(ctx context.Context, b *broker.Broker, to *shard.Topic, records []record.Record) error {
	var builder record.Builder
	for _, r := range records {
		builder.Add(r)
	}
	batch, err := builder.Batch()
	if err != nil {
		return err
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		b.Queues.Publish(&queues.Publish{
			Batch:   batch,
			Targets: []*queues.Queue{b.QueueOf(to.Partitions[0])},
			Done:    func(p *queues.Publish) { done(p.Err) },
		})
	})
}

// incarnation collects the cleanups of a node, so that a test can stop it early.
type incarnation struct {
	testing.TB
	cleanups []func()
}

func (i *incarnation) Cleanup(f func()) { i.cleanups = append(i.cleanups, f) }

func (i *incarnation) stop() {
	for _, f := range slices.Backward(i.cleanups) {
		f()
	}
	i.cleanups = nil
}

// world is a node in the test's process, with its databases.
type world struct {
	*judge
	*node
	fs      vfs.FS
	running *incarnation
}

// newWorld runs statements in a new database. It has no connector yet.
func newWorld(t *testing.T, server *pgtest.Server, schema string) *world {
	w := &world{judge: newJudge(t, server, schema), fs: vfs.NewMem(), running: &incarnation{TB: t}}
	t.Cleanup(w.running.stop)
	w.restart()
	return w
}

// restart stops the node, and starts another on its log, without its copies of state.
func (w *world) restart() {
	w.running.stop()
	w.node = startNode(w.running, brokertest.RunningOn(w.running, w.fs))
}

// connect creates or changes a connector. The settings have the form NAME=VALUE.
func (w *world) connect(name string, config rest.Config, settings []string) {
	w.Helper()
	config = maps.Clone(config)
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		config[name] = value
	}
	_, err := w.connectors.Put(w.Context(), &connect.Request{Owner: access.Principal{Loopback: true}, Name: name, Config: config})
	w.check(err)
}

// startSource creates or changes the connector shop.
func (w *world) startSource(settings ...string) {
	w.Helper()
	w.connect("shop", w.sourceConfig(), settings)
}

// startSink creates the connector copier, which copies a SQL table with the key id to a new table of the same name.
func (w *world) startSink(table, columns string) {
	w.Helper()
	w.connect("copier", w.createCopy(table, columns), nil)
}

func (w *world) connector(name string) *connect.Connector {
	w.Helper()
	c, err := w.connectors.Get("", name)
	w.check(err)
	return c
}

func (w *world) setState(connector, state string) {
	w.Helper()
	w.check(w.connectors.SetState(w.Context(), w.connector(connector), state))
}

// try runs a script as a principal, and returns its last result.
func (w *world) try(who access.Principal, script string) (*sql.Result, error) {
	ctx, cancel := context.WithTimeout(w.Context(), patience)
	defer cancel()
	results, err := w.engine.NewSession(who, "").Run(ctx, script)
	if err != nil {
		return nil, err
	}
	return results[len(results)-1], nil
}

func (w *world) run(script string) *sql.Result {
	w.Helper()
	result, err := w.try(access.Principal{}, script)
	if err != nil {
		w.Fatalf("%s: %v", script, err)
	}
	return result
}

// refuses checks that a script fails with an error that has all the given parts.
func (w *world) refuses(script string, parts ...string) {
	w.Helper()
	_, err := w.try(access.Principal{}, script)
	w.contains(script, fmt.Sprint(err), parts...)
}

// queryOf returns the query that writes a table.
func (w *world) queryOf(table string) *sql.Query {
	return w.run("DESCRIBE " + table).Answer.(*sql.Relation).Writers[0]
}

// written returns how many records a topic has ever got.
func (w *world) written(topic string) (n record.Offset) {
	t := w.broker.Metadata.TopicOf("", topic)
	for i := 0; t != nil && i < len(t.Partitions); i++ {
		log, err := t.Partitions[i].Log()
		w.check(err)
		n += log.HighWatermark()
	}
	return n
}

// rows returns the sorted rows of a query. Each has its values as JSON, without the quotes around a string, separated by "|".
func (w *world) rows(query string) (lines []string) {
	w.Helper()
	session := w.engine.NewSession(access.Principal{}, "")
	statement, err := session.Parse(query)
	w.check(err)
	rows, err := session.Query(w.Context(), statement)
	w.check(err)
	defer rows.Close()
	for rows.Next() {
		for _, row := range rows.Batch() {
			var cells []string
			for i, v := range row.Values {
				cells = append(cells, strings.Trim(string(format.AppendJSON(nil, rows.Columns[i].Type, v)), `"`))
			}
			lines = append(lines, strings.Join(cells, "|"))
		}
	}
	w.check(rows.Err())
	slices.Sort(lines)
	return lines
}

// mirrors flushes a table, and compares its rows with those of the table of the same name in PostgreSQL.
func (w *world) mirrors(table, columns string) {
	w.Helper()
	w.run("FLUSH " + table)
	query := "SELECT " + columns + " FROM " + table
	w.equal(query, w.rows(query), w.answer(w.shop, query))
}

// large returns an expression for a text that PostgreSQL stores out of line, and so does not send while it is unchanged.
func large(seed any) string {
	return fmt.Sprintf("(SELECT string_agg(md5('%v ' || n), '') FROM generate_series(1, 150) n)", seed)
}
