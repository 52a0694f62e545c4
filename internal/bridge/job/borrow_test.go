package job_test

import (
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// backlog is a kind whose tasks share a number of steps. afterStep is called after each.
type backlog struct {
	hogs
	envs      []*job.Env
	steps     int
	afterStep func()
}

type backlogTask struct {
	hog
	all *backlog
}

func (b *backlog) Open(env *job.Env) (job.Task, error) {
	b.envs = append(b.envs, env)
	return &backlogTask{all: b}, nil
}

func (t *backlogTask) Step(time.Time, job.Budget) (more bool, err error) {
	if t.all.steps > 0 {
		t.all.steps--
		t.all.afterStep()
	}
	return t.all.steps > 0, nil
}

// lender has a job with three idle tasks. Its workers wait in started until the test runs them.
type lender struct {
	*rig
	backlog
	started []func()
}

func newLender(t *testing.T, workers, cores int) *lender {
	l := &lender{rig: &rig{t: t, Node: brokertest.Start(t, brokertest.Options{})}, backlog: backlog{afterStep: func() {}}}
	task := job.TaskDefinition{Home: l.Create("in", 1).Partitions[0].Shard()}
	l.change(&jobstate.Create{
		Job: job.Job{Kind: "backlog", Name: "b", Owner: jobstate.Owner{Loopback: true}, Tasks: []job.TaskDefinition{task, task, task}},
	})
	l.rt = job.Start(job.Options{
		Broker: l.Broker, Kinds: map[string]job.Kind{"backlog": &l.backlog}, Clock: l.Clock, Logger: slog.New(slog.DiscardHandler),
		Workers: workers, Cores: cores, Go: func(f func()) { l.started = append(l.started, f) },
	})
	for range 20 {
		l.Advance(50 * time.Millisecond)
		l.runAll()
	}
	if len(l.envs) != 3 {
		t.Fatalf("%d tasks are open, want 3", len(l.envs))
	}
	return l
}

func (l *lender) runAll() {
	for len(l.started) > 0 {
		work := l.started[0]
		l.started = l.started[1:]
		work()
	}
}

// wantWorkers gives all tasks work, and checks how many workers start.
func (l *lender) wantWorkers(when string, want int) {
	l.t.Helper()
	l.steps = 10
	for _, env := range l.envs {
		env.Wake()
	}
	if len(l.started) != want {
		l.t.Fatalf("%s: %d workers have started, want %d", when, len(l.started), want)
	}
}

// withTwoCores makes the default of Options.Workers one.
func withTwoCores(t *testing.T) {
	before := runtime.GOMAXPROCS(2)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
}

func TestJobsBorrowOnlyIdleCores(t *testing.T) {
	withTwoCores(t)
	l := newLender(t, 0, 2)
	for _, c := range []struct {
		when    string
		happen  func()
		workers int
	}{
		{"without clients", func() {}, 2},
		{"after a request", l.NoteRequest, 1},
		{"right after that", func() {}, 1},
		{"after a pause", func() { l.Advance(time.Second) }, 2},
		{"after an append", func() { l.MustAppend(l.Metadata.Topic("in").Partitions[0], brokertest.Batch("a")) }, 1},
		{"with little memory", func() { l.Advance(time.Second); l.rt.SetPressed(true) }, 1},
	} {
		c.happen()
		l.runAll()
		l.wantWorkers(c.when, c.workers)
		l.runAll()
	}
}

func TestSetWorkersAreNeverExceeded(t *testing.T) {
	newLender(t, 1, 2).wantWorkers("without clients", 1)
}

// The other worker has ended during the borrower's turn, so the borrower must have it started again.
func TestBorrowerHandsItsTaskBack(t *testing.T) {
	withTwoCores(t)
	l := newLender(t, 0, 2)
	l.wantWorkers("without clients", 2)
	worker, borrower := l.started[0], l.started[1]
	l.started = nil
	l.afterStep = func() {
		l.steps = 0
		worker()
		l.steps, l.afterStep = 5, func() {}
		l.NoteRequest()
	}
	borrower()
	if l.steps != 5 {
		t.Fatalf("the borrower has run %d steps after a request", 5-l.steps)
	}
	l.runAll()
	if l.steps != 0 {
		t.Errorf("%d steps are left, and no worker runs", l.steps)
	}
}
