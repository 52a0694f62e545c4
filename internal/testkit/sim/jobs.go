package sim

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/testkit/jobtest"
)

// jobPlan is a job with its topics and its check. To simulate another kind of job, add the kind to
// process.startJobs and a plan to jobPlans.
type jobPlan struct {
	name string
	// topics are the job's sources, of which there is the given number, and then its sinks.
	topics  []metadata.NewTopic
	sources int
	// define passes done the job, or nil if it should be called again.
	define func(p *process, done func(*jobstate.Create))
	// backfill, unless it is 0, is the number of all inputs. They are sent before the job is created.
	backfill int
	// input returns the n-th record of all sources, for one of a source's partitions.
	input func(rng *rand.Rand, source, partition, partitions, n int) record.Record
	// verify checks the sinks against the sources. Its argument is in the order of topics.
	verify func(topics []topicRecords) error
}

// topicRecords holds the records of each partition of a topic.
type topicRecords [][]record.Record

func (t topicRecords) values() (values []string) {
	for _, r := range slices.Concat(t...) {
		values = append(values, string(r.Value))
	}
	return values
}

func (t topicRecords) equal(other topicRecords) bool {
	return slices.EqualFunc(t, other, func(a, b []record.Record) bool {
		return slices.EqualFunc(a, b, func(x, y record.Record) bool { return x.Timestamp == y.Timestamp && sameContent(x, y) })
	})
}

func sameContent(a, b record.Record) bool {
	return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
}

func keptForever() []metadata.Config { return []metadata.Config{{Name: "retention.ms", Value: "-1"}} }

// jobTopicConfig returns the settings of a job's sources and sinks. Their records are tiny, so with
// object storage a node keeps only those of the last seconds.
func (w *world) jobTopicConfig() []metadata.Config {
	if w.o.Tiers {
		return append(keptForever(), metadata.Config{Name: "local.retention.bytes", Value: "512"})
	}
	return keptForever()
}

func (w *world) jobPlans() []*jobPlan {
	forever, queue := w.jobTopicConfig(), queues.DefaultQueueSettings()
	counting := &jobPlan{
		name: "counting",
		topics: []metadata.NewTopic{
			{Name: "to-count", Partitions: 2, Replication: -1, Config: forever},
			{Name: "counted", Partitions: 2, Replication: -1, Config: forever},
			{Name: "counted-elsewhere", Partitions: 1, Replication: -1, Config: forever},
			{Name: "counted-queue", Partitions: 1, Replication: -1, Queue: &queue},
		},
		sources: 1,
		input: func(_ *rand.Rand, _, _, _, n int) record.Record {
			return record.Record{Timestamp: -1, Value: fmt.Append(nil, n)}
		},
	}
	counting.define = func(p *process, done func(*jobstate.Create)) {
		t := counting.topicsAt(p)
		create := jobtest.Define("counting", t[0], t[1:]...)
		if w.o.scales() || w.o.Seed%4 == 0 { // its sources are then read from other nodes
			jobtest.Displace(create, p.broker.Shards())
		}
		done(create)
	}
	counting.verify = func(topics []topicRecords) error {
		for i, sink := range topics[1:] {
			if err := jobtest.Verify(topics[0].values(), sink.values()); err != nil {
				return fmt.Errorf("%s: %w", counting.topics[i+1].Name, err)
			}
		}
		return nil
	}
	return []*jobPlan{counting}
}

// startJobs starts the job runtime, with tiny limits so that back-pressure is common.
func (p *process) startJobs(c clock.Clock, logger *slog.Logger) {
	w := p.n.w
	kinds := map[string]job.Kind{
		jobtest.KindName: jobtest.Count{Broker: p.broker},
		task.KindName:    p.sqlKind(c, logger),
		mirror.KindName:  p.mirrorKind(c, logger),
	}
	p.addConnectors(kinds, c, logger)
	p.jobs = job.Start(job.Options{
		Broker: p.broker, Kinds: kinds, Clock: c, Logger: logger, Memory: w.jobMemory(),
		Workers: 1, CommitBytes: 64, InboxBytes: 256, OutboxBytes: 1024, Asker: unreliableAsker{p, job.LocalAsker(p.broker)},
		Go: func(work func()) {
			p.later(max(upTo(w.clients, 2*time.Millisecond), p.workerStalled-w.clock.Mono()), work)
		},
	})
}

// unreliableAsker delays requests, and loses some of their answers.
type unreliableAsker struct {
	p     *process
	local job.Asker
}

