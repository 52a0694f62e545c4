package mirror

import (
	"hash/crc32"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/bridge/secret"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// KindName is the Job.Kind of mirrors.
const KindName = "mirror"

// Kind implements job.Kind for one node. Its fields must not change after the first use.
type Kind struct {
	Broker *broker.Broker
	Clock  clock.Clock
	Logger *slog.Logger
	// Dial returns a source without blocking. An error means that the definition is invalid.
	Dial func(*Spec) (source.Source, error)
	// Secrets resolves the references in a definition, before Dial gets it.
	Secrets secret.Resolver
	// Budget is the memory budget that fetches count against. It may be nil.
	Budget *budget.Budget
	// Transport returns a new transport to a source's registry, and Go runs a function that blocks.
	// Only mirrors that copy schemas need both, and a source.Watcher needs Go.
	Transport func() *http.Transport
	Go        func(func())

	mu sync.Mutex
	// paces has an entry for each mirror with a rate.
	paces   map[job.ID]pace
	lookups schemaLookups
}

// Define returns the command that creates a mirror. Task 0 is the controller.
func Define(b *broker.Broker, name string, owner jobstate.Owner, spec *Spec) *jobstate.Create {
	shards := b.Shards()
	c := &jobstate.Create{Job: job.Job{Kind: KindName, Name: name, Owner: owner, Spec: spec.Encode()}}
	c.Tasks = append(c.Tasks, job.TaskDefinition{Home: shards[crc32.ChecksumIEEE([]byte(name))%uint32(len(shards))]})
	for _, id := range shards {
		c.Tasks = append(c.Tasks, job.TaskDefinition{Home: id})
	}
	return c
}

// Rights implements job.Kind. A mirror creates topics and ACLs, and writes the offsets of any group.
func (*Kind) Rights(*job.Job) []job.Right {
	return []job.Right{{Action: access.Admin, Resource: access.Resource{Type: access.Cluster}}}
}

// NewTasks implements job.Kind. It returns a copier for each shard that the cluster has added since the mirror
// was created, once that shard has one of the mirror's partitions.
func (k *Kind) NewTasks(j *job.Job) (missing []job.TaskDefinition) {
	served := map[record.ShardID]bool{}
	for _, copier := range j.Tasks[1:] {
		served[copier.Home] = true
	}
	for _, t := range TopicsOf(k.Broker, j.ID) {
		for _, p := range t.Partitions {
			if !served[p.Shard()] {
				served[p.Shard()], missing = true, append(missing, job.TaskDefinition{Home: p.Shard()})
			}
		}
	}
	return missing
}

// Open implements job.Kind.
func (k *Kind) Open(env *job.Env) (job.Task, error) {
	spec, err := SpecOf(env.Job)
	if err != nil {
		return nil, err
	}
	t := &task{kind: k, broker: k.Broker, env: env, spec: spec}
	if env.Task == 0 {
		return newController(t)
	}
	return newCopier(t), nil
}

// task is what the controller and the copiers have in common. Their state belongs to Step: a
// callback only posts a function, which the next step runs.
type task struct {
	kind   *Kind
	broker *broker.Broker
	env    *job.Env
	spec   *Spec
	// source is nil until the task has a topic to ask about.
	source source.Source
	// topics are the mirror's topics at this version of the definitions.
	topics  []Topic
	version uint64
	listed  bool

	mu     sync.Mutex
	posted []func()
}

// post runs f at the start of the next step. Any goroutine may call it.
func (t *task) post(f func()) {
	t.mu.Lock()
	t.posted = append(t.posted, f)
	t.mu.Unlock()
	t.env.Wake()
}

// then returns a callback that runs f in the next step.
func then[T any](t *task, f func(T, error)) func(T, error) {
	return func(result T, err error) { t.post(func() { f(result, err) }) }
}

// after is like then, for a callback without a result.
func (t *task) after(f func(error)) func(error) {
	return func(err error) { t.post(func() { f(err) }) }
}

// begin starts a step, and reports whether the topics may have changed.
func (t *task) begin() (changed bool) {
	t.env.Flushed()
	if version := t.broker.Metadata.AccessVersion(); !t.listed || version != t.version {
		t.topics, t.version, t.listed, changed = TopicsOf(t.broker, t.env.Job.ID), version, true, true
	}
	return changed
}

// runPosted runs the functions that were posted so far.
func (t *task) runPosted() {
	t.mu.Lock()
	posted := t.posted
	t.posted = nil
	t.mu.Unlock()
	for _, f := range posted {
		f()
	}
}

func (t *task) connect() (err error) {
	if t.source == nil {
		t.source, err = t.kind.dial(t.spec)
	}
	return err
}

func (t *task) disconnect() {
	if t.source != nil {
		t.source.Close()
		t.source = nil
	}
}

// due reports whether a monotonic time has come. If not, it requests a step for that time.
func (t *task) due(at time.Duration) bool {
	wait := at - t.env.Mono()
	if wait > 0 {
		t.env.WakeAfter(wait)
	}
	return wait <= 0
}

func (t *task) log() *slog.Logger { return t.kind.Logger.With("mirror", t.env.Job.Name) }

// retry is the state of an operation that is repeated until it succeeds.
type retry struct {
	failures  int
	err       error
	notBefore time.Duration
}

func (r *retry) failed(now time.Duration, err error) {
	r.notBefore = now + min(firstRetryDelay<<min(r.failures, 10), maxRetryDelay)
	r.failures, r.err = r.failures+1, err
}

// shown returns the error if it has lasted.
func (r *retry) shown() error {
	if r.failures < shownFailures {
		return nil
	}
	return r.err
}
