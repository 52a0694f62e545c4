package sim

import (
	"context"
	"iter"
	"runtime/debug"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
)

// coroutine is background work of a process that may block. It runs only while the
// simulator waits for it, so the order of events still follows from the seed.
type coroutine struct {
	next  func() (time.Duration, bool)
	stop  func()
	yield func(time.Duration) bool
	// wakes is set while the coroutine waits for an event, and reports whether that has happened.
	wakes func() bool
	// parks is set once the coroutine has waited through parkingClock, and unwinding once it is being stopped there.
	parks, unwinding bool
}

// spawn starts work as a coroutine, in an event of its own.
func (p *process) spawn(work func()) {
	p.later(0, func() {
		c := &coroutine{}
		c.next, c.stop = iter.Pull(func(yield func(time.Duration) bool) {
			defer func() { // iter.Pull would pass the panic on without its stack
				if v := recover(); v != nil && v != (processEnded{}) && !c.unwinding {
					p.n.w.fail("panic: %v\n%s", v, debug.Stack())
				}
			}()
			c.yield = yield
			work()
		})
		p.coroutines = append(p.coroutines, c)
		p.advance(c)
	})
}

// advance runs a coroutine until it sleeps or ends.
func (p *process) advance(c *coroutine) {
	p.running = c
	d, sleeps := c.next()
	p.running = nil
	if sleeps {
		if c.wakes == nil {
			p.later(d, func() { p.advance(c) })
		}
		return
	}
	p.coroutines = slices.DeleteFunc(p.coroutines, func(o *coroutine) bool { return o == c })
}

// wake advances one coroutine whose event has happened, and reports whether there was one.
func (p *process) wake() bool {
	for _, c := range p.coroutines {
		if c.wakes != nil && c.wakes() {
			c.wakes = nil
			p.advance(c)
			return true
		}
	}
	return false
}

// sleep suspends the running coroutine, and returns false if the process has ended instead.
// Outside a coroutine no time can pass, so it returns at once.
func (p *process) sleep(d time.Duration) bool { return p.running == nil || p.running.yield(d) }

// stopCoroutines runs the sleeping coroutines to their end: those that park, or the others.
func (p *process) stopCoroutines(parking bool) {
	for _, c := range p.coroutines {
		if c.parks == parking {
			p.running, c.unwinding = c, parking
			c.stop()
		}
	}
	p.running = nil
	p.coroutines = slices.DeleteFunc(p.coroutines, func(c *coroutine) bool { return c.parks == parking })
}

// parkingClock is the clock of a process for code that blocks through clock.Parker.
type parkingClock struct {
	*membership.Clock
	p *process
}

func (p *process) parkingClock() parkingClock { return parkingClock{p.clock(), p} }

// Park implements clock.Parker.
func (k parkingClock) Park(try func() bool) {
	if try() {
		return
	}
	c := k.p.running
	if c == nil {
		panic("a call outside a coroutine would block the simulator")
	}
	c.wakes, c.parks = try, true
	if !c.yield(0) {
		panic(processEnded{})
	}
}

// tasks implements clock.Scheduler with the coroutines of a process.
type tasks struct{ p *process }

// processEnded is the panic that unwinds a waiting task when its process ends.
type processEnded struct{}

// Now implements clock.Scheduler.
func (s tasks) Now() time.Time { return s.p.n.w.clock.Now() }

// Go implements clock.Scheduler.
func (s tasks) Go(task func()) { s.p.spawn(task) }

// WithTimeout implements clock.Scheduler.
func (s tasks) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	timer := s.p.clock().AfterFunc(d, cancel)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// Wait implements clock.Scheduler.
func (s tasks) Wait(ctx context.Context, signals ...<-chan struct{}) (received bool) {
	ends := func() bool {
		for _, signal := range signals {
			select {
			case <-signal:
				received = true
				return true
			default:
			}
		}
		return ctx.Err() != nil
	}
	if c := s.p.running; !ends() {
		c.wakes = ends
		if !c.yield(0) {
			panic(processEnded{})
		}
	}
	return received
}
