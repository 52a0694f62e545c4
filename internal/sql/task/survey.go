package task

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// errOutdated ends a survey whose answers may no longer fit together. The caller starts another.
var errOutdated = errors.New("the queries, their topics or their shards have changed")

// errHeld is the outcome of a barrier that cannot be reached until a user acts, or while sampler.awaitsReaders.
var errHeld = errors.New("a paused or failed query has unread input")

// step is an operation that calls done once, on any goroutine and possibly before it returns.
type step func(done func(error))

// inOrder runs steps one after another, until one fails.
func inOrder(done func(error), steps ...step) {
	steps[0](func(err error) {
		if err != nil || len(steps) == 1 {
			done(err)
		} else {
			inOrder(done, steps[1:]...)
		}
	})
}

// together starts n operations, and passes done their errors when all have ended.
func together(n int, done func(error), start func(i int, done func(error))) {
	var mu sync.Mutex
	var failure error
	waiting := n + 1
	ended := func(err error) {
		mu.Lock()
		failure, waiting = errors.Join(failure, err), waiting-1
		last := waiting == 0
		mu.Unlock()
		if last {
			done(failure)
		}
	}
	for i := range n {
		start(i, ended)
	}
	ended(nil)
}

// survey computes one exec.Round of a topic. It waits for the writers that run, but never for a stopped one.
type survey struct {
	*sampler
	// complete makes the survey wait for all tasks, and not only for the idle ones.
	complete bool

	index   *writerIndex
	writers []*writerState
	// topics are the sink and the writers' sources, and recoveries the counts of their shards.
	topics     []*shard.Topic
	recoveries map[record.ShardID]uint32
	round      exec.Round
}

// survey passes done a round that begins after the call, without a Number.
func (s *sampler) survey(complete bool, done func(*exec.Round, error)) {
	v := &survey{sampler: s, complete: complete}
	inOrder(func(err error) { done(&v.round, err) }, v.findWriters, v.awaitDropped, v.readMarks, v.confirm, v.awaitDelivery, v.readEnds)
}

func (v *survey) findWriters(done func(error)) {
	k := v.kind
	k.opts.Asker.Ask(job.CurrentDefinitions{}, func(_ job.Answer, err error) {
		v.index = k.writers()
		v.round.Writers = v.index.version(v.topic)
		sink := k.opts.Broker.Jobs.Topic(v.topic)
		if err != nil || sink == nil {
			done(errOutdated)
			return
		}
		v.topics = []*shard.Topic{sink}
		for _, w := range v.index.bySink[v.topic] {
			v.writers, v.topics = append(v.writers, k.newWriterState(v.index, w)), slices.AppendSeq(v.topics, w.spec.topics(k.opts.Broker))
			v.round.Untimed = v.round.Untimed || w.spec.Plan.Sink.Timestamp != nil
			if fault.On(fault.SecondWriterIgnored) {
				break
			}
		}
		v.recoveries = countRecoveries(slices.Values(v.topics))
		done(nil)
	})
}

func (v *survey) outdated() bool {
	k := v.kind
	return k.closed.Load() || k.writers().version(v.topic) != v.round.Writers ||
		!maps.Equal(v.recoveries, countRecoveries(slices.Values(v.topics))) ||
		slices.ContainsFunc(v.topics, func(t *shard.Topic) bool { return k.opts.Broker.Jobs.Topic(t.ID) == nil })
}

// poll repeats a request, with growing pauses, until accept takes the answer or the survey is outdated.
func (v *survey) poll(request job.Request, done func(error), accept func(job.Answer) bool) {
	v.kind.poll(request, done, accept, func(waited time.Duration) bool {
		// A writer's own barrier may have met a stopped query that ours has passed.
		return v.outdated() || waited > heldPatience && slices.ContainsFunc(v.kind.writers().above([]record.TopicID{v.topic}), v.kind.isStopped)
	})
}

// poll repeats a request, with growing pauses, until accept takes the answer. It fails with errOutdated once outdated,
// which receives the sum of the pauses, returns true.
func (k *Kind) poll(request job.Request, done func(error), accept func(job.Answer) bool, outdated func(waited time.Duration) bool) {
	var waited time.Duration
	var ask func()
	ask = func() {
		k.opts.Asker.Ask(request, func(a job.Answer, err error) {
			switch {
			case err == nil && accept(a):
				done(nil)
			case outdated(waited):
				done(errOutdated)
			default:
				delay := min(firstPollDelay+waited/2, longestPollDelay)
				waited += delay
				k.opts.Clock.AfterFunc(delay, ask)
			}
		})
	}
	ask()
}

// ask is Asker.Ask with repeats.
func (v *survey) ask(request job.Request, done func(job.Answer, error)) {
	var answer job.Answer
	v.poll(request, func(err error) { done(answer, err) }, func(a job.Answer) bool {
		answer = a
		return true
	})
}