func (a unreliableAsker) Ask(request job.Request, done func(job.Answer, error)) {
	w := a.p.n.w
	a.p.later(upTo(w.clients, 20*time.Millisecond), func() {
		a.local.Ask(request, func(answer job.Answer, err error) {
			if w.clients.IntN(10) == 0 {
				answer, err = job.Answer{}, broker.ErrUnavailable
			}
			done(answer, err)
		})
	})
}

// jobClient creates a job, feeds it, and sometimes pauses it. At the end it flushes the job, and
// checks the sinks at the moment when the flush is answered.
type jobClient struct {
	w    *world
	plan *jobPlan
	id   job.ID
	// sent counts the inputs, and waiting the requests without an outcome.
	sent, waiting   int
	ending, checked bool
	acked           []ackedInputs
	// restored is set in a restored cluster, which lacks the inputs after its cut.
	restored bool
}

// ackedInputs is a batch that a source has acknowledged.
type ackedInputs struct {
	source, partition int
	base              record.Offset
	records           []record.Record
}

func (w *world) makeJobActors() (clients []*jobClient) {
	for _, plan := range w.jobPlans() {
		c := &jobClient{w: w, plan: plan}
		w.actors, clients = append(w.actors, c), append(clients, c)
	}
	return clients
}

func (c *jobClient) begin()  { c.w.every(300*time.Millisecond, c.tick) }
func (c *jobClient) finish() { c.ending = true }

func (c *jobClient) busy() string {
	if c.checked {
		return ""
	}
	return "the job " + c.plan.name + " is not flushed"
}

func (c *jobClient) tick() {
	switch {
	case c.checked || c.waiting > 0 && (c.id == 0 || c.ending):
	case c.id == 0:
		c.request(c.create)
	case c.ending:
		c.request(c.flush)
	case c.w.clients.IntN(20) == 0:
		cmd := &jobstate.SetPaused{ID: c.id, Paused: c.w.clients.IntN(4) == 0}
		c.request(func(p *process, done func()) {
			c.refuteFailure(p)
			p.broker.Metadata.ChangeJob(nil, cmd, func(*job.Job, error) { done() })
		})
	default:
		c.request(c.feed)
	}
}

// request runs an operation at a random node.
func (c *jobClient) request(do func(p *process, done func())) {
	n, ended := c.w.randomNode(), func() { c.waiting-- }
	c.waiting++
	c.w.ask(n, 15*time.Second, func(_ *broker.Broker, reply func(func())) { do(n.process, func() { reply(ended) }) }, ended)
}

// topicsAt returns a node's view of the plan's topics, or nil if one is missing.
func (j *jobPlan) topicsAt(p *process) (topics []*shard.Topic) {
	for _, plan := range j.topics {
		t := p.broker.Metadata.Topic(plan.Name)
		if t == nil {
			return nil
		}
		topics = append(topics, t)
	}
	return topics
}

func (c *jobClient) create(p *process, done func()) {
	meta, topics := p.broker.Metadata, c.plan.topicsAt(p)
	if topics == nil {
		meta.CreateTopics(nil, c.plan.topics, false, func([]metadata.TopicResult) { done() })
		return
	}
	if c.sent < c.plan.backfill {
		c.feed(p, done)
		return
	}
	c.plan.define(p, func(cmd *jobstate.Create) {
		if cmd == nil {
			done()
			return
		}
		meta.ChangeJob(nil, cmd, func(*job.Job, error) {
			if j := meta.Jobs().Jobs.Named("", cmd.Kind, cmd.Name); j != nil && !p.over() {
				c.id = j.ID
			}
			done()
		})
	})
}

// feed appends some inputs. It does not repeat a failed append, since the check reads the sources.
func (c *jobClient) feed(p *process, done func()) {
	topics, rng := c.plan.topicsAt(p), c.w.clients
	if topics == nil || c.plan.backfill > 0 && c.sent >= c.plan.backfill {
		done()
		return
	}
	source := rng.IntN(c.plan.sources)
	partitions := topics[source].Partitions
	partition := rng.IntN(len(partitions))
	var b record.Builder
	var records []record.Record
	for range 1 + rng.IntN(max(6, c.plan.backfill/40)) {
		c.sent++
		r := c.plan.input(rng, source, partition, len(partitions), c.sent)
		records = append(records, r)
		b.Add(r)
	}
	batch, err := b.Batch()
	if err != nil {
		c.w.fail("building a batch: %v", err)
	}
	partitions[partition].AppendAnywhere(&shard.Append{Batch: batch, Done: func(a *shard.Append) {
		if a.Err == nil && !p.over() {
			c.acked = append(c.acked, ackedInputs{source, partition, a.Base, records})
		}
		done()
	}})
}

