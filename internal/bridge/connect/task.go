package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// kind implements job.Kind.
type kind struct{ *Service }

// Kind returns the kind of job that runs connectors.
func (s *Service) Kind() job.Kind { return kind{s} }

// Rights returns none. A connector's topics change while it runs, so each task checks its own.
func (kind) Rights(*job.Job) []job.Right { return nil }

func (k kind) NewTasks(j *job.Job) []job.TaskDefinition {
	sp, err := specOf(j)
	if err != nil {
		return nil // Open reports it
	}
	return k.missingTasks(j, sp)
}

func (k kind) Open(env *job.Env) (job.Task, error) {
	j := env.Job
	sp, err := specOf(j)
	if err != nil {
		return nil, err
	}
	t := &task{service: k.Service, env: env, job: j, spec: sp, signal: make(chan struct{}, 1), cancel: func() {}}
	t.guard = guard.New(k.broker.Metadata, t.checkAccess)
	t.id = plugin.TaskID{Tenant: j.Tenant, Connector: j.Name, Job: uint64(j.ID), Revision: j.Revision, Task: env.Task, Epoch: env.Epoch()}
	t.id.Cluster, t.id.Recoveries = k.broker.ClusterID(), env.Recoveries()
	if t.position, err = positionOf(env.Position(), sp); err != nil {
		return nil, err
	}
	if t.owner, err = k.broker.Metadata.PrincipalOf(j); err != nil {
		return nil, err
	}
	t.takeSnapshotRequests()
	p := t.position
	if p.revision != j.Revision {
		p.loss = ""
	}
	p.revision, p.epoch, p.waiting, p.report = j.Revision, t.id.Epoch, 0, report{}
	p.opened = k.opts.Clock.Now().UnixMilli()
	t.forgetDeletedTopics()
	if sp.Sink {
		if err := t.openInputs(); err != nil {
			return nil, err
		}
		t.queue = k.queueOfTask(j, sp, env.Task)
	}
	t.openEvidence()
	// A run starts only from a durable position, so the first commit counts as a change.
	t.shared.handed, t.applied = 1, 1
	env.Hold(0)
	if t.hasWork() {
		t.start()
	}
	return t, nil
}

// hasWork is false for a sink's task that has neither a partition nor a queue.
func (t *task) hasWork() bool { return !t.spec.Sink || len(t.inputs) > 0 || t.queue != nil }

// forgetDeletedTopics removes what the position has about deleted topics. A topic that this node does not
// show may only be changing, so the metadata is asked.
func (t *task) forgetDeletedTopics() {
	p, jobs := t.position, t.service.broker.Jobs
	ids := slices.Clone(p.topics)
	for _, in := range p.inputs {
		ids = append(ids, in.Topic)
	}
	for _, id := range slices.Compact(ids) {
		if jobs.Topic(id) != nil {
			continue
		}
		jobs.TopicDeleted(id, func(deleted bool) {
			t.mu.Lock()
			defer t.mu.Unlock()
			if deleted {
				t.shared.deleted = append(t.shared.deleted, id)
			}
		})
	}
}

// task is a task of a connector's job. It implements job.Task, whose methods are called the steps here.
type task struct {
	// These fields do not change after Open.
	service *Service
	env     *job.Env
	job     *job.Job
	spec    *spec
	id      plugin.TaskID
	owner   access.Principal
	cancel  context.CancelFunc
	// queue is the queue that the task consumes, or nil.
	queue *queues.Queue
	// legacy is that of the position's evidence. acceptsRollback says that the position does not reflect spec.Accepted.
	legacy          []legacyEnd
	acceptsRollback bool
	// signal tells the connector's goroutine that shared has changed.
	signal chan struct{}
	// woken is set by Wake, and pendingSize is the size of shared.pending.
	woken       atomic.Bool
	pendingSize atomic.Int64

	mu     sync.Mutex
	shared shared
	memory sinkMemory

	// The remaining fields belong to the steps.
	position *position
	writer
	reader
	// applied is the value of shared.handed whose changes are all in the commit being gathered or in earlier
	// ones. inFlight describes the commit in flight.
	applied  uint64
	inFlight durable
	// counted holds the counts for the next commit.
	counted [counters]int64
	// lastCommit is the monotonic time of the latest checkpoint.
	lastCommit time.Duration
	// guard runs checkAccess after a change of topics or permissions.
	guard *guard.Guard
	flush sinkFlush
}

// shared is the part of a task that task.mu guards.
type shared struct {
	// pending holds the changes that no step has taken. handed counts the times that some were added.
	pending changes
	handed  uint64
	durable durable
	// idle is set while no step is certain to come.
	idle bool

	report report
	// reportChanged asks for a commit. The counts, the rejection and the omission wait for one.
	reportChanged bool
	counted       [counters]int64
	rejection     string
	omission      string
	// fatal is the error with which the connector has ended.
	fatal error
	poll  poll
	probe probe
	// deleted lists topics that the next commit forgets.
	deleted []record.TopicID
	// flushAsked is the number of the latest request to flush that has waited for this task, or 0.
	flushAsked uint64
	// onFlush is the argument of OnFlush, or nil.
	onFlush func()
}

// durable is a task's state as of a commit.
type durable struct {
	handed uint64
	source []byte
	// offsets is in the order of task.inputs.
	offsets []int64
}

func (t *task) notify() {
	select {
	case t.signal <- struct{}{}:
	default:
	}
}

