package sim

import (
	"iter"
	"runtime/debug"
	"slices"
	"time"
)

// coroutine is background work of a process that may block on the bucket. It runs only while the
// simulator waits for it, so the order of events still follows from the seed.
type coroutine struct {
	next  func() (time.Duration, bool)
	stop  func()
	yield func(time.Duration) bool
}

// spawn starts work as a coroutine, in an event of its own.
func (p *process) spawn(work func()) {
	p.later(0, func() {
		c := &coroutine{}
		c.next, c.stop = iter.Pull(func(yield func(time.Duration) bool) {
			defer func() { // iter.Pull would pass the panic on without its stack
				if v := recover(); v != nil {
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
		p.later(d, func() { p.advance(c) })
		return
	}
	p.coroutines = slices.DeleteFunc(p.coroutines, func(o *coroutine) bool { return o == c })
}

// sleep suspends the running coroutine, and returns false if the process has ended instead.
// Outside a coroutine no time can pass, so it returns at once.
func (p *process) sleep(d time.Duration) bool { return p.running == nil || p.running.yield(d) }

// stopCoroutines runs the sleeping coroutines to their end.
func (p *process) stopCoroutines() {
	for _, c := range p.coroutines {
		p.running = c
		c.stop()
	}
	p.running, p.coroutines = nil, nil
}
