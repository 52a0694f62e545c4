package sim

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/debezium"
	"github.com/polylog-mq/polylog/internal/bridge/connect/httpsink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgcdc"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgsink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/connect/s3sink"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// This file runs the connectors (ADR 59 to 61) between fake systems:
//
//	                                    ┌─► replica ─► a table for each source table
//	database ─► source ─► a topic for ──┼─► journal ─► one table of all events, and dead letters
//	                      each table    ├─► archive ─► bucket
//	                                    └─► hook ────► endpoint, and dead letters
//	operator ─► FIFO queue ───────────────► caller ──► endpoint

const (
	// tableTopicPrefix starts the name of each table's topic.
	tableTopicPrefix = "db.public."
	callQueue        = "calls"
	journalTable     = "journal"
	// The dead-letter topics.
	journalLetters, hookLetters = "journal-refused", "hook-refused"
	// connectorLiveness is the time that healed connectors get. The source and then a sink may each be in
	// their longest pause.
	connectorLiveness = 3 * time.Minute
)

// withConnectors returns the options with connectors beside the other clients.
func (o Options) withConnectors() Options {
	o.Connectors, o.Jobs, o.Liveness = true, true, connectorLiveness
	return o
}

// OnlyConnectors returns the options with connectors in place of all other clients.
func (o Options) OnlyConnectors() Options {
	o.Connect, o.Queues, o.Putters, o.Multi = true, 0, 0, false
	return o.withConnectors()
}

// addConnectors adds the kind of job that runs connectors, if the run has them.
func (p *process) addConnectors(kinds map[string]job.Kind, c clock.Clock, logger *slog.Logger) {
	w := p.n.w
	if !w.o.Connectors {
		return
	}
	p.connectors = connect.New(connect.Options{
		Broker: p.broker, Clock: c, Scheduler: tasks{p}, Logger: logger, Transforms: debezium.Transforms(),
		SpoolDir: func() (string, error) { return "", nil }, // no file grows large enough to leave memory
		Classes: []*plugin.Class{
			pgcdc.Class(p.openSourceSession),
			pgsink.Class(func() pgsink.Database { return targetLink{target: w.connect.target, p: p} }),
			s3sink.ClassWith(func(*plugin.Config, *plugin.Host) (s3sink.Bucket, error) {
				return archiveLink{w.connect.archive, p}, nil
			}),
			httpsink.ClassWith(tasks{p}, endpointLink{p}),
		},
	})
	kinds[connect.KindName] = p.connectors.Kind()
}

// connectClient is an operator who creates the connectors, pauses and restarts them, and feeds the queue.
type connectClient struct {
	w       *world
	rng     *rand.Rand
	configs []rest.Config

	source   *sourceDatabase
	target   *targetDatabase
	archive  *archiveBucket
	endpoint *hookEndpoint
	// calm leaves out the random faults of the outside systems, and the operator's pauses and restarts.
	calm bool
	// calls has the offsets that the queue has acknowledged.
	calls []record.Offset
	// missing is what the last inspection lacked, and "" once all has arrived.
	missing string
}

func (w *world) makeConnectClient() *connectClient {
	rng := rand.New(rand.NewPCG(w.o.Seed, 59))
	w.connect = &connectClient{
		w:        w,
		rng:      rng,
		calm:     w.o.Mute,
		missing:  "the connectors have not started",
		source:   newSourceDatabase(w, rng),
		target:   newTargetDatabase(w, rng),
		archive:  newArchiveBucket(w, rng),
		endpoint: newHookEndpoint(w, rng),
	}
	w.connect.configure()
	w.actors = append(w.actors, w.connect)
	return w.connect
}