// Step implements job.Task.
func (t *task) Step(now time.Time, budget job.Budget) (more bool, err error) {
	if err := t.guard.Check(); err != nil {
		return false, err
	}
	t.takeChanges(now)
	if err := t.applyChanges(now, budget); err != nil && !errors.Is(err, job.ErrNotYet) && !t.env.Settled() {
		return false, nil // commit all before the bad record first; Committed causes a step
	} else if err != nil {
		return false, err
	}
	waits := t.next < len(t.taken.list)
	if t.spec.Sink {
		unread, err := t.serveInputs(budget)
		if err != nil {
			return false, err
		}
		waits = waits || unread
		t.copyToGroup()
	}
	t.serveFlush()
	t.keepAlive(now, waits)

	t.mu.Lock()
	defer t.mu.Unlock()
	more = t.next < len(t.taken.list) || len(t.shared.pending.list) > 0
	t.shared.idle = !more && t.env.Settled()
	if t.shared.idle && t.shared.fatal != nil {
		return false, t.shared.fatal
	}
	return more || t.shared.reportChanged, nil
}

// checkAccess checks the owner's rights and a sink's input.
func (t *task) checkAccess() error {
	if t.spec.Sink && !slices.EqualFunc(t.ownInputs(), t.inputs, t.isOpenAs) {
		return job.ErrReopen
	}
	if t.service.queueOfTask(t.job, t.spec, t.id.Task) != t.queue {
		return job.ErrReopen
	}
	if t.queue != nil {
		if err := t.authorize(access.Consume, t.queue.Name()); err != nil {
			return err
		}
	}
	for _, in := range t.inputs {
		if err := t.authorize(access.Consume, in.Topic); err != nil {
			return err
		}
	}
	for _, to := range t.targets {
		if err := t.openTarget(to); err != nil {
			return err
		}
	}
	return nil
}

// authorize checks a right of the owner on a topic. Any goroutine may call it.
func (t *task) authorize(a access.Action, topic string) error {
	return t.service.authorize(t.owner, t.job.Tenant, a, topic)
}

func (s *Service) authorize(owner access.Principal, tenant string, a access.Action, topic string) error {
	owner.Tenant = tenant
	resource := access.Resource{Tenant: tenant, Type: access.Topic, Name: topic}
	err := job.Authorize(s.broker, owner, job.Right{Action: a, Resource: resource})
	if err != nil && s.queue(tenant, topic) != nil { // job.Authorize calls a queue a topic
		err = s.broker.Authorize(owner, a, resource)
	}
	if err != nil {
		return fmt.Errorf("the connector's owner lacks a right: %w", err)
	}
	return nil
}

// takeChanges takes what the connector has handed over, once the earlier changes are applied.
func (t *task) takeChanges(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := &t.shared
	s.idle = false
	if t.next == len(t.taken.list) && len(s.pending.list) > 0 {
		t.taken.reset()
		t.taken.takeFrom(&s.pending)
		t.next, t.nextHeader, t.takenAt = 0, 0, s.handed
		t.pendingSize.Store(0)
		t.position.waiting = 0
		t.notify()
	}
	if s.reportChanged {
		t.position.report, s.reportChanged = s.report, false
		if s.report.started && s.report.problem == "" {
			t.position.evidence.accepted = t.spec.Accepted
		}
		t.env.Hold(0)
	}
	if s.omission != "" {
		if IsStaleCopy(t.position.loss) { // it must not hide a loss
			t.position.loss = ""
		}
		t.position.loss, s.omission = cmp.Or(t.position.loss, s.omission), ""
		t.env.Hold(0)
	}
	if s.rejection != "" {
		t.position.rejection, t.position.rejectedAt, s.rejection = s.rejection, now.UnixMilli(), ""
		t.env.Hold(0)
	}
}

// keepAlive commits the heartbeat, with the time since which records have waited.
func (t *task) keepAlive(now time.Time, waits bool) {
	if p := t.position; !waits {
		p.waiting = 0
	} else if p.waiting == 0 {
		p.waiting = now.UnixMilli()
	}
	if !t.hasWork() {
		return
	}
	due := t.lastCommit + heartbeatInterval - t.env.Mono()
	if due <= 0 {
		t.env.Hold(0)
		due = heartbeatInterval
	}
	t.env.WakeAfter(due)
}

// Checkpoint implements job.Task.
func (t *task) Checkpoint(dst []byte) ([]byte, error) {
	t.mu.Lock()
	for i, n := range t.shared.counted {
		t.env.Count(i, n+t.counted[i])
	}
	t.shared.counted, t.counted = [counters]int64{}, [counters]int64{}
	p, deleted := t.position, t.shared.deleted
	t.shared.deleted = nil
	t.mu.Unlock()
	for _, id := range deleted {
		p.topics = slices.DeleteFunc(p.topics, func(topic record.TopicID) bool { return topic == id })
		former := slices.DeleteFunc(p.inputs[len(t.inputs):], func(in inputPosition) bool { return in.Topic == id })
		p.inputs = p.inputs[:len(t.inputs)+len(former)]
	}
	p.alive, t.lastCommit = t.service.opts.Clock.Now().UnixMilli(), t.env.Mono()
	t.inFlight = durable{handed: t.applied, source: slices.Clone(p.source)}
	for i := range t.inputs {
		t.inFlight.offsets = append(t.inFlight.offsets, p.inputs[i].offset)
	}
	t.sticky++
	return codec.AppendFields(dst, p.fields), nil
}

// Committed implements job.Task.
func (t *task) Committed() {
	t.mu.Lock()
	t.shared.durable = t.inFlight
	t.mu.Unlock()
	t.uncopied = t.inFlight.offsets
	t.notify()
}

// Close implements job.Task. The connector's goroutine ends a little later.
func (t *task) Close(bool) { t.cancel() }
