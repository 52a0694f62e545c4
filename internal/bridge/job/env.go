package job

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// Env is what a Task can use: its inputs, its outputs and the commit that it is gathering. The
// Inputs and Outputs that it returns are valid until the task is closed.
type Env struct {
	// Job is the definition, and Task the number of the task in Job.Tasks. The task is opened anew
	// when the definition changes.
	Job  *Job
	Task int

	runner *runner
	task   Task
	// progress is the latest that was searched for new inboxes and flush requests.
	progress *jobstate.Progress

	// inputs holds the sources, and after them the inboxes. inboxes has the latter by sender.
	inputs    []*Input
	inboxes   map[int]*Input
	outputs   []*Output
	targets   map[jobstate.Target]*Output
	changelog *Changelog // nil if the task has none

	// stepTime is the wall time of the current step.
	stepTime record.LogTime
	wakeAt   time.Duration // 0: no timer
	// blocked is set during a step under back-pressure, and hasMemory if the pool has room for the step.
	blocked, hasMemory bool
	// flushAsked is the request to flush for which the inputs' flushEnd was set.
	flushAsked uint64
	// answers are callbacks into the task that wait for its next turn.
	answers []func()
	schemas schemaBarrier
	scratch record.Builder

	gathering
}

// newEnv returns the environment of a task that the runner has claimed.
func newEnv(r *runner) (*Env, error) {
	claimed := r.claimed
	e := &Env{Job: r.job, Task: int(r.key.Task), runner: r, inboxes: map[int]*Input{}, targets: map[jobstate.Target]*Output{}}
	e.stepTime = record.LogTime(r.rt.opts.Clock.Now().UnixMilli())
	e.commit = jobstate.Commit{Key: r.key, Epoch: claimed.Epoch, Checkpoint: claimed.Checkpoint}
	e.commit.Offsets, e.commit.Position, e.commit.Counters = nil, nil, slices.Clone(claimed.Counters)
	e.startPosition, e.flushAsked = claimed.Position, claimed.Flushed
	for i, source := range e.Job.Tasks[e.Task].Sources {
		p, err := e.partition(source.Topic, int(source.Partition))
		if err != nil {
			return nil, err
		}
		in := &Input{runner: r, env: e, partition: p, next: source.Start, sender: notInbox}
		if p.Shard() != r.home {
			in.foreign = &foreignSource{}
		} else if end, ok := in.RecoveredEnd(source.Recoveries); ok {
			in.next = min(in.next, end)
		}
		if i < len(claimed.Offsets) {
			in.next = claimed.Offsets[i]
		}
		e.inputs = append(e.inputs, in)
	}
	if !e.hasFreshBounds(claimed.FlushAsked) {
		return nil, ErrNotYet
	}
	if claimed.Changelog != 0 {
		p := r.rt.broker.Jobs.Partition(claimed.Changelog)
		if p == nil {
			return nil, ErrReopen
		}
		e.changelog = &Changelog{
			Input: Input{runner: r, partition: p, next: p.LastReplica().LogStartOffset()},
			out:   Output{env: e},
			end:   p.LastReplica().HighWatermark(),
		}
	}
	e.follow(claimed)
	return e, nil
}

func (e *Env) partition(topic record.TopicID, number int) (*shard.Partition, error) {
	t, err := e.runner.topic(topic)
	switch {
	case err != nil:
		return nil, err
	case number < 0 || number >= len(t.Partitions):
		return nil, fmt.Errorf("%w: partition %d of %q", ErrNotYet, number, t.Name)
	}
	return t.Partitions[number], nil
}

// follow takes the new inboxes and the request to flush from the task's progress.
func (e *Env) follow(p *jobstate.Progress) {
	if p == nil || p == e.progress || p.Epoch < e.commit.Epoch {
		return
	}
	e.progress = p
	for _, box := range p.Inboxes {
		if in := e.Inbox(int(box.Sender)); in.partition == nil {
			in.partition = e.runner.rt.broker.Jobs.Partition(box.Partition)
			if in.partition != nil {
				in.next = in.partition.LastReplica().LogStartOffset()
				in.committed = in.next
			}
		}
	}
	switch {
	case p.FlushAsked <= e.flushAsked:
	case e.hasFreshBounds(p.FlushAsked):
		e.flushAsked = p.FlushAsked
		for _, in := range e.inputs {
			in.flushEnd = in.End()
		}
	default:
		e.progress = nil // the next turn looks again
	}
}

// Position returns what the task's Checkpoint returned for the last commit before this task was
// opened, or nil. The offsets of inputs are not part of it: the runtime keeps them.
func (e *Env) Position() []byte { return e.startPosition }

// Epoch returns the epoch of the task's claim, for commands that the shard fences like a commit.
func (e *Env) Epoch() uint64 { return e.commit.Epoch }

// Recoveries returns how often the task's home shard has been recovered.
func (e *Env) Recoveries() uint32 { return e.runner.rt.broker.Jobs.Recoveries(e.runner.home) }

// Source returns the input for Job.Tasks[Task].Sources[i].
func (e *Env) Source(i int) *Input { return e.inputs[:len(e.Job.Tasks[e.Task].Sources)][i] }

// Inbox returns the input with the records that another task of the job has sent to this one, in
// the order in which they were sent. It is empty until the first record arrives. Consumed records
// are deleted with the commit.
func (e *Env) Inbox(sender int) *Input {
	in := e.inboxes[sender]
	if in == nil {
		in = &Input{runner: e.runner, env: e, sender: int32(sender)}
		e.inboxes[sender], e.inputs = in, append(e.inputs, in)
	}
	return in
}

