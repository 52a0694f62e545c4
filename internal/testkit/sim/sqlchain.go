package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// chainBugs are the planted bugs that only runs with Options.Chains can catch.
var chainBugs = []fault.Bug{fault.EndsBeforeDelivery, fault.StaleWriterIdleness, fault.SecondWriterIgnored, fault.ShallowBarrier}

// OnlyChains returns the options with one random chain of SQL queries in place of all other clients.
func (o Options) OnlyChains() Options {
	o = o.OnlySQL()
	o.Chains, o.Shards, o.Level, o.Upgrades = true, max(o.Shards, 2), memberstate.HighestLevel, false
	return o
}

// chainClient feeds the sources of a chain, creates its queries meanwhile, and pauses them now and then. At the
// end it flushes them in order, and checks the last sink at once.
type chainClient struct {
	// jobClient.id is the job of the current request.
	jobClient
	chain   *chain
	queries []task.Query
	// sources lists the topics that the chain reads, and ids the jobs that exist.
	sources []int
	ids     []job.ID
	// time is the latest timestamp. unacked is sent one batch at a time, so that the sources stay in order.
	time      int64
	unacked   []chainBatch
	sequences map[[2]int]int32
	// closing means that the last records are queued. flushed counts the jobs that were flushed after them.
	closing bool
	flushed int
	// paused is the job that may be paused, or 0.
	paused job.ID
}

// chainBatch is a batch of an idempotent producer.
type chainBatch struct {
	ackedInputs
	bytes []byte
}

// startChain starts the client of the chain that a seed chooses.
func (w *world) startChain(seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0xc4a1))
	c := &chainClient{chain: randomChain(rng), sequences: map[[2]int]int32{}}
	c.chain.merges = mergesChanges(seed)
	c.w, c.plan = w, &jobPlan{name: "chain", sources: len(chainSources), verify: c.chain.verify}
	if err := c.planQueries(rng); err != nil {
		w.fail("planning a chain: %v", err)
		return
	}
	for i, name := range chainSources {
		if slices.ContainsFunc(c.chain.links, func(l chainLink) bool { return strings.Contains(l.from, name) }) {
			c.sources = append(c.sources, i)
			for key := 0; key < chainKeys && isTable(name); key++ { // a join may use a key's first row for older records
				c.queue(i, key%int(c.plan.topics[i].Partitions), c.record(key, 0))
			}
		}
	}
	if slices.ContainsFunc(c.chain.links, func(l chainLink) bool { return l.sink == countsTable }) { // so each group needs a first row too
		var first []record.Record
		for g := range chainKeys {
			first = append(first, record.Record{Key: fmt.Append(nil, g), Value: fmt.Appendf(nil, "%d,0", g)})
		}
		c.queue(0, 0, first...)
	}
	w.actors = append(w.actors, c)
	w.every(200*time.Millisecond, c.tick)
}

func (c *chainClient) planQueries(rng *rand.Rand) error {
	sandbox, names := local.NewSandbox(0, local.Tuning{}), slices.Clone(chainSources)
	for _, l := range slices.Backward(c.chain.links) {
		if !slices.Contains(names, l.sink) {
			names = append(names, l.sink)
		}
	}
	script := []string{"SET 'auto.offset.reset'='earliest';"}
	for i, name := range names {
		partitions := 1 + rng.IntN(2)
		if i < len(chainSources) {
			kind, key := "STREAM", "KEY"
			partitions++
			if isTable(name) {
				kind, key = "TABLE", "PRIMARY KEY"
			}
			script = append(script, fmt.Sprintf("CREATE %s %s (id STRING %s, g STRING, n BIGINT) WITH (KAFKA_TOPIC='%[2]s', VALUE_FORMAT='DELIMITED');", kind, name, key))
		}
		c.plan.topics = append(c.plan.topics, metadata.NewTopic{
			Name:        name,
			Partitions:  int32(partitions),
			Replication: -1,
			Config:      c.w.jobTopicConfig(),
		})
		if err := sandbox.CreateTopic(plan.Topic{Name: name, Partitions: partitions}); err != nil {
			return err
		}
	}
	for _, l := range c.chain.links {
		idle := 24 * time.Hour
		if l.mayIdle && !c.chain.skewed {
			idle = []time.Duration{300 * time.Millisecond, 2 * time.Second, 5 * time.Second}[rng.IntN(3)]
		}
		statement := l.statement()
		if isTable(l.sink) && !c.chain.merges { // a join needs every change of its table
			statement = everyChange + statement + "UNSET 'cache.max.bytes.buffering';"
		}
		script = append(script, fmt.Sprintf("SET 'polylog.idle.ms'='%d'; %s", idle.Milliseconds(), statement))
		c.w.note("chain: %s", script[len(script)-1])
	}
	_, err := sandbox.Execute(strings.Join(script, "\n"))
	for i, q := range sandbox.Queries() {
		c.queries = append(c.queries, task.Query{Plan: q.Plan, Statement: c.chain.links[i].statement()})
	}
	return err
}

func (c *chainClient) tick() {
	switch rng := c.w.clients; {
	case c.checked || c.waiting > 0:
	case len(c.unacked) > 0:
		c.request(c.send)
	case len(c.ids) < len(c.queries) && (c.ending || rng.IntN(25) == 0):
		c.request(c.createNext)
	case c.ending && !c.closing:
		c.queueLast()
	case c.ending:
		c.request(c.flushNext)
	case len(c.ids) > 0 && rng.IntN(70) == 0:
		c.request(c.pauseOrResume)
	case rng.IntN(30) == 0:
		for range 1 + rng.IntN(4) {
			c.queueRandom()
		}
	}
}

