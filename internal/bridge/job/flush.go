package job

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/jobs"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// ErrNotRunning ends a flush of a job that is paused or has failed.
var ErrNotRunning = errors.New("the job is not running")

// Flush calls done(nil) once a job has processed all records that could be read from its sources
// before the call, and their results are committed in its sinks. Records behind an open
// transaction cannot be read yet. The stages are flushed in turn, each with the records that the
// earlier ones have sent to it; see Env.FlushDue.
//
// Flush works at any node. It waits out elections and backlogs, but not an obstacle that lasts,
// such as a full queue. After cancel, done may still be called, or not at all. done runs as in
// Asker.Ask. Errors: ErrNotRunning, *BlockedError, ErrUnknown of package state/job, ErrClosed.
func (rt *Runtime) Flush(id ID, done func(error)) (cancel func()) {
	f := &flush{rt: rt, id: id, done: done}
	f.begin(0)
	f.watch(nil)
	return func() { f.ended.Store(true) }
}

// FlushNumber returns a number that grows with each request to flush the task.
func (e *Env) FlushNumber() uint64 { return e.flushAsked }

// FlushedUpTo is Flushed for a task that decides by itself when it has done the work of a request. number is a value
// that FlushNumber has returned. Later requests go on waiting.
func (e *Env) FlushedUpTo(number uint64) {
	if number > e.commit.Flushed {
		e.commit.Flushed = number
		e.touch()
	}
}

// flush is one call of Runtime.Flush.
type flush struct {
	rt    *Runtime
	id    ID
	done  func(error)
	ended atomic.Bool
}

func (f *flush) end(err error) {
	if !f.ended.Swap(true) {
		f.done(err)
	}
}

// retry calls next after a pause, unless the flush has ended. waited is the sum of the pauses so far.
func (f *flush) retry(waited time.Duration, next func(waited time.Duration)) {
	delay := min(max(waited/flushPollDivisor, firstRetryDelay), retryDelay)
	f.rt.opts.Clock.AfterFunc(delay, func() {
		if f.rt.closed.Load() {
			f.end(broker.ErrClosed)
		} else if !f.ended.Load() {
			next(waited + delay)
		}
	})
}

// job returns the job if it is running, and otherwise ends the flush and returns nil.
func (f *flush) job() *Job {
	j := f.rt.definitions().Job(f.id)
	switch {
	case j == nil:
		f.end(fmt.Errorf("%w: id %d", jobstate.ErrUnknown, f.id))
	case j.State == jobstate.Failed:
		f.end(fmt.Errorf("%w: %s has failed: %s", ErrNotRunning, j.Name, j.Failure))
	case j.State == jobstate.Paused:
		f.end(fmt.Errorf("%w: %s is paused", ErrNotRunning, j.Name))
	case f.rt.opts.Paused && slices.ContainsFunc(j.Tasks, func(t TaskDefinition) bool { return f.rt.broker.Jobs.Leads(t.Home) }):
		f.end(fmt.Errorf("%w: node %d was started with jobs.paused", ErrNotRunning, f.rt.broker.NodeID()))
	default:
		return j
	}
	return nil
}

// begin waits until the job has a task for every partition that exists now.
func (f *flush) begin(waited time.Duration) {
	f.rt.Ask(CurrentDefinitions{}, func(_ Answer, err error) {
		if err != nil {
			f.retry(waited, f.begin)
			return
		}
		j := f.job()
		if j == nil {
			return
		}
		err = f.rt.guard(f.id, func() error {
			if kind := f.rt.opts.Kinds[j.Kind]; kind != nil && len(kind.NewTasks(j)) > 0 {
				return ErrNotYet
			}
			return nil
		})
		if err != nil {
			f.retry(waited, f.begin)
			return
		}
		f.flushFrom(j, 0)
	})
}

// flushFrom flushes the stages of a job from the given one on.
func (f *flush) flushFrom(j *Job, stage int) {
	if !slices.ContainsFunc(j.Tasks, func(t TaskDefinition) bool { return int(t.Stage) >= stage }) {
		f.end(nil)
		return
	}
	requests := byShard(j, func(t *TaskDefinition) bool { return int(t.Stage) == stage })
	if len(requests) == 0 {
		f.flushFrom(j, stage+1)
		return
	}
	flushed := afterAll(len(requests), func() { f.flushFrom(j, stage+1) })
	for _, r := range requests {
		(&shardFlush{flush: f, request: r, flushed: flushed}).poll(0)
	}
}

// shardFlush flushes the tasks of one stage in one shard.
type shardFlush struct {
	*flush
	request TaskStatuses
	flushed func()
	// asked holds each task's FlushAsked after the request to flush, and is nil before.
	asked []uint64
	// outboxEnds is nil until all tasks have committed their flush. It then holds the ends that
	// their outboxes had.
	outboxEnds map[record.PartitionID]record.Offset
}

func (s *shardFlush) poll(waited time.Duration) {
	if s.job() == nil {
		return
	}
	var request Request = s.request
	if s.asked == nil {
		request = StartFlush(s.request)
	}
	s.rt.Ask(request, func(a Answer, err error) {
		if err == nil && s.complete(a.Tasks) {
			s.flushed()
		} else {
			s.retry(waited, s.poll)
		}
	})
}

// complete reports whether the tasks have flushed, and their targets have confirmed the output.
func (s *shardFlush) complete(tasks []jobs.TaskStatus) bool {
	if s.asked == nil {
		for i := range tasks {
			s.asked = append(s.asked, tasks[i].FlushAsked)
		}
	}
	for i := range tasks {
		if tasks[i].Flushed < s.asked[i] {
			return false
		}
	}
	first, delivered := s.outboxEnds == nil, true
	if first {
		s.outboxEnds = map[record.PartitionID]record.Offset{}
	}
	for i := range tasks {
		for k, box := range tasks[i].Outboxes {
			extent := tasks[i].OutboxExtents[k]
			if first {
				s.outboxEnds[box.Partition] = extent.End
			}
			delivered = delivered && extent.Start >= s.outboxEnds[box.Partition]
		}
	}
	return delivered
}
