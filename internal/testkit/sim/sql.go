package sim

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	sqlstore "github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// OnlySQL returns the options with persistent SQL queries in place of all other clients.
func (o Options) OnlySQL() Options {
	o.SQL, o.Jobs, o.Queues, o.Putters, o.Multi = true, true, 0, 0, false
	return o
}

// makeSQLActors creates the clients of a run with Options.SQL: a chain, or three of the queries, chosen by the seed.
func (w *world) makeSQLActors() {
	w.makeQueueActors()
	if w.o.Chains {
		w.startChain(w.o.Seed)
		return
	}
	queries := sqlQueries()
	for i := range 3 {
		q := queries[(3*int(w.o.Seed%1000)+i)%len(queries)]
		q.merges = mergesChanges(w.o.Seed)
		if q.merges && q.sink == "TABLE" && !q.windowed { // a final window has one change
			q.final = true
		}
		w.startQueries(q)
	}
}

// mergesChanges reports whether a seed's queries have the default of cache.max.bytes.buffering, and not 0.
func mergesChanges(seed uint64) bool { return seed%3 == 0 }

const everyChange = "SET 'cache.max.bytes.buffering'='0';"

// startQueries starts a client for each query, and makes a local store fail now and then.
func (w *world) startQueries(queries ...sqlQuery) {
	for _, q := range queries {
		c := &jobClient{w: w, plan: q.jobPlan(w)}
		w.actors = append(w.actors, c)
		c.begin()
	}
	w.every(70*time.Second+upTo(w.clients, time.Minute), func() {
		if n := w.randomNode(); n != nil && n.sqlStore != nil && !w.healed {
			n.sqlStore.Crash()
			n.sqlStore = &sqlstore.MemoryDatabase{}
		}
	})
}

// jobPlan plans the query. Its sources have 3, 2 and 1 partitions, and its sink has 4.
func (q sqlQuery) jobPlan(w *world) *jobPlan {
	j := &jobPlan{name: q.name, sources: len(q.sources), backfill: q.backfill, input: q.input, verify: q.verifier()}
	sandbox := local.NewSandbox(0, local.Tuning{})
	script := `SET 'auto.offset.reset'='earliest'; SET 'polylog.idle.ms'='86400000';`
	if !q.merges {
		script += everyChange
	}
	addTopic := func(name string, partitions int) string {
		name = q.name + "-" + name
		j.topics = append(j.topics, metadata.NewTopic{Name: name, Partitions: int32(partitions), Replication: -1, Config: w.jobTopicConfig()})
		if err := sandbox.CreateTopic(plan.Topic{Name: name, Partitions: partitions}); err != nil {
			w.fail("%s: %v", q.name, err)
		}
		return fmt.Sprintf("WITH (KAFKA_TOPIC='%s', VALUE_FORMAT='DELIMITED')", name)
	}
	var sources strings.Builder
	for i, name := range q.sources {
		kind, key := "STREAM", "KEY"
		if isTable(name) {
			kind, key = "TABLE", "PRIMARY KEY"
		}
		fmt.Fprintf(&sources, "CREATE %s %s (id STRING %s, g STRING, n BIGINT) %s;", kind, name, key, addTopic(name, 3-i))
	}
	script += sources.String() + fmt.Sprintf("CREATE %s result %s AS %s;", q.sink, addTopic("result", 4), q.text)
	if _, err := sandbox.Execute(script); err != nil {
		w.fail("%s: %v", q.name, err)
		return j
	}
	for _, stage := range sandbox.Queries()[0].Plan.Stages { // odd seeds run the stages as default and stored plans do
		stage.InTimeOrder = stage.InTimeOrder && w.o.Seed%2 == 0
	}
	j.define = func(p *process, done func(*jobstate.Create)) {
		defineQuery(p, q.name, task.Query{Plan: sandbox.Queries()[0].Plan, Statement: q.text}, done)
	}
	return j
}

// defineQuery implements jobPlan.define.
func defineQuery(p *process, name string, q task.Query, done func(*jobstate.Create)) {
	task.Define(p.broker, p.jobs, "", q, func(c *jobstate.Create, err error) {
		if err == nil {
			c.Name, c.Owner = name, jobstate.Owner{Loopback: true}
			c.Reads, c.Writes = nil, nil // the simulated cluster declares no streams and tables
		}
		done(c)
	})
}

// sqlKind returns the kind of job that runs queries. With an odd seed, all state must be evicted.
func (p *process) sqlKind(c clock.Clock, logger *slog.Logger) job.Kind {
	n := p.n
	if n.sqlStore != nil {
		n.sqlStore = n.sqlStore.Crash()
	}
	memory := sqlstore.NewMemory([]int64{64 << 20, 4 << 10}[n.w.o.Seed%2])
	return task.NewKind(task.Options{
		Broker: p.broker,
		Clock:  c,
		Logger: logger,
		Memory: memory,
		Store:  localStore{n},
		Asker:  unreliableAsker{p, job.LocalAsker(p.broker)},
	})
}

// localStore is a node's local store of SQL state, which loses its latest writes in a crash.
type localStore struct{ n *node }

func (s localStore) Exists() bool { return s.n.sqlStore != nil }

func (s localStore) Open() (sqlstore.Database, error) {
	if s.n.sqlStore == nil {
		s.n.sqlStore = &sqlstore.MemoryDatabase{}
	}
	return syncingDatabase{s.n.sqlStore, s.n.w}, nil
}

// syncingDatabase makes every other write durable, on average.
type syncingDatabase struct {
	*sqlstore.MemoryDatabase
	w *world
}

func (d syncingDatabase) Write(writes []sqlstore.Write) error {
	err := d.MemoryDatabase.Write(writes)
	if d.w.clients.IntN(2) == 0 {
		d.Sync()
	}
	return err
}

// moveQueries runs the queries while the leaders move, and are cut off in the middle of their commits.
func (w *world) moveQueries() {
	w.startQueries(sqlQueries()...)
	w.every(9*time.Second, func() {
		if first := w.leader(1); first != nil && !w.healed {
			w.cutOff(first, 3*time.Second)
			w.after(6*time.Second, func() { w.transfer(first.id) })
		}
	})
}

// backfillJoin joins a long history, in which one key has most rows, through inboxes of a few rows.
func (w *world) backfillJoin() { w.startQueries(skewedJoin()) }

// cutQueries runs an aggregation on one node that keeps losing its power during a sync.
func (w *world) cutQueries() {
	w.variant.cutEvery = 22
	w.nodes[0].cutAt(w.variant.cutEvery, opSync)
	w.startQueries(groupedCount())
}