func (c *chainClient) record(key int, time int64) record.Record {
	return record.Record{Timestamp: time, Key: fmt.Append(nil, key), Value: fmt.Appendf(nil, "%d,%d", c.w.clients.IntN(chainKeys), time)}
}

func (c *chainClient) queueRandom() {
	rng := c.w.clients
	source := c.sources[rng.IntN(len(c.sources))]
	partitions := int(c.plan.topics[source].Partitions)
	partition, lead := rng.IntN(partitions), int64(0)
	if c.chain.skewed {
		lead = int64(partition) * 20_000
	}
	var records []record.Record
	for range 1 + rng.IntN(4) {
		key := rng.IntN(chainKeys)
		c.time += 1 + rng.Int64N(2000)
		if isTable(chainSources[source]) {
			key += partition - key%partitions
		}
		records = append(records, c.record(key, c.time+lead))
	}
	c.queue(source, partition, records...)
}

// queueLast gives each partition of a stream a record that closes all earlier windows.
func (c *chainClient) queueLast() {
	c.closing = true
	for _, source := range c.sources {
		for partition := 0; partition < int(c.plan.topics[source].Partitions) && !isTable(chainSources[source]); partition++ {
			c.queue(source, partition, c.record(0, chainHorizon))
		}
	}
}

func (c *chainClient) queue(source, partition int, records ...record.Record) {
	h, at := record.Template(record.None), [2]int{source, partition}
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = 1, 0, c.sequences[at]
	c.sequences[at] += int32(len(records))
	var b record.Builder
	b.Reset(h)
	for _, r := range records {
		b.Add(r)
	}
	bytes, err := b.Batch()
	if err != nil {
		c.w.fail("building a batch: %v", err)
	}
	c.unacked = append(c.unacked, chainBatch{ackedInputs{source: source, partition: partition, records: records}, bytes})
}

// lacksTopics reports whether a node lacks one of the topics. It then creates them, and calls done.
func (c *chainClient) lacksTopics(p *process, done func()) bool {
	lacks := c.plan.topicsAt(p) == nil
	if lacks {
		p.broker.Metadata.CreateTopics(nil, c.plan.topics, false, func([]metadata.TopicResult) { done() })
	}
	return lacks
}

// send appends the queued batches, until one fails.
func (c *chainClient) send(p *process, done func()) {
	if len(c.unacked) == 0 {
		done()
		return
	}
	if c.lacksTopics(p, done) {
		return
	}
	b, number := c.unacked[0], len(c.acked)
	c.plan.topicsAt(p)[b.source].Partitions[b.partition].AppendAnywhere(&shard.Append{
		Batch: slices.Clone(b.bytes),
		Done: func(a *shard.Append) {
			if a.Err != nil || p.over() || number != len(c.acked) {
				done()
				return
			}
			b.base = a.Base
			c.acked, c.unacked = append(c.acked, b.ackedInputs), c.unacked[1:]
			p.later(time.Millisecond, func() { c.send(p, done) })
		},
	})
}

func (c *chainClient) createNext(p *process, done func()) {
	meta, number := p.broker.Metadata, min(len(c.ids), len(c.queries)-1)
	if c.lacksTopics(p, done) {
		return
	}
	defineQuery(p, fmt.Sprint("link-", number), c.queries[number], func(cmd *jobstate.Create) {
		if cmd == nil {
			done()
			return
		}
		meta.ChangeJob(nil, cmd, func(*job.Job, error) {
			if j := meta.Jobs().Jobs.Named("", cmd.Kind, cmd.Name); j != nil && !p.over() && number == len(c.ids) {
				c.ids = append(c.ids, j.ID)
				c.w.note("chain: %s is created", j.Name)
			}
			done()
		})
	})
}

func (c *chainClient) pauseOrResume(p *process, done func()) {
	cmd := &jobstate.SetPaused{ID: c.paused, Paused: c.paused == 0}
	if cmd.Paused {
		cmd.ID = c.ids[c.w.clients.IntN(len(c.ids))]
	}
	c.id, c.paused = cmd.ID, cmd.ID
	c.refuteFailure(p)
	c.w.note("chain: job %d paused=%t", cmd.ID, cmd.Paused)
	p.broker.Metadata.ChangeJob(nil, cmd, func(_ *job.Job, err error) {
		if err == nil && !cmd.Paused {
			c.paused = 0
		}
		done()
	})
}

func (c *chainClient) flushNext(p *process, done func()) {
	number := c.flushed
	c.id = c.ids[number]
	if number == len(c.ids)-1 {
		c.flush(p, done)
		return
	}
	c.refuteFailure(p)
	p.broker.Metadata.ChangeJob(nil, &jobstate.SetPaused{ID: c.id}, func(*job.Job, error) {
		p.jobs.Flush(c.ids[number], func(err error) {
			if err != nil {
				done()
				return
			}
			c.readReports(p, number, func(err error) {
				if err == nil && !p.over() {
					c.flushed = max(c.flushed, number+1)
				}
				done()
			})
		})
	})
}

// readReports notes whether a flushed query reports that a join may have missed a past row of a table that merges changes.
func (c *chainClient) readReports(p *process, number int, done func(error)) {
	if !c.chain.merges {
		done(nil)
		return
	}
	p.jobs.Status(c.ids[number], func(s *job.Status, err error) {
		var l task.Losses
		if err == nil {
			l, err = task.LossesOf(c.queries[number].Plan, s)
		}
		if err == nil && !p.over() && l.Merged+l.Unordered+l.SlightlyUnordered > 0 {
			c.w.note("chain: link-%d reports %+v", number, l)
			c.chain.reported = true
		}
		done(err)
	})
}
