package job_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/jobtest"
)

// hog is a task that needs a buffer of 1 MiB for each of its steps.
type hog struct {
	steps, allocations int
	held               job.TaskMemory
	open               bool
}

func (h *hog) Step(_ time.Time, budget job.Budget) (more bool, err error) {
	if h.steps > 0 && !budget.Spent() {
		h.steps--
		if h.held.Buffers == 0 {
			h.held.Buffers, h.allocations = 1<<20, h.allocations+1
		}
	}
	return h.steps > 0, nil
}

func (h *hog) Memory(free bool) job.TaskMemory {
	if free {
		h.held.Buffers = 0
	}
	return h.held
}

func (*hog) Checkpoint(dst []byte) ([]byte, error) { return dst, nil }
func (*hog) Committed()                            {}
func (h *hog) Close(bool)                          { h.open = false }

// hogs is a kind that has the one task of each job, by the job's name.
type hogs map[string]*hog

func (hogs) Rights(*job.Job) []job.Right            { return nil }
func (hogs) NewTasks(*job.Job) []job.TaskDefinition { return nil }

func (all hogs) Open(env *job.Env) (job.Task, error) {
	h := all[env.Job.Name]
	h.open = true
	return h, nil
}

// echo is a cluster whose node 2 is the same as this one, and whose node 3 does not answer.
type echo struct {
	rpc.Alone
	handlers map[string]func([]byte) []byte
}

func (e echo) Handle(service string, handler func([]byte) []byte) { e.handlers[service] = handler }

func (e echo) AskAll(_ context.Context, service string, request []byte) []rpc.Reply {
	return []rpc.Reply{{Node: 2, Body: e.handlers[service](request)}, {Node: 3, Err: rpc.ErrTimeout}}
}

func (all hogs) start(t *testing.T, limits job.MemoryLimits, peers rpc.Carrier) *rig {
	r := &rig{t: t, Node: brokertest.Start(t, brokertest.Options{})}
	home := r.Create("in", 1).Partitions[0].Shard()
	for name := range all {
		r.change(&jobstate.Create{
			Job: job.Job{Kind: "hog", Name: name, Owner: jobstate.Owner{Loopback: true}, Tasks: []job.TaskDefinition{{Home: home}}},
		})
	}
	r.rt = job.Start(job.Options{
		Broker: r.Broker, Kinds: map[string]job.Kind{"hog": all}, Clock: r.Clock, Logger: slog.New(slog.DiscardHandler),
		Memory: limits, Peers: peers, Workers: 1, Go: func(f func()) { r.Clock.AfterFunc(0, f) },
	})
	r.pass(time.Second)
	return r
}

// pass advances the clock in enough steps for the tasks to be claimed and run.
func (r *rig) pass(d time.Duration) {
	for range 20 {
		r.Advance(d / 20)
	}
}

func (r *rig) wantBuffers(when string, mebibytes int64) {
	r.t.Helper()
	var bytes int64
	for _, u := range r.rt.LocalUsage() {
		bytes += u.Buffers
	}
	if bytes != mebibytes<<20 {
		r.t.Errorf("%s: the buffers have %d bytes, want %d MiB", when, bytes, mebibytes)
	}
}

func TestOnlyIdleTasksLoseTheirBuffers(t *testing.T) {
	all := hogs{}
	for _, name := range "abcdefg" {
		all[string(name)] = &hog{steps: 50}
	}
	checks := 0
	r := all.start(t, job.MemoryLimits{Buffers: 8 << 20, Check: func() { checks++ }}, nil)
	if checks != 1 {
		t.Errorf("7 MiB of buffers cause %d checks", checks)
	}
	for name, h := range all {
		if h.steps > 0 || h.allocations != 1 {
			t.Errorf("%s: %+v", name, h)
		}
	}
	r.wantBuffers("after the work", 4)
	r.rt.SetPressed(true)
	r.pass(time.Second)
	r.wantBuffers("under pressure", 1)
	r.pass(10 * time.Second)
	r.wantBuffers("after a pause", 0)
}

func TestFullPoolStopsNoJob(t *testing.T) {
	r := &rig{t: t, memory: job.MemoryLimits{Buffers: 1}}
	r.start(brokertest.Start(t, brokertest.Options{}))
	r.change(jobtest.Define("counting", r.Create("in", 2), r.Create("out", 3)))
	r.id = r.Metadata.Jobs().Jobs.All()[0].ID
	r.feed(0, 60)
	r.feed(1, 60)
	r.verify()
}

func TestSuspension(t *testing.T) {
	all := hogs{
		"small":  {held: job.TaskMemory{State: 1 << 20}},
		"medium": {held: job.TaskMemory{State: 8 << 20}},
		"large":  {held: job.TaskMemory{State: 9 << 20}},
		"mirror": {held: job.TaskMemory{Reserved: 50 << 20, Urgency: job.Urgent}},
		"drain":  {held: job.TaskMemory{State: 90 << 20, Urgency: job.Essential}},
	}
	r := all.start(t, job.MemoryLimits{}, nil)
	resume := func(after time.Duration, wantOpen int) {
		t.Helper()
		r.pass(after)
		r.rt.ResumeOne()
		r.pass(100 * time.Millisecond)
		for _, u := range r.rt.LocalUsage() {
			if open := all[u.Job.Name].open; open != (u.Suspension() == "") || u.Job.State != jobstate.Running {
				t.Errorf("%s is open: %v, with %+v", u.Job.Name, open, u)
			} else if open {
				wantOpen--
			}
		}
		if wantOpen != 0 {
			t.Fatalf("%d more jobs should run", wantOpen)
		}
	}
	for _, pause := range []time.Duration{4 * time.Second, 9 * time.Second} {
		for _, want := range []string{"large", "medium", "mirror"} {
			j := r.rt.Suspendable()
			if j == nil || j.Name != want {
				t.Fatalf("%+v gives way, want %s", j, want)
			}
			r.rt.Suspend(j)
		}
		if j := r.rt.Suspendable(); j != nil {
			t.Errorf("%s gives way", j.Name)
		}
		resume(pause, 2)
		resume(time.Second, 3)
		resume(0, 4)
		resume(0, 5)
	}
}

func TestOtherNodesAreAsked(t *testing.T) {
	peers := echo{handlers: map[string]func([]byte) []byte{}}
	r := hogs{"a": {held: job.TaskMemory{State: 100}}}.start(t, job.MemoryLimits{Fixed: 1 << 20}, peers)
	j := r.rt.LocalUsage()[0].Job
	if u := r.rt.Usage(t.Context(), j.ID, j.ID+1); u[0].State != 200 || u[1].Total() != 0 || !u[0].Missing.Has(3) {
		t.Errorf("the usage is %+v", u)
	}
	if err := r.rt.Admit(t.Context(), j); err != nil {
		t.Error(err)
	}
	hogs{"a": {}}.start(t, job.MemoryLimits{Fixed: 1}, peers) // a full node takes the other's place
	if err := r.rt.Admit(t.Context(), j); !errors.Is(err, job.ErrNoMemory) {
		t.Errorf("the admission ends with %v", err)
	}
}