// verifySources checks that a read of the sources has returned each acknowledged input at its offset.
// Otherwise the job and its check could miss the same records.
func (c *jobClient) verifySources(topics []topicRecords) error {
	for _, a := range c.acked {
		read, end := topics[a.source][a.partition], int(a.base)+len(a.records)
		if c.restored && int(a.base) >= len(read) {
			continue
		}
		if end > len(read) || !slices.EqualFunc(read[a.base:end], a.records, sameContent) {
			return fmt.Errorf("%s/%d lacks the records that it has acknowledged at offset %d", c.plan.topics[a.source].Name, a.partition, a.base)
		}
	}
	return nil
}

// refuteFailure fails the run if the job has failed: no fault of the cluster may cause that.
func (c *jobClient) refuteFailure(p *process) {
	if j := p.broker.Metadata.Jobs().Jobs.Job(c.id); j != nil && j.State == jobstate.Failed {
		c.w.fail("the job %s has failed: %s", j.Name, j.Failure)
	}
}

func (c *jobClient) flush(p *process, done func()) {
	c.refuteFailure(p)
	p.broker.Metadata.ChangeJob(nil, &jobstate.SetPaused{ID: c.id}, func(*job.Job, error) {
		p.jobs.Flush(c.id, func(err error) {
			if err != nil {
				done()
				return
			}
			c.afterBarriers(p, p.broker.Shards(), func(err error) {
				if err == nil && !p.over() && !p.n.damaged && !c.checked {
					c.check(p)
				}
				done()
			})
		})
	})
}

func (c *jobClient) afterBarriers(p *process, shards []record.ShardID, done func(error)) {
	if len(shards) == 0 {
		done(nil)
		return
	}
	p.broker.ReadBarrier(shards[0], func(err error) {
		if err != nil {
			done(err)
			return
		}
		c.afterBarriers(p, shards[1:], done)
	})
}

func (c *jobClient) check(p *process) {
	var topics []topicRecords
	for _, t := range c.plan.topicsAt(p) {
		t = c.w.readable(t)
		if t == nil {
			return // another flush follows
		}
		records, err := jobtest.Records(t)
		if err != nil {
			return // the disk is damaged or the bucket has just failed; another flush follows
		}
		topics = append(topics, records)
	}
	if err := errors.Join(c.verifySources(topics), c.plan.verify(topics)); err != nil {
		c.w.fail("the job %s: %v", c.plan.name, err)
	}
	results := len(slices.Concat(topics[c.plan.sources]...))
	c.w.note("the job %s has written %d records", c.plan.name, results)
	c.w.cover.JobResults += results
	c.checked = true
}

// readable returns a topic for jobtest.Records, with the leaders' partitions in the place of the
// remote ones. It returns nil if such a leader is missing, or may lack what is committed. A leader
// with flipped bits will do, since a read of them fails: node.damaged is cleared only after all
// clients have finished, so a client must not wait for that.
func (w *world) readable(t *shard.Topic) *shard.Topic {
	held := &shard.Topic{Name: t.Name, Partitions: slices.Clone(t.Partitions)}
	for i, p := range t.Partitions {
		if p.Replica() != nil {
			continue
		}
		leader := w.leader(p.Shard())
		if leader == nil || leader.id != p.Leader() || !leader.host.Group(p.Shard()).Status().Ready {
			return nil
		}
		held.Partitions[i] = leader.partition(p.ID())
		if held.Partitions[i] == nil {
			return nil
		}
	}
	return held
}

// moveBusyJobs runs jobs while the leadership of all shards moves to another node and back. The
// first leader's worker is stalled meanwhile, so its tasks do not notice and must be fenced.
func (w *world) moveBusyJobs() {
	for _, c := range w.makeJobActors() {
		c.begin()
	}
	w.every(6*time.Second, func() {
		first, other := w.leader(1), w.randomNode()
		if first == nil || w.healed {
			return
		}
		first.workerStalled = w.clock.Mono() + 4*time.Second
		w.after(700*time.Millisecond, func() { w.transfer(other.id) })
		w.after(3*time.Second, func() { w.transfer(first.id) })
	})
}
