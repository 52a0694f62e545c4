package task

import (
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// Options holds the dependencies of a Kind. All but Asker are required.
type Options struct {
	Broker *broker.Broker
	Clock  clock.Clock
	Logger *slog.Logger
	// Memory is the setting sql.memory.
	Memory *store.Memory
	Store  LocalStore
	// Asker answers the questions about the writers of a topic. Default: job.LocalAsker.
	Asker job.Asker
}

// Kind implements job.StandbyKind for persistent queries. It is safe for concurrent use. Until a
// query needs state, it has no timer and no file.
type Kind struct {
	opts   Options
	copies copies
	log    processingLog
	index  atomic.Pointer[writerIndex]
	closed atomic.Bool

	mu       sync.Mutex
	queries  map[job.ID]*query
	samplers map[record.TopicID]*sampler
}

// query is what the tasks of one job share at this node.
type query struct {
	// Kind.mu guards revision and spec.
	revision uint64
	spec     *Spec
	// stateBytes is the memory of the tasks' states.
	stateBytes atomic.Int64
	logLimit   rateLimit
	// merged is what this node has heard of the changes that the query has merged.
	merged mergedPast
}

// NewKind returns the kind, to be registered with the job runtime under KindName.
func NewKind(o Options) *Kind {
	if o.Asker == nil {
		o.Asker = job.LocalAsker(o.Broker)
	}
	k := &Kind{opts: o, queries: map[job.ID]*query{}, samplers: map[record.TopicID]*sampler{}}
	k.index.Store(&writerIndex{})
	k.copies.init(&k.opts)
	k.log = processingLog{opts: &k.opts, waiting: map[string][]logEntry{}}
	return k
}

// Close stops the upkeep of the local store. The caller has closed the job runtime, and closes the
// local store afterwards.
func (k *Kind) Close() {
	k.closed.Store(true)
	k.copies.close()
}

// MemoryBytes returns the part of sql.memory that the tasks of a query take at this node.
func (k *Kind) MemoryBytes(id job.ID) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	if q := k.queries[id]; q != nil {
		return q.stateBytes.Load()
	}
	return 0
}

// queryOf returns a job's query and its decoded spec, which is read-only.
func (k *Kind) queryOf(j *job.Job) (*query, *Spec, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	q := k.queries[j.ID]
	if q == nil {
		jobs := k.opts.Broker.Metadata.Jobs().Jobs
		maps.DeleteFunc(k.queries, func(id job.ID, _ *query) bool { return jobs.Deleted(id) })
		q = &query{}
		k.queries[j.ID] = q
	}
	if q.spec == nil || q.revision != j.Revision {
		spec, err := Decode(j.Spec)
		if err != nil {
			return nil, nil, err
		}
		q.revision, q.spec = j.Revision, spec
	}
	return q, q.spec, nil
}

// Rights implements job.Kind.
func (k *Kind) Rights(j *job.Job) []job.Right {
	_, spec, err := k.queryOf(j)
	if err != nil {
		return nil // Open fails the job
	}
	return Rights(j.Tenant, spec.Plan)
}

// NewTasks implements job.Kind. A new partition is read from its first record.
func (k *Kind) NewTasks(j *job.Job) (tasks []job.TaskDefinition) {
	_, spec, err := k.queryOf(j)
	if err != nil {
		return nil // Open fails the job
	}
	existing := make([]int, len(spec.Sources))
	for i := range j.Tasks {
		existing[IDOf(&j.Tasks[i]).Stage]++
	}
	for stage, id := range spec.Sources {
		if t := k.opts.Broker.Jobs.Topic(id); id != 0 && t != nil {
			tasks = spec.appendReaders(tasks, stage, t, existing[stage])
		}
	}
	return tasks
}

// Open implements job.Kind.
func (k *Kind) Open(env *job.Env) (job.Task, error) {
	q, spec, err := k.queryOf(env.Job)
	if err != nil {
		return nil, err
	}
	t := &task{env: environment{kind: k, job: env, query: q, spec: spec}}
	if log := env.Changelog(); log != nil {
		t.state = &state{follower: newFollower(k, env.Job, env.Task, &log.Input), log: log, query: q}
	}
	return t, t.env.connect(&t.config)
}

// OpenStandby implements job.StandbyKind.
func (k *Kind) OpenStandby(env *job.StandbyEnv) (job.Standby, error) {
	return &standby{follower: newFollower(k, env.Job, env.Task, env.Changelog()), env: env}, nil
}