// configure chooses the connectors' settings.
func (c *connectClient) configure() {
	add := func(name, class string, parts ...rest.Config) {
		config := rest.Config{"name": name, "connector.class": class}
		for _, part := range parts {
			maps.Copy(config, part)
		}
		c.configs = append(c.configs, config)
	}
	oneOf := func(values ...string) string { return values[c.rng.IntN(len(values))] }
	creation := rest.Config{"topic.creation.default.partitions": oneOf("1", "2", "3")}
	for _, setting := range c.w.jobTopicConfig() {
		creation["topic.creation.default."+setting.Name] = setting.Value
	}
	// Envelopes with their schemas would be six times as large.
	add("source", "PostgresConnector", creation, rest.Config{
		"database.hostname":         "source.invalid",
		"database.user":             "u",
		"database.dbname":           "d",
		"topic.prefix":              "db",
		"table.exclude.list":        "public." + uncapturedTable,
		"transforms":                "row",
		"transforms.row.type":       "ExtractNewRecordState",
		"transforms.row.add.fields": "op",
	})
	tables := rest.Config{"topics.regex": tableTopicPrefix + ".*"}
	lettersTo := func(topic string) rest.Config {
		return rest.Config{"errors.tolerance": "all", "errors.deadletterqueue.topic.name": topic}
	}
	database := rest.Config{"connection.url": "jdbc:postgresql://target.invalid/d?user=u", "batch.size": oneOf("5", "3000")}
	add("replica", "JdbcSinkConnector", tables, database, rest.Config{
		"insert.mode":      "upsert",
		"primary.key.mode": "record_key",
		"delete.enabled":   "true",
	})
	// An insert would refuse the source's placeholders, so the journal takes them as text.
	add("journal", "JdbcSinkConnector", tables, database, lettersTo(journalLetters), rest.Config{
		"table.name.format":             journalTable,
		"unavailable.value.placeholder": "unused",
	})
	add("archive", "S3SinkConnector", tables, rest.Config{
		"s3.bucket.name": "b", "format.class": "io.confluent.connect.s3.format.json.JsonFormat", "behavior.on.null.values": "ignore",
		"flush.size": oneOf("10", "100"), "rotate.schedule.interval.ms": "3000",
		"partitioner.class":    "io.confluent.connect.storage.partitioner." + oneOf("DefaultPartitioner", "FieldPartitioner", "TimeBasedPartitioner"),
		"partition.field.name": "__op", "path.format": "HH/mm/ss", "partition.duration.ms": "2000",
	})
	requests := rest.Config{"format": "records", "batch.size": oneOf("1", "8"), "tasks.max": oneOf("2", "16")}
	add("hook", "HttpSink", tables, requests, lettersTo(hookLetters), rest.Config{"url": "http://endpoint.invalid/"})
	add("caller", "HttpSink", requests, rest.Config{"url": "http://endpoint.invalid/", "queues": callQueue})
}

func (c *connectClient) begin() {
	c.source.begin()
	for _, s := range c.systems() {
		s.planFault()
	}
	c.w.every(time.Second, func() {
		if c.missing == "" {
			return
		}
		n := c.w.randomNode()
		c.w.ask(n, 0, func(*broker.Broker, func(func())) { c.operate(n.process) }, func() {})
	})
}

func (c *connectClient) systems() []*outsideSystem {
	return []*outsideSystem{c.source.outsideSystem, c.target.outsideSystem, c.archive.outsideSystem, c.endpoint.outsideSystem}
}

func (c *connectClient) finish()      { c.source.finish() }
func (c *connectClient) busy() string { return c.missing }

// operate does at a node what is due. A request that fails is repeated by a later call.
func (c *connectClient) operate(p *process) {
	for _, config := range c.configs {
		if cmd := c.command(p, config); cmd != nil {
			p.broker.Metadata.ChangeJob(nil, cmd, func(*job.Job, error) {})
		}
	}
	if queue := p.broker.Metadata.Topic(callQueue); queue == nil {
		settings := queues.DefaultQueueSettings()
		settings.Grouped = true
		p.broker.Metadata.CreateTopics(nil, []metadata.NewTopic{{
			Name:        callQueue,
			Partitions:  1,
			Replication: -1,
			Queue:       &settings,
		}}, false, func([]metadata.TopicResult) {})
	} else if !c.w.healed {
		c.enqueue(p, queue.Partitions[0])
	} else if !p.n.damaged {
		c.missing = c.inspect(p)
	}
}

// command returns the change that the operator makes to a connector now, or nil.
func (c *connectClient) command(p *process, config rest.Config) jobstate.Command {
	j := p.broker.Metadata.Jobs().Jobs.Named("", connect.KindName, config["name"])
	if j == nil {
		create := p.connectors.Definition(access.Principal{}, "", config)
		create.Owner = jobstate.Owner{Loopback: true}
		return create
	}
	restart := &jobstate.Update{ID: j.ID, Revision: j.Revision, Spec: j.Spec, Owner: j.Owner}
	switch {
	case j.State == jobstate.Failed:
		// No fault may fail a connector but the one that would make it lose changes.
		if skipped := c.source.skippedTo; skipped == 0 || !strings.Contains(j.Failure, fmt.Sprintf("is at %v, ahead", skipped)) {
			c.w.fail("the connector %s has failed: %s", j.Name, j.Failure)
		}
		c.source.restoreSlot()
	case j.State == jobstate.Paused && (c.w.healed || c.rng.IntN(3) == 0):
	case !c.w.healed && !c.calm && c.rng.IntN(50) == 0:
		restart.Paused = c.rng.IntN(2) == 0
	default:
		return nil
	}
	c.w.note("the operator restarts or pauses (%v) the connector %s", restart.Paused, j.Name)
	return restart
}

// enqueue adds some messages with few keys to the queue.
func (c *connectClient) enqueue(p *process, queue *shard.Partition) {
	var b record.Builder
	count := 1 + c.rng.IntN(3)
	for range count {
		b.Add(record.Record{Timestamp: record.NoTimestamp, Key: []byte(strconv.Itoa(c.rng.IntN(4))), Value: []byte("call")})
	}
	batch, _ := b.Batch() // it is small
	queue.AppendAnywhere(&shard.Append{Batch: batch, Done: func(a *shard.Append) {
		for i := 0; i < count && a.Err == nil && !p.over(); i++ {
			c.calls = append(c.calls, a.Base+record.Offset(i))
		}
	}})
}
