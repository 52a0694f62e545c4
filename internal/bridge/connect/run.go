package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// run is the half of a task that belongs to the connector's goroutine. It implements plugin.Task.
type run struct {
	task *task
	// open holds the changes that are not handed over yet.
	open changes
	// positions is a sink's position, as the connector has changed it.
	positions []inputPosition
	// pause is the time between the end of this run and the next.
	pause time.Duration
	// hasWorked is set once the connector has reported that the outside system works.
	hasWorked bool
	// targets has the topics by name.
	targets map[string]*target
	feeds   feeds
	// hurried is the latest request to flush that has ended a pause.
	hurried uint64
	// confirmed is the latest one after which a sink has checked its positions.
	confirmed uint64

	// The remaining fields are set anew for each run of the connector.
	*setup
	pipeline *pipeline
	release  func()
}

// start starts the connector's goroutine.
func (t *task) start() {
	ctx, cancel := context.WithCancel(context.Background())
	t.cancel = cancel
	t.memory.open(t.service.opts.Budget, t.job.Name)
	r := &run{task: t, positions: t.opened, pause: firstPause, targets: map[string]*target{}}
	t.service.running.Add(1)
	t.service.opts.Scheduler.Go(func() {
		defer t.service.running.Done()
		defer t.memory.close()
		if err := r.repeat(ctx); ctx.Err() == nil {
			t.update(func(s *shared) { s.fatal = errors.New(r.describe(err)) })
		}
	})
}

// repeat runs the connector until it returns an error that is not temporary.
func (r *run) repeat(ctx context.Context) error {
	for {
		err := r.Commit(ctx)
		if err == nil {
			err = r.once(ctx)
		}
		if ctx.Err() != nil || !plugin.IsTemporary(err) {
			return err
		}
		r.open.reset()
		r.task.update(func(s *shared) { s.counted[countRetries]++ })
		r.Report(err)
		r.rest(ctx)
	}
}

// rest pauses between two runs. A request to flush ends the pause, because the outside system may be back.
func (r *run) rest(ctx context.Context) {
	end := r.Mono() + r.pause
	isAsked := func(s *shared) bool { return s.flushAsked > r.hurried }
	for r.pause = min(2*r.pause, maxPause); r.Mono() < end && ctx.Err() == nil; {
		if asked, _ := r.await(ctx, max(end-r.Mono(), 0), isAsked); asked { // Commit returns the error too
			r.hurried, r.pause = r.FlushAsked(), firstPause
			return
		}
	}
}

// once runs the connector one time. Its configuration is resolved anew, so a changed secret takes effect.
func (r *run) once(ctx context.Context) (err error) {
	r.setup, r.release = r.task.service.setUp(r.task.job.Tenant, r.task.spec.Config), func() {}
	defer func() {
		r.release()
		switch p := recover().(type) {
		case nil:
		case error, string:
			r.task.service.opts.Logger.Error("a connector panicked",
				"connector", r.task.job.Name, "panic", r.redact(fmt.Sprint(p)), "stack", string(debug.Stack()))
			err = fmt.Errorf("internal error: %v", p)
		default:
			panic(p) // the simulator ends a process
		}
	}()
	if r.task.spec.Sink && r.setup.err() == nil {
		r.task.service.checkClaim(r.setup, r.task.job.Tenant, r.task.job.Name, r.task.spec.Config)
		r.task.service.checkTopics(r.setup, r.task.job.Tenant, r.task.spec.Config)
	}
	if err := r.setup.err(); r.unresolved {
		return plugin.Temporary(fmt.Errorf("at node %d: %w", r.task.service.broker.NodeID(), err))
	} else if err != nil {
		return err
	}
	if err := r.registryProblem(r.task.spec.OutsideRegistries); err != nil {
		return err
	}
	if !r.class.Receives {
		r.pipeline = newPipeline(r.setup, registryOf(r.task), r.task.spec.OutsideRegistries)
	}
	switch connector := r.connector.(type) {
	case plugin.Sink:
		if sink, is := connector.(plugin.QueueSink); is && r.task.queue != nil {
			err = r.runQueue(ctx, sink)
		} else {
			err = r.runSink(ctx, connector)
		}
	case plugin.Source:
		err = connector.RunSource(ctx, sourceRun{r})
	}
	if err == nil {
		return errors.New("internal error: the connector has ended without an error")
	}
	return err
}

// describe returns the text of an error for the status.
func (r *run) describe(err error) string {
	if r.setup == nil {
		return jobstate.ShortError(err.Error())
	}
	return jobstate.ShortError(r.redact(err.Error()))
}

