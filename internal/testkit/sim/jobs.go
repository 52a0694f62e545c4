package sim

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/testkit/jobtest"
)

// jobPlan is a job with its topics and its check. To simulate another kind of job, add the kind to
// process.startJobs and a plan to jobPlans.
type jobPlan struct {
	name string
	// topics are the job's source and then its sinks.
	topics []metadata.NewTopic
	define func(topics []*shard.Topic) *jobstate.Create
	// input returns the n-th record for the source.
	input func(n int) record.Record
	// verify checks the values in one sink against those in the source.
	verify func(inputs, outputs []string) error
}

func jobPlans() []*jobPlan {
	forever, queue := []metadata.Config{{Name: "retention.ms", Value: "-1"}}, queues.DefaultQueueSettings()
	return []*jobPlan{{
		name: "counting",
		topics: []metadata.NewTopic{
			{Name: "to-count", Partitions: 2, Replication: -1, Config: forever},
			{Name: "counted", Partitions: 2, Replication: -1, Config: forever},
			{Name: "counted-elsewhere", Partitions: 1, Replication: -1, Config: forever},
			{Name: "counted-queue", Partitions: 1, Replication: -1, Queue: &queue},
		},
		define: func(t []*shard.Topic) *jobstate.Create { return jobtest.Define("counting", t[0], t[1:]...) },
		input:  func(n int) record.Record { return record.Record{Timestamp: -1, Value: fmt.Append(nil, n)} },
		verify: jobtest.Verify,
	}}
}

// startJobs starts the job runtime, with tiny limits so that back-pressure is common.
func (p *process) startJobs(c clock.Clock, logger *slog.Logger) {
	w := p.n.w
	p.jobs = job.Start(job.Options{
		Broker: p.broker, Kinds: map[string]job.Kind{jobtest.KindName: jobtest.Count{Broker: p.broker}}, Clock: c, Logger: logger,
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
}

func (w *world) makeJobActors() (clients []*jobClient) {
	for _, plan := range jobPlans() {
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
			p.broker.Metadata.ChangeJob(cmd, func(*job.Job, error) { done() })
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

// topics returns a node's view of the plan's topics, or nil if one is missing.
func (c *jobClient) topics(p *process) (topics []*shard.Topic) {
	for _, plan := range c.plan.topics {
		t := p.broker.Metadata.Topic(plan.Name)
		if t == nil {
			return nil
		}
		topics = append(topics, t)
	}
	return topics
}

func (c *jobClient) create(p *process, done func()) {
	meta, topics := p.broker.Metadata, c.topics(p)
	if topics == nil {
		meta.CreateTopics(c.plan.topics, false, func([]metadata.TopicResult) { done() })
		return
	}
	cmd := c.plan.define(topics)
	meta.ChangeJob(cmd, func(*job.Job, error) {
		if j := meta.Jobs().Jobs.Named("", cmd.Kind, cmd.Name); j != nil && !p.over() {
			c.id = j.ID
		}
		done()
	})
}

// feed appends a few inputs. The outcome does not matter, since the check reads the source.
func (c *jobClient) feed(p *process, done func()) {
	topics := c.topics(p)
	var b record.Builder
	for range 1 + c.w.clients.IntN(6) {
		c.sent++
		b.Add(c.plan.input(c.sent))
	}
	batch, err := b.Batch()
	if topics == nil || err != nil {
		done()
		return
	}
	partitions := topics[0].Partitions
	partitions[c.w.clients.IntN(len(partitions))].AppendAnywhere(&shard.Append{Batch: batch, Done: func(*shard.Append) { done() }})
}

// refuteFailure fails the run if the job has failed: no fault of the cluster may cause that.
func (c *jobClient) refuteFailure(p *process) {
	if j := p.broker.Metadata.Jobs().Jobs.Job(c.id); j != nil && j.State == jobstate.Failed {
		c.w.fail("the job %s has failed: %s", j.Name, j.Failure)
	}
}

func (c *jobClient) flush(p *process, done func()) {
	c.refuteFailure(p)
	p.broker.Metadata.ChangeJob(&jobstate.SetPaused{ID: c.id}, func(*job.Job, error) {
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
	var values [][]string
	for _, t := range c.topics(p) {
		v, err := jobtest.Values(t)
		if err != nil {
			return // the disk is damaged; another node is asked
		}
		values = append(values, v)
	}
	for i, outputs := range values[1:] {
		if err := c.plan.verify(values[0], outputs); err != nil {
			c.w.fail("%s: %v", c.plan.topics[i+1].Name, err)
		}
	}
	c.w.note("the job %s has processed %d records", c.plan.name, len(values[0]))
	c.checked = true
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
