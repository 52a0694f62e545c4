package sql

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/diskstore"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// node is an engine on a running broker. Its own session is an administrator's.
type node struct {
	*client
	engine *Engine
	broker *broker.Broker
}

// client is a session whose helpers fail the test on an unexpected outcome.
type client struct {
	*Session
	t *testing.T
}

// startNode starts an engine. At a gateway, the node with the data gets one too, and runs the tasks.
func startNode(t *testing.T, memoryBytes int64) *node {
	if !brokertest.AtGateway() {
		return startNodeOn(t, brokertest.Running(t), memoryBytes)
	}
	c := brokertest.RunningCluster(t, nil)
	startNodeOn(t, c.Data, memoryBytes)
	return startNodeOn(t, c.Gateway, memoryBytes)
}

func startNodeOn(t *testing.T, b *broker.Broker, memoryBytes int64) *node {
	return startLimitedNode(t, b, memoryBytes, job.MemoryLimits{})
}

func startLimitedNode(t *testing.T, b *broker.Broker, memoryBytes int64, limits job.MemoryLimits) *node {
	return startWrappedNode(t, b, memoryBytes, limits, func(k *task.Kind) job.Kind { return k })
}

func startWrappedNode(
	t *testing.T,
	b *broker.Broker,
	memoryBytes int64,
	limits job.MemoryLimits,
	wrap func(*task.Kind) job.Kind,
	adjust ...func(*job.Options),
) *node {
	log, memory := slog.New(slog.DiscardHandler), store.NewMemory(memoryBytes)
	disk := diskstore.New(vfs.NewMem(), "sql", 1<<20, log)
	tasks := task.NewKind(task.Options{Broker: b, Clock: clock.System(), Logger: log, Memory: memory, Store: disk})
	options := job.Options{
		Broker: b,
		Kinds:  map[string]job.Kind{task.KindName: wrap(tasks)},
		Clock:  clock.System(),
		Logger: log,
		Memory: limits,
	}
	for _, f := range adjust {
		f(&options)
	}
	jobs := job.Start(options)
	e := New(Options{
		Broker: b, Jobs: jobs, Tasks: tasks, Peers: new(membership.Calls), Write: publish, Clock: clock.System(), Logger: log,
		Budget: budget.New(64<<20, log), Memory: memory,
	})
	t.Cleanup(func() {
		e.Close()
		jobs.Close()
		tasks.Close()
		disk.Close()
	})
	n := &node{engine: e, broker: b, client: &client{e.NewSession(access.Principal{}, ""), t}}
	n.run("SET 'auto.offset.reset' = 'earliest'")
	return n
}

func (n *node) bounds(p *shard.Partition) shard.Bounds {
	log, err := p.Log()
	check(n.t, err)
	return log.Bounds()
}

const plentyOfMemory = 256 << 20