// update changes the shared state, and makes sure that a step follows.
func (t *task) update(change func(*shared)) {
	t.mu.Lock()
	change(&t.shared)
	idle := t.shared.idle
	t.shared.idle = false
	t.mu.Unlock()
	if idle {
		t.env.Wake()
	}
}

// hand ends a group with a change of the position, and hands it to the steps.
func (r *run) hand(last change) {
	t := r.task
	r.open.list = append(r.open.list, last)
	t.update(func(s *shared) {
		before := s.pending.size()
		s.pending.takeFrom(&r.open)
		s.handed++
		t.pendingSize.Store(int64(s.pending.size()))
		s.idle = s.idle || before < wakeBytes && s.pending.size() >= wakeBytes
	})
}

// forever is a wait without a timeout, which Wake does not end.
const forever time.Duration = -1

// await waits until holds returns true for the shared state, at most for the given time, and returns the
// last result of holds.
func (r *run) await(ctx context.Context, wait time.Duration, holds func(*shared) bool) (bool, error) {
	t, scheduler := r.task, r.task.service.opts.Scheduler
	check := func() bool {
		t.mu.Lock()
		defer t.mu.Unlock()
		return holds(&t.shared)
	}
	if held := check(); held || wait == 0 {
		return held, ctx.Err()
	}
	limited := ctx
	if wait > 0 {
		var cancel context.CancelFunc
		limited, cancel = scheduler.WithTimeout(ctx, wait)
		defer cancel()
	}
	for {
		if wait > 0 && t.woken.Swap(false) || !scheduler.Wait(limited, t.signal) {
			return check(), ctx.Err()
		}
		if check() {
			return true, ctx.Err()
		}
	}
}

// call starts an operation of the broker, and waits for its result.
func call[T any](ctx context.Context, r *run, start func(done func(T))) (result T, _ error) {
	answered, results := make(chan struct{}), make(chan T, 1)
	start(func(v T) {
		results <- v
		close(answered)
	})
	if !r.task.service.opts.Scheduler.Wait(ctx, answered) {
		return result, ctx.Err()
	}
	return <-results, nil
}

func (r *run) ID() plugin.TaskID   { return r.task.id }
func (r *run) Now() time.Time      { return r.task.service.opts.Clock.Now() }
func (r *run) Mono() time.Duration { return r.task.service.opts.Clock.Mono() }

func (r *run) Sleep(ctx context.Context, d time.Duration) error {
	_, err := r.await(ctx, max(d, 0), func(*shared) bool { return false })
	return err
}

func (r *run) Wake() {
	r.task.woken.Store(true)
	r.task.notify()
}

func (r *run) Commit(ctx context.Context) error {
	_, err := r.await(ctx, forever, func(s *shared) bool { return s.durable.handed == s.handed })
	return err
}

func (r *run) Report(problem error) {
	text := ""
	if problem != nil {
		text = r.describe(problem)
	} else {
		r.pause, r.hasWorked = firstPause, true
	}
	r.task.mu.Lock()
	old := r.task.shared.report
	r.task.mu.Unlock()
	if old.started && old.problem == text {
		return
	}
	if logger := r.task.service.opts.Logger.With("connector", r.task.job.Name, "task", r.task.id.Task); problem != nil {
		logger.Warn("a connector has a problem, and tries again", "error", text)
	} else if old.problem != "" {
		logger.Info("a connector works again")
	}
	r.task.update(func(s *shared) { s.report.started, s.report.problem, s.reportChanged = true, text, true })
}

func (r *run) Show(facts ...plugin.Fact) {
	r.task.update(func(s *shared) {
		if !slices.Equal(s.report.facts, facts) {
			s.report.facts, s.reportChanged = slices.Clone(facts), true
		}
	})
}

// sharedObject is the result of Share for one revision of a job.
type sharedObject struct {
	io.Closer
	users int
}

func (r *run) Share(open func() (io.Closer, error)) (io.Closer, error) {
	s, revision := r.task.service, r.task.job.Revision // no two jobs have the same revision
	s.mu.Lock()
	defer s.mu.Unlock()
	object := s.objects[revision]
	if object == nil {
		opened, err := open()
		if err != nil {
			return nil, err
		}
		object = &sharedObject{Closer: opened}
		s.objects[revision] = object
	}
	object.users++
	earlier := r.release
	r.release = func() {
		earlier()
		s.mu.Lock()
		object.users--
		unused := object.users == 0
		if unused {
			delete(s.objects, revision)
		}
		s.mu.Unlock()
		if unused {
			_ = object.Close() // no task is left to report it
		}
	}
	return object.Closer, nil
}