// Sink returns the output to a partition of a topic, queue or stream in any shard. Errors:
// ErrNotYet while this node does not know the partition, and an error if the topic was deleted.
// The task should keep the result instead of asking for each record.
func (e *Env) Sink(topic record.TopicID, partition int) (*Output, error) {
	p, err := e.partition(topic, partition)
	if err != nil {
		return nil, err
	}
	return e.output(jobstate.Target{Shard: p.Shard(), Topic: topic, Partition: p.ID()}, p), nil
}

// SinkPartitions returns the current number of partitions of a topic. Errors are as for Sink.
func (e *Env) SinkPartitions(topic record.TopicID) (int, error) {
	t, err := e.runner.topic(topic)
	if err != nil {
		return 0, err
	}
	return len(t.Partitions), nil
}

// ToTask returns the output to this task's inbox at another task, which is in a later stage.
func (e *Env) ToTask(receiver int) *Output {
	return e.output(jobstate.Target{Shard: e.Job.Tasks[receiver].Home, Task: int32(receiver)}, nil)
}

func (e *Env) output(t jobstate.Target, p *shard.Partition) *Output {
	o := e.targets[t]
	if o == nil {
		o = &Output{env: e, target: t, partition: p}
		e.targets[t], e.outputs = o, append(e.outputs, o)
	}
	return o
}

// Changelog returns the task's changelog, or nil if its definition has none.
func (e *Env) Changelog() *Changelog { return e.changelog }

// Count adds n to one of the task's counters, in the commit. The counter's number must be below
// MaxCounters of package state/job.
func (e *Env) Count(counter int, n int64) {
	if n == 0 {
		return
	}
	if missing := counter + 1 - len(e.commit.Counters); missing > 0 && counter < jobstate.MaxCounters {
		e.commit.Counters = append(e.commit.Counters, make([]int64, missing)...)
	}
	e.commit.Counters[counter] += n
	e.touch()
}

// Report records a problem that does not stop the task as its last error, in the commit.
func (e *Env) Report(problem string) {
	problem = jobstate.ShortError(problem)
	if problem != e.commit.LastError {
		e.commit.LastError = problem
		e.touch()
	}
}

// Hold tells the runtime that the task will add about this many more bytes in Checkpoint, such as
// changed state. They count toward Full. Hold(0) only makes sure that a commit follows, for a
// change of the position alone.
func (e *Env) Hold(bytes int) {
	e.bytes += bytes
	e.touch()
}

// Full reports whether the commit is large enough. It is cheap, so a task whose records have many
// results can call it for each. Outputs accept more in any case, but a whole commit above 128 MiB
// fails the job.
func (e *Env) Full() bool {
	return e.bytes >= e.runner.rt.opts.CommitBytes || e.changelog == nil && e.bytes >= statelessCommitBytes
}

// Settled reports whether everything that the task has done is durable: no commit is being
// gathered or in flight. Only then does the task's state equal its changelog.
func (e *Env) Settled() bool { return !e.dirty && !e.inFlight }

// FlushAsked reports whether a flush waits for this task; see Runtime.Flush.
func (e *Env) FlushAsked() bool { return e.flushAsked > e.commit.Flushed }

// FlushDue reports whether a flush waits for this task, and every source and inbox is consumed up
// to the end that it had when the flush was requested. The task must then finish the work that
// these records cause, which may take many steps, and call Flushed. Every kind must do so.
func (e *Env) FlushDue() bool {
	return e.FlushAsked() && !slices.ContainsFunc(e.inputs, func(in *Input) bool { return in.next < in.flushEnd })
}

// Flushed completes the task's part of a flush, in the commit. It does nothing unless FlushDue.
func (e *Env) Flushed() {
	if e.FlushDue() {
		e.commit.Flushed = e.flushAsked
		e.touch()
	}
}

// Mono returns the time since an arbitrary moment of this process. It never goes back.
func (e *Env) Mono() time.Duration { return e.runner.rt.opts.Clock.Mono() }

// WakeAfter requests a step after d at the latest. The task has one timer, which keeps the
// earliest request, so a task with several deadlines requests the next one in every step.
func (e *Env) WakeAfter(d time.Duration) { setTimer(&e.wakeAt, e.Mono()+d) }

// Wake requests a step. It is the only method that any goroutine may call at any time, for work
// that a kind does beside its steps.
func (e *Env) Wake() { e.runner.wake() }

// Ask sends a request. done is called like a method of the task, just before a step, unless the
// task has been closed. After an error the task may ask again, after a pause.
func (e *Env) Ask(request Request, done func(Answer, error)) {
	e.runner.rt.Ask(request, func(a Answer, err error) {
		e.runner.post(func() { e.answers = append(e.answers, func() { done(a, err) }) })
	})
}

// bufferBytes is Task.Memory for the buffers of the Env.
func (e *Env) bufferBytes(free bool) (n int) {
	for _, in := range e.inputs {
		n += in.bufferBytes(free)
	}
	for _, o := range e.outputs {
		n += o.bufferBytes(free)
	}
	if c := e.changelog; c != nil {
		n += c.bufferBytes(free) + c.out.bufferBytes(free)
	}
	if free && !e.inFlight {
		e.encoded, e.scratch = nil, record.Builder{}
	}
	return n + cap(e.encoded)
}

// Closing reports whether the runtime waits for the step to end, so that it can close. A costly step
// should then return ErrReopen.
func (e *Env) Closing() bool { return e.runner.rt.closed.Load() }
