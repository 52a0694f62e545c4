package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// A job redrives or deletes messages of one queue, in order, and outlives the request that started
// it. There are two ways to run one:
//
//   - A redrive of a whole queue is a drain (job_drain.go). The queue's shard moves each message
//     exactly once, and continues after a crash or a change of leader.
//   - A job that selects, edits or counts messages copies them (job_copy.go). It runs on one node
//     and ends with that node. A crash can duplicate the batch in flight, but loses nothing.

const (
	// maxJobs bounds the jobs that a node remembers, running or finished.
	maxJobs = 20
	// maxJobRate bounds the rate limit of a job, in messages per second.
	maxJobRate = 1_000_000
	// jobListTime is how long a finished job is listed.
	jobListTime = 10 * time.Minute
	// jobPoll is the interval at which a job looks at its queue, or waits to be resumed.
	jobPoll = 25 * time.Millisecond
)

// JobSpec describes a job.
type JobSpec struct {
	// Redrive.To is "" for a job that deletes messages.
	apitypes.Redrive
	// Offsets, if not nil, lists the messages. Otherwise Match, if not nil, selects them in place of
	// Redrive.Filter. It is called on the job's goroutine.
	Offsets []record.Offset
	Match   func(rec *record.Record, appended int64) bool
	// Value, if not nil, replaces the value of the messages.
	Value []byte
	// Total is the expected number of messages, if Match selects them.
	Total int64
}

// Jobs holds a node's jobs. The zero value is ready to use.
type Jobs struct {
	mu  sync.Mutex
	all []*Job
}

// Job is a running or finished job. It is safe for concurrent use.
type Job struct {
	id       string
	node     Node
	spec     JobSpec
	from, to *queues.Queue // Job.to is nil if the job deletes messages
	end      record.Offset // records from this offset on are ignored
	ended    chan struct{}

	mu          sync.Mutex
	state       string // the state that was asked for, until Job.finished is set
	done, again int64
	seen        record.Offset // the offset that countAgain has reached
	finished    time.Time
	err         error
}

// Redrive moves messages from a queue to the end of another queue or a topic, waits for the end of
// the job, and returns the number of messages moved. If ctx ends, the job continues.
func (o *Operator) Redrive(ctx context.Context, name string, r *apitypes.Redrive) (int64, error) {
	if r.To == "" {
		return 0, Errorf(Invalid, "a redrive needs a destination")
	}
	j, err := o.StartJob(ctx, name, &JobSpec{Redrive: *r})
	if err != nil {
		return 0, err
	}
	select {
	case <-j.Ended():
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	switch j.state {
	case apitypes.JobFailed:
		return j.done, fmt.Errorf("the redrive failed after %d of its messages: %w", j.done, j.err)
	case apitypes.JobAborted:
		return j.done, Errorf(Conflict, "the redrive ended after %d of its messages, of which %d were dead-lettered again", j.done, j.again)
	case apitypes.JobStopped:
		return j.done, Errorf(Conflict, "a user stopped the redrive after %d of its messages", j.done)
	}
	return j.done, nil
}

// StartJob starts a job on a queue. The principal must be allowed to read the queue and to write to
// the destination. It is a Conflict if a job already runs on the queue.
func (o *Operator) StartJob(ctx context.Context, name string, spec *JobSpec) (*Job, error) {
	from, err := o.queue(access.Consume, name)
	if err != nil {
		return nil, err
	}
	j := &Job{id: rand.Text()[:8], node: o.node, spec: *spec, from: from, ended: make(chan struct{}), state: apitypes.JobRunning}
	if spec.To != "" {
		if err := o.Authorize(access.Produce, access.Topic, spec.To); err != nil {
			return nil, err
		}
		targets := o.broker.QueuesOf(o.Tenant, spec.To)
		if len(targets) == 0 {
			return nil, Errorf(NotFound, "no queue '%s' in vhost '%s'", spec.To, o.Tenant)
		}
		j.to = targets[0]
	}
	if err := cmp.Or(j.validate(), catchUp(ctx, from)); err != nil {
		return nil, err
	}
	if from.Draining() == queues.DrainRuns {
		return nil, errJobRuns(from)
	}
	j.end = from.Partition().LastStable()
	j.seen = j.end
	switch s := &j.spec; {
	case s.Offsets != nil:
		s.Offsets = slices.Compact(slices.Sorted(slices.Values(s.Offsets)))
		s.Total = int64(len(s.Offsets))
	case s.Match == nil:
		s.Total = from.Stats().Ready
	}
	if j.spec.Max > 0 {
		j.spec.Total = min(j.spec.Total, j.spec.Max)
	}
	if err := o.node.Jobs().add(j); err != nil {
		return nil, err
	}
	go j.run(context.Background()) //nolint:contextcheck,gosec // the job outlives the request
	return j, nil
}

func errJobRuns(q *queues.Queue) error {
	return Errorf(Conflict, "messages of '%s' are already being redriven or deleted: wait for that job, or stop it", q.Name())
}

// validate checks the job's specification, and compiles its filter.
func (j *Job) validate() error {
	s := &j.spec
	switch {
	case j.to == j.from:
		return Errorf(Invalid, "a queue cannot be redriven to itself: the messages are in '%s' already", s.To)
	case j.from.IsStream():
		return Errorf(Conflict, "'%s' is a stream, whose messages cannot be moved or deleted one by one", j.from.Name())
	case s.Max < 0 || s.StopAfter < 0:
		return Errorf(Invalid, "max and stopAfter must not be negative")
	case s.Rate < 0 || s.Rate > maxJobRate:
		return Errorf(Invalid, "rate must be 0 to %d", maxJobRate)
	}
	for _, e := range s.Edits {
		if err := inspect.Change(e).Check(); err != nil {
			return Errorf(Invalid, "%w", err)
		}
	}
	if s.Match == nil && s.Filter != "" {
		match, err := inspect.ParseFilter(s.Filter)
		if err != nil {
			return Errorf(Invalid, "%w", err)
		}
		s.Match = func(rec *record.Record, _ int64) bool { return match(rec) }
	}
	return nil
}

func (all *Jobs) add(j *Job) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if slices.ContainsFunc(all.all, func(other *Job) bool { return other.from == j.from && !other.hasEnded() }) {
		return errJobRuns(j.from)
	}
	if len(all.all) >= maxJobs {
		i := slices.IndexFunc(all.all, (*Job).hasEnded)
		if i < 0 {
			return Errorf(Conflict, "%d redrive or delete jobs are already running", maxJobs)
		}
		all.all = slices.Delete(all.all, i, i+1)
	}
	all.all = append(all.all, j)
	return nil
}

