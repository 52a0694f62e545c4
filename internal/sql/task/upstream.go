package task

import (
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// Chain connects a task, or a client's query, to the writers of the query's sources (ADR 46). It is not safe
// for concurrent use.
type Chain struct {
	kind   *Kind
	tenant string
	plan   *plan.Plan
	// sources is as in Spec. derived says for each stage whether a query has written it, and is nil until needed.
	sources []record.TopicID
	derived []bool
	wake    func()
	feeds   []*sourceRounds
	closed  atomic.Bool
}

// NewChain returns the chain of a query. sources has the topic of each stage, or 0. wake is called on any
// goroutine when a round or a barrier has arrived, and must not block. Close must be called.
func (k *Kind) NewChain(tenant string, p *plan.Plan, sources []record.TopicID, wake func()) *Chain {
	return &Chain{kind: k, tenant: tenant, plan: p, sources: sources, wake: wake}
}

// Close ends the rounds, and the waits for captured tables.
func (c *Chain) Close() {
	c.closed.Store(true)
	for _, f := range c.feeds {
		f.sampler.remove(f)
	}
	c.feeds = nil
}

// follows reports whether a stage reads a topic whose writers count.
func (c *Chain) follows(stage int) bool {
	if c.derived == nil {
		for i, s := range c.plan.Stages {
			c.derived = append(c.derived, s.Source != nil && c.kind.isDerived(c.tenant, s.Source, c.sources[i]))
		}
	}
	return c.derived[stage] || len(c.kind.writers().bySink[c.sources[stage]]) > 0
}

// Feed returns the rounds for one source task.
func (c *Chain) Feed(id exec.TaskID) exec.Rounds {
	return &sourceRounds{chain: c, id: id, source: c.plan.Stages[id.Stage].Source}
}

// sourceRounds implements exec.Rounds.
type sourceRounds struct {
	chain  *Chain
	id     exec.TaskID
	source *plan.Source
	// sampler is nil until the task needs rounds. Those before the number first may be from before a recovery.
	sampler *sampler
	first   uint64
}

// Chained implements exec.Rounds.
func (f *sourceRounds) Chained() bool { return f.chain.follows(f.id.Stage) }

// Request implements exec.Rounds.
func (f *sourceRounds) Request() uint64 {
	if c := f.chain; f.sampler == nil {
		f.sampler, c.feeds = c.kind.samplerOf(c.sources[f.id.Stage]), append(c.feeds, f)
		f.sampler.add(f)
		f.first = f.sampler.request()
		return f.first
	}
	return f.sampler.request()
}

// Latest implements exec.Rounds.
func (f *sourceRounds) Latest() *exec.Round {
	if f.sampler == nil {
		f.Request()
	}
	switch r := f.sampler.latest.Load(); {
	case r == nil || r.Number < f.first:
	case r.Writers != f.chain.kind.writers().version(f.sampler.topic) || f.id.Index >= len(r.Ends):
		f.first = f.Request()
	default:
		return r
	}
	return nil
}

// barrier is a request for the ends of a query's sources that includes their writers.
type barrier struct {
	chain *Chain
	// stage is that of the task that asks.
	stage int
	// outcome is nil while an attempt is under way.
	outcome atomic.Pointer[barrierOutcome]
	// held means that the last attempt met a stopped writer.
	held bool
}

type barrierOutcome struct {
	ends []exec.SourceOffset
	err  error
	at   time.Duration
}

// RequestEnds starts a barrier for a stage, and returns exec.Env.Ends for it. It returns nil if no source has writers.
func (c *Chain) RequestEnds(stage int) func() ([]exec.SourceOffset, bool) {
	if b := c.newBarrier(stage); b != nil {
		return b.ends
	}
	return nil
}

func (c *Chain) awaits(stage int) bool {
	return c.follows(stage) || c.kind.hasWriters(c.sources[stage])
}

func (c *Chain) newBarrier(asking int) *barrier {
	for stage := range c.sources {
		if c.awaits(stage) {
			b := &barrier{chain: c, stage: asking}
			b.attempt()
			return b
		}
	}
	return nil
}

func (b *barrier) attempt() {
	c, k := b.chain, b.chain.kind
	b.outcome.Store(nil)
	finish := func(ends [][]record.Offset, err error) {
		o := &barrierOutcome{err: err, at: k.opts.Clock.Mono()}
		for stage := range ends {
			for index, end := range ends[stage] {
				o.ends = append(o.ends, exec.SourceOffset{Task: exec.TaskID{Stage: stage, Index: index}, Offset: end})
			}
		}
		b.outcome.Store(o)
		c.wake()
	}
	awaited := make([]bool, len(c.sources)) // c.awaits may only be called on this goroutine
	for stage := range awaited {
		awaited[stage] = c.awaits(stage)
	}
	c.awaitCaptures(b.stage, func(err error) {
		if err != nil {
			finish(nil, err)
			return
		}
		k.sourceEnds(k.opts.Asker.Ask, c.sources, func(stage int) bool { return awaited[stage] }, finish)
	})
}

// ends is exec.Env.Ends. It repeats an attempt that has failed.
func (b *barrier) ends() ([]exec.SourceOffset, bool) {
	o := b.outcome.Load()
	if o == nil {
		return nil, false
	}
	delay := askDelay
	b.held = errors.Is(o.err, errHeld)
	if b.held {
		delay = longestPollDelay
	}
	if o.err != nil && b.chain.kind.opts.Clock.Mono() >= o.at+delay {
		b.attempt()
	}
	return o.ends, o.err == nil
}

// HeldBy passes done the paused and failed queries that have unread input, and whose results reach one of some
// topics. It leaves out those whose shards do not answer. done is called as by Asker.Ask.
func (k *Kind) HeldBy(topics []record.TopicID, done func([]*job.Job)) {
	x, ask := k.writers(), k.opts.Asker.Ask
	stopped := slices.DeleteFunc(x.above(topics), func(w writer) bool { return !k.isStopped(w) })
	behind := make([]*job.Job, len(stopped))
	together(len(stopped), func(error) {
		done(slices.DeleteFunc(behind, func(j *job.Job) bool { return j == nil }))
	}, func(i int, done func(error)) {
		w := k.newWriterState(x, stopped[i])
		k.sourceEnds(ask, w.spec.Sources, func(int) bool { return false }, func(ends [][]record.Offset, endsErr error) {
			w.readMarks(ask, func(err error) {
				w.inputs = ends
				if err == nil && endsErr == nil && w.isBehind() {
					behind[i] = w.Job
				}
				done(nil)
			})
		})
	})
}

// upstream implements exec.Upstream for a task of a persistent query.
type upstream struct {
	exec.Rounds
	env *environment
	// scanned is nil until the first scan.
	scanned *job.Input
}

// Scan implements exec.Upstream.
func (u *upstream) Scan(from record.Offset) (_ exec.Input, err error) {
	if e := u.env; u.scanned == nil {
		if u.scanned, err = e.job.Read(e.spec.Sources[e.id.Stage], e.id.Index); err != nil {
			return nil, err
		}
	}
	u.scanned.SeekTo(max(from, u.scanned.Start()))
	return &input{Input: u.scanned}, nil
}

// EndScan implements exec.Upstream. A flush waits until every input has reached its end.
func (u *upstream) EndScan() { u.scanned.SeekTo(math.MaxInt64) }