// awaitDropped waits until deleted jobs that may have been writers have delivered their rows.
func (v *survey) awaitDropped(done func(error)) {
	var shards []record.ShardID
	if v.mayHaveLostWriters(v.cleared.Load()) {
		shards = v.kind.opts.Broker.Shards()
	}
	together(len(shards), func(err error) {
		if err == nil {
			v.cleared.Store(v.index)
		}
		done(err)
	}, func(i int, done func(error)) {
		v.poll(job.LingeringOutput{Shard: shards[i], Topic: v.topic}, done, func(a job.Answer) bool { return !a.Lingers })
	})
}

// mayHaveLostWriters reports whether a job was deleted that is a writer in an earlier index, or is newer than that
// index, which may be nil.
func (v *survey) mayHaveLostWriters(earlier *writerIndex) bool {
	jobs, id := v.index.jobs, job.ID(1)
	if earlier != nil {
		if slices.ContainsFunc(earlier.bySink[v.topic], func(w writer) bool { return jobs.Deleted(w.ID) }) {
			return true
		}
		if all := earlier.jobs.All(); len(all) > 0 {
			id = all[len(all)-1].ID + 1
		}
		for earlier.jobs.Deleted(id) {
			id++
		}
	}
	for jobs.Job(id) != nil {
		id++
	}
	return jobs.Deleted(id)
}

func (v *survey) readMarks(done func(error)) {
	together(len(v.writers), done, func(i int, done func(error)) { v.writers[i].readMarks(v.ask, done) })
}

func (w *writerState) readMarks(ask askFunc, done func(error)) {
	together(len(w.shards), done, func(i int, done func(error)) {
		ask(w.shards[i].request, func(a job.Answer, err error) {
			if err == nil {
				w.note(&w.shards[i], a)
			}
			done(err)
		})
	})
}

// confirm checks idle marks against a barrier from after all marks were read, and sets the round's time.
func (v *survey) confirm(done func(error)) {
	r, before, now := &v.round, marksOf(v.writers...), v.kind.opts.Clock.Now().UnixMilli()
	r.Untimed = r.Untimed || slices.ContainsFunc(before, func(m exec.WriterMark) bool { return exec.InFuture(m.Time, now) })
	v.complete = v.complete || r.Untimed
	together(len(v.writers), func(err error) {
		r.SetTime(before, marksOf(v.writers...), now)
		v.noteUnused(v.writers)
		r.Complete = !slices.ContainsFunc(v.writers, (*writerState).isBehind)
		done(err)
	}, func(i int, done func(error)) {
		w := v.writers[i]
		idle := slices.ContainsFunc(marksOf(w), func(m exec.WriterMark) bool { return m.Idle })
		if !v.complete && (!idle || fault.On(fault.StaleWriterIdleness)) {
			done(nil)
			return
		}
		inOrder(done, func(done func(error)) { v.readInputs(w, done) }, func(done func(error)) {
			together(len(w.shards), done, func(i int, done func(error)) { v.awaitInputs(w, &w.shards[i], done) })
		})
	})
}

// readInputs sets w.inputs from a barrier, unless a stopped query is in its way.
func (v *survey) readInputs(w *writerState, done func(error)) {
	follows := func(stage int) bool {
		return v.kind.hasWriters(w.spec.Sources[stage]) && !fault.On(fault.ShallowBarrier)
	}
	v.kind.sourceEnds(v.ask, w.spec.Sources, follows, func(ends [][]record.Offset, err error) {
		w.inputs = ends
		if err == nil && w.lacksTasks() {
			err = errOutdated
			if w.stopped {
				err = errHeld
			}
		}
		if err != nil {
			w.inputs = nil
		}
		if errors.Is(err, errHeld) {
			err = nil
		}
		done(err)
	})
}

// awaitInputs renews a shard's marks until the tasks that matter have processed w.inputs. Those that cannot
// do so are not idle.
func (v *survey) awaitInputs(w *writerState, s *writerShard, done func(error)) {
	settled := func() bool {
		for i := range s.marks {
			if m := &s.marks[i]; (m.Idle || v.complete) && !w.hasProcessed(s, i) {
				m.Idle = false
				if !w.stopped && w.inputs != nil {
					return false
				}
			}
		}
		return true
	}
	if settled() {
		done(nil)
		return
	}
	v.poll(s.request, done, func(a job.Answer) bool {
		w.note(s, a)
		return settled()
	})
}

func (v *survey) awaitDelivery(done func(error)) {
	together(len(v.writers), done, func(i int, done func(error)) {
		shards := v.writers[i].shards
		together(len(shards), done, func(i int, done func(error)) {
			if s := &shards[i]; len(s.undelivered) > 0 && !fault.On(fault.EndsBeforeDelivery) {
				v.poll(s.request, done, s.hasDelivered)
			} else {
				done(nil)
			}
		})
	})
}

// readEnds takes high watermarks, because the writers' rows may be behind a producer's open transaction.
func (v *survey) readEnds(done func(error)) {
	v.kind.topicEnds(v.ask, v.topic, func(ends []job.Ends, err error) {
		for _, e := range ends {
			v.round.Ends = append(v.round.Ends, e.HighWatermark)
		}
		if v.outdated() {
			err = errOutdated
		}
		done(err)
	})
}