// publish stands in for Options.Write. It writes each record to the partition of its key.
func publish(ctx context.Context, b *broker.Broker, to *shard.Topic, records []record.Record) error {
	builders := map[*queues.Queue]*record.Builder{}
	for _, r := range records {
		q := b.QueueOf(to.Partitions[murmur.Sum(r.Key)%uint32(len(to.Partitions))])
		if err := q.Partition().CheckRecord(&r, record.LogTime(r.Timestamp), &record.Builder{}); err != nil {
			return err
		}
		if builders[q] == nil {
			builders[q] = &record.Builder{}
		}
		builders[q].Add(r)
	}
	for q, builder := range builders {
		batch, err := builder.Batch()
		if err == nil {
			err = broker.AwaitContext(ctx, func(done func(error)) {
				b.Queues.Publish(&queues.Publish{Batch: batch, Targets: []*queues.Queue{q}, Done: func(p *queues.Publish) { done(p.Err) }})
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *node) await(start func(done func(error))) {
	n.t.Helper()
	check(n.t, broker.Await(start))
}

func (n *node) topic(name string) *shard.Topic { return n.broker.Metadata.TopicOf("", name) }

func (n *node) produce(topic string, values ...string) {
	n.t.Helper()
	var records []record.Record
	for _, v := range values {
		records = append(records, record.Record{Timestamp: n.engine.now(), Value: []byte(v)})
	}
	check(n.t, publish(n.t.Context(), n.broker, n.topic(topic), records))
}

func (n *node) createTopic(name string, configs ...metadata.Config) {
	n.t.Helper()
	n.await(func(done func(error)) {
		topics := []metadata.NewTopic{{Name: name, Partitions: 1, Replication: -1, Config: configs}}
		n.broker.Metadata.CreateTopics(nil, topics, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
}

func (n *node) growTopic(name string, partitions int32) error {
	return broker.Await(func(done func(error)) {
		n.broker.Metadata.CreatePartitions(nil, []metadata.GrowTopic{{Name: name, Partitions: partitions}},
			false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
}

// user creates a user with the given patterns of rights, and returns a session of that user.
func (n *node) user(name, configure, write, read string) *client {
	n.t.Helper()
	meta := n.broker.Metadata
	n.await(func(done func(error)) {
		meta.PutUser(nil, &metadata.UserSpec{Name: name, KeepPassword: meta.User(name) != nil}, func(_ bool, err error) { done(err) })
	})
	n.await(func(done func(error)) { meta.SetPermission(nil, name, "/", configure, write, read, done) })
	c := &client{n.engine.NewSession(meta.AccessSnapshot().LoggedIn(access.Principal{}, name), "/"), n.t}
	c.Properties["auto.offset.reset"] = "earliest"
	return c
}

// run executes a script, and returns its last result.
func (c *client) run(script string) *Result {
	c.t.Helper()
	results, err := c.Run(c.t.Context(), script)
	check(c.t, err)
	return results[len(results)-1]
}

func answer[T any](c *client, script string) *T {
	c.t.Helper()
	a, ok := any(c.run(script).Answer).(*T)
	if !ok {
		c.t.Fatalf("%s: the answer is not a %T", script, a)
	}
	return a
}

// refuses checks that a statement of any type fails with a kind of error, and with a text in the message.
func (c *client) refuses(text string, kind ErrorKind, message string) {
	c.t.Helper()
	_, err := c.Run(c.t.Context(), text)
	if statement, _ := c.Parse(text); strings.HasPrefix(text, "SELECT") {
		var rows *Rows
		rows, err = c.Query(c.t.Context(), statement)
		if err == nil {
			drain(rows)
			err = rows.Err()
		}
	} else if strings.HasPrefix(text, "PRINT") {
		_, err = c.Print(c.t.Context(), statement)
	}
	c.wantError(text, err, kind, message)
}

func (c *client) wantError(what string, err error, kind ErrorKind, message string) {
	c.t.Helper()
	if e, ok := errors.AsType[*Error](err); !ok || e.Kind != kind || !strings.Contains(e.Error(), message) {
		c.t.Errorf("%s: got %#v, want %s: %s", what, err, kind, message)
	}
}

func (c *client) query(text string) *Rows {
	c.t.Helper()
	statement, err := c.Parse(text)
	check(c.t, err)
	rows, err := c.Query(c.t.Context(), statement)
	check(c.t, err)
	c.t.Cleanup(rows.Close)
	return rows
}

// selects checks a query's rows, in order. Each is written as its values in JSON, separated by spaces.
func (c *client) selects(text string, want ...string) {
	c.t.Helper()
	rows := c.query(text)
	if got := drain(rows); rows.Err() != nil || !slices.Equal(got, want) {
		c.t.Errorf("%s: got %q and %v, want %q", text, got, rows.Err(), want)
	}
}

func drain(rows *Rows) (lines []string) {
	defer rows.Close()
	for rows.Next() {
		lines = append(lines, linesOf(rows)...)
	}
	return lines
}

func linesOf(rows *Rows) (lines []string) {
	for _, row := range rows.Batch() {
		var cells []string
		for i, v := range row.Values {
			cells = append(cells, string(format.AppendJSON(nil, rows.Columns[i].Type, v)))
		}
		if row.Tombstone {
			cells = append(cells, "tombstone")
		}
		lines = append(lines, strings.Join(cells, " "))
	}
	return lines
}

func equal(t *testing.T, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("got %s, want %s", text, want)
	}
}

const declareOrders = `CREATE STREAM orders (id STRING KEY, amount INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=3);`

func insertOrder(id string, amount int) string {
	return fmt.Sprintf("INSERT INTO orders VALUES ('%s', %d);", id, amount)
}
