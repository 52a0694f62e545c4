package job

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// runner is everything that one node does for one task: it runs the task or its standby, forwards
// its outboxes, and retires it. In each turn it compares what it does with the definition and the
// leadership, so it does not matter why it was woken.
type runner struct {
	rt   *Runtime
	key  jobstate.Key
	home record.ShardID

	// Runtime.mu guards these fields. wanted means that a turn must begin.
	wanted, inTurn, removed bool
	events                  []func()
	share                   share

	// The remaining fields belong to the worker whose turn it is.

	// What the turn found at its start. job and progress may be nil. replica is Jobs.Replica.
	replica  uint64
	jobs     *jobstate.Snapshot
	job      *Job
	progress *jobstate.Progress
	leads    bool
	now      time.Duration

	// What the next turn waits for. Each turn sets these anew; due is 0 for no deadline.
	again     bool
	due       time.Duration
	interests []shard.Interest

	timer  clock.Timer
	armed  time.Duration // the deadline of timer
	waiter *shard.Waiter
	// awaitsRoom is set while the broker has yet to report that it accepts writes again.
	awaitsRoom bool
	// deletedTopics is false for a topic while the metadata is asked about it, and then true if
	// the topic is deleted.
	deletedTopics map[record.TopicID]bool
	memory        memory

	ownership
	follower
	forwarder
}

func newRunner(rt *Runtime, home record.ShardID, k jobstate.Key) *runner {
	r := &runner{rt: rt, key: k, home: home, deletedTopics: map[record.TopicID]bool{}}
	r.waiter = rt.broker.NewWaiter(r.wake)
	return r
}

// turn does the runner's work, and reports whether the runner is no longer needed.
func (r *runner) turn(events []func()) (unused bool) {
	r.waiter.Cancel()
	r.again, r.due, r.interests, r.now = false, 0, r.interests[:0], r.rt.opts.Clock.Mono()
	for _, event := range events {
		event()
	}
	r.jobs, r.leads = r.rt.definitions(), r.rt.broker.Jobs.Leads(r.home)
	r.job, r.progress = r.jobs.Job(r.key.Job), r.rt.broker.Jobs.Published(r.home, r.key)
	if r.job != nil && int(r.key.Task) >= len(r.job.Tasks) {
		r.job = nil // this node's metadata is behind its shard
	}
	if r.rt.broker.Remote(r.home) { // the runner goes with the replica
		r.job, r.progress, r.leads = nil, nil, false
	}
	if replica := r.rt.broker.Jobs.Replica(r.home); replica != r.replica { // the hidden partitions have new handles
		r.closeTask()
		r.closeStandby()
		r.replica, r.outboxes = replica, nil
	}
	if r.leads {
		r.closeStandby()
	}
	r.runTask()
	r.runStandby()
	r.forward()
	r.reportFailure()
	r.account()
	r.sleep()
	return r.job == nil && r.progress == nil
}

// sleep arranges the next turn.
func (r *runner) sleep() {
	if r.again {
		return
	}
	if len(r.interests) > 0 {
		r.waiter.Wait(r.interests, 1, inputWait)
	}
	if r.due == 0 || r.armed > r.now && r.armed <= r.due {
		return // a timer that fires too early only causes a turn, which sets it again
	}
	r.armed = r.due
	if wait := r.due - r.rt.opts.Clock.Mono(); r.timer == nil {
		r.timer = r.rt.opts.Clock.AfterFunc(wait, r.wake)
	} else {
		r.timer.Reset(wait)
	}
}

// reached reports whether a monotonic time has come. If not, it requests a turn for that time.
func (r *runner) reached(at time.Duration) bool {
	if at <= r.now {
		return true
	}
	if r.due == 0 || at < r.due {
		r.due = at
	}
	return false
}

// retrySoon requests a turn after retryDelay.
func (r *runner) retrySoon() { r.reached(r.now + retryDelay) }

// watch requests a turn for when a partition has more records than now. It must be called before
// the partition is read.
func (r *runner) watch(p *shard.Partition) {
	bounds, _ := p.LastBounds() // if they are unknown, the wait ends when they arrive
	r.interests = append(r.interests, shard.Interest{Partition: p, Seen: bounds.Stable, Stable: true})
}

// accepting reports whether producers may write now. If not, it requests a turn for later.
func (r *runner) accepting() bool {
	if r.rt.broker.Jobs.Alarm() != nil {
		r.retrySoon()
		return false
	}
	if !r.awaitsRoom {
		r.awaitsRoom = !r.rt.broker.Accepting(func() { r.post(func() { r.awaitsRoom = false }) })
	}
	return !r.awaitsRoom
}

// errDeleted marks the error for a deleted topic.
var errDeleted = errors.New("was deleted")

// errTrashed takes the place of errDeleted for a topic in the trash. The output for such a topic is kept.
var errTrashed = errors.New("was deleted, and is in the trash: see 'polylog trash'")

// FailedInTrash reports whether a job has failed because the named topic was in the trash.
func FailedInTrash(j *Job, topic string) bool {
	return j.State == jobstate.Failed && strings.Contains(j.Failure, fmt.Sprintf("%q %v", topic, errTrashed))
}

// topic returns a topic of the job. The error is ErrNotYet until this node knows either the
// topic or its deletion.
func (r *runner) topic(id record.TopicID) (*shard.Topic, error) {
	if t := r.rt.broker.Jobs.Topic(id); t != nil {
		return t, nil
	}
	if t := r.rt.broker.Metadata.InTrash(id); t != nil {
		return nil, fmt.Errorf("the job's topic %q %w", t.Name, errTrashed)
	}
	deleted, asked := r.deletedTopics[id]
	if deleted {
		return nil, fmt.Errorf("a topic that the job reads or writes %w (its id was %d)", errDeleted, id)
	}
	if !asked {
		r.deletedTopics[id] = false
		r.rt.broker.Jobs.TopicDeleted(id, func(deleted bool) {
			if deleted {
				r.post(func() { r.deletedTopics[id] = true })
			} else {
				r.rt.opts.Clock.AfterFunc(retryDelay, func() { r.post(func() { delete(r.deletedTopics, id) }) })
			}
		})
	}
	return nil, ErrNotYet
}

// guard calls code of a job's kind, and turns a panic into an error.
func (rt *Runtime) guard(id ID, call func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			rt.opts.Logger.Error("a job panicked", "job", id, "panic", p, "stack", string(debug.Stack()))
			err = fmt.Errorf("internal error: %v", p)
		}
	}()
	return call()
}

// close releases all that the runner holds. No turn runs at the same time, or follows.
func (r *runner) close() {
	r.closeTask()
	r.closeStandby()
	r.waiter.Cancel()
	if r.timer != nil {
		r.timer.Stop()
	}
	r.rt.pool.used.Add(-int64(r.memory.held.Buffers))
}

// attempt is an asynchronous operation that is repeated, with growing pauses, until it succeeds.
type attempt struct {
	busy      bool
	notBefore time.Duration
	delay     time.Duration
}

// begin reports whether the operation may start now, and then marks it as busy. Otherwise a later
// turn is certain.
func (a *attempt) begin(r *runner) bool {
	if a.busy || !r.reached(a.notBefore) {
		return false
	}
	a.busy = true
	return true
}

// end records the outcome of the operation.
func (a *attempt) end(r *runner, err error) {
	a.busy = false
	if err == nil {
		a.delay = 0
		return
	}
	a.delay = min(max(2*a.delay, firstRetryDelay), retryDelay)
	a.notBefore = r.now + a.delay
	r.reached(a.notBefore)
}