// visibleJobs returns this node's jobs on queues that the principal may read, newest first.
func (o *Operator) visibleJobs() (list []*Job) {
	all := o.node.Jobs()
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, j := range slices.Backward(all.all) {
		if j.from.Tenant() == o.Tenant && o.Authorize(access.Consume, access.Topic, j.from.Name()) == nil {
			list = append(list, j)
		}
	}
	return list
}

// Jobs lists this node's running and recently finished jobs on queues that the principal may read,
// newest first.
func (o *Operator) Jobs(ctx context.Context) []apitypes.Job {
	list := []apitypes.Job{}
	for _, j := range o.visibleJobs() {
		if !j.hasEnded() || time.Since(j.finished) < jobListTime {
			list = append(list, j.describe(ctx))
		}
	}
	return list
}

// SetJobState pauses, resumes or stops a job of this node: state is apitypes.JobPaused, JobRunning
// or JobStopped. The job completes the batch in flight. It is a Conflict if the job has ended.
func (o *Operator) SetJobState(id, state string) error {
	all := o.visibleJobs()
	i := slices.IndexFunc(all, func(j *Job) bool { return j.id == id })
	if i < 0 {
		return Errorf(NotFound, "no job '%s' on this node: ask the node that started it", id)
	}
	j := all[i]
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.state != apitypes.JobRunning && j.state != apitypes.JobPaused {
		return Errorf(Conflict, "job '%s' has ended", id)
	}
	j.state = state
	return nil
}

// Ended returns a channel that is closed when the job has ended.
func (j *Job) Ended() <-chan struct{} { return j.ended }

func (j *Job) hasEnded() bool {
	select {
	case <-j.ended:
		return true
	default:
		return false
	}
}

func (j *Job) run(ctx context.Context) {
	defer close(j.ended)
	s, work := &j.spec, j.copyMessages
	if j.to != nil && j.from.Definition() != nil && s.Offsets == nil && s.Match == nil && s.Value == nil && len(s.Edits) == 0 && s.Max == 0 && s.StopAfter == 0 {
		work = j.drain
	}
	err := work(ctx)
	j.mu.Lock()
	defer j.mu.Unlock()
	switch j.err, j.finished = err, time.Now(); {
	case err != nil:
		j.state = apitypes.JobFailed
	case j.state == apitypes.JobRunning, j.state == apitypes.JobPaused:
		j.state = apitypes.JobDone
	}
}

// currentState returns the state that was asked for.
func (j *Job) currentState() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state
}

// proceed waits while the job is paused, and reports whether it should continue.
func (j *Job) proceed(ctx context.Context) (bool, error) {
	for ; j.node.State() == Serving; time.Sleep(jobPoll) {
		if j.spec.StopAfter > 0 {
			j.countAgain(ctx)
		}
		j.mu.Lock()
		if j.spec.StopAfter > 0 && j.again >= j.spec.StopAfter {
			j.state = apitypes.JobAborted
		}
		state := j.state
		j.mu.Unlock()
		if state != apitypes.JobPaused {
			return state == apitypes.JobRunning, nil
		}
	}
	return false, broker.ErrClosed
}

// countAgain counts the messages that were dead-lettered again since the job started.
func (j *Job) countAgain(ctx context.Context) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.to == nil {
		return
	}
	end := j.from.Partition().LastStable()
	err := inspect.Forward(ctx, j.from, j.seen, end, func(rec *record.Record, _ int64) bool {
		history, err := deadletter.Deaths(rec)
		if err == nil && len(history) > 0 && history[0].Queue == j.to.Name() && (len(history) > 1 || history[0].Count > 1) {
			j.again++
		}
		j.seen = rec.Offset + 1
		return true
	})
	if err == nil { // otherwise the next call continues
		j.seen = end
	}
}

func (j *Job) describe(ctx context.Context) apitypes.Job {
	j.countAgain(ctx)
	j.mu.Lock()
	defer j.mu.Unlock()
	d := apitypes.Job{
		ID: j.id, Queue: j.from.Name(), To: j.spec.To, State: j.state, Done: j.done, Total: max(j.spec.Total, j.done), Again: j.again, Rate: j.spec.Rate,
	}
	switch {
	case j.err != nil:
		d.Error = j.err.Error()
	case j.state == apitypes.JobDone:
		d.Total = j.done
	case j.finished.IsZero() && j.state != apitypes.JobPaused:
		d.State = apitypes.JobRunning // the job counts as running until the batch in flight is complete
	}
	return d
}
