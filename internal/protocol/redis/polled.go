package redis

import (
	"fmt"
	"iter"
	"runtime/debug"
	"sync"
)

// This file lets the poller run small commands, and a flusher write their replies, while the
// connection's goroutine sleeps (ADR 15; see listen.Runner).
//
// Neither of them may block, so they run conn.pipeline as a coroutine. The commands are the same
// code in both modes. Where a command would block, the coroutine suspends itself and says what
// it needs to continue:
//
//	needsInput      resumed by the poller, when the client sends more
//	needsBroker     resumed by a flusher, when the operations in flight have completed
//	needsGoroutine  resumed by the connection's goroutine
//
// The connection's goroutine can take over in any of these states. The coroutine then runs to its
// end in blocking mode.

// need is what a suspended coroutine waits for.
type need uint8

const (
	needsGoroutine need = iota
	needsInput
	needsBroker
)

// coroutine runs a connection's commands while the poller has the socket.
type coroutine struct {
	mu     sync.Mutex // held while the poller or a flusher runs the coroutine
	needs  need
	resume func() (need, bool)
}

// reset installs a coroutine that has not started, or withdraws it from the poller and the
// flusher.
func (co *coroutine) reset(needs need, resume func() (need, bool)) {
	co.mu.Lock()
	defer co.mu.Unlock()
	co.needs, co.resume = needs, resume
}

// polled reports whether the poller or a flusher is running the session, which must then not
// block.
func (a *answers) polled() bool { return a.yield != nil }

// suspend suspends a polled session. It returns false if the session now runs on the
// connection's goroutine.
func (a *answers) suspend(n need) bool {
	if a.polled() && !a.yield(n) {
		a.yield = nil
	}
	return a.polled()
}

// leavePoller returns once the session may block. It must precede every step of a command with
// the flag pollable that can wait or take long, except for answers.wait. The caller must hold no
// lock.
func (a *answers) leavePoller() {
	a.keepSocket = true
	a.suspend(needsGoroutine)
}

// mayLend reports whether to hand the socket to the poller. A connection whose recent commands
// needed its goroutine keeps the socket, since the poller would only hand it back. So
// does a subscriber, which may have to wait for the output.
func (c *conn) mayLend() bool {
	if s := c.session; s.keepSocket {
		s.keepSocket = false
		c.run.Keep()
	}
	return c.run.MayLend() && c.start == c.end && c.in != nil && c.input.Size() == 0 && !c.drained.Load() && c.session.pushes == nil
}

// lend hands the socket to the poller. It returns when the connection's goroutine has taken over
// again and has completed the commands that were begun. An error ends the connection.
func (c *conn) lend() error {
	takeOver := c.startCoroutine()
	return takeOver(c.run.Lend(nil, c.session.wake, nil))
}

// startCoroutine lets the poller and the flusher run commands. The returned function runs the
// coroutine to its end on the caller's goroutine. Its argument is the input that the poller has
// read but not handled.
func (c *conn) startCoroutine() (takeOver func(left []byte) error) {
	var err error
	resume, finish := iter.Pull(func(yield func(need) bool) { err = c.servePolled(yield) })
	c.coroutine.reset(needsInput, resume)
	return func(left []byte) error {
		c.coroutine.reset(needsGoroutine, nil)
		c.keep(left)
		finish()
		return err
	}
}

// servePolled is the body of the coroutine. It ends at an incomplete command, because only the
// connection's goroutine reads with a deadline.
func (c *conn) servePolled(yield func(need) bool) error {
	s := c.session
	s.yield = yield
	defer func() {
		s.yield = nil
		if p := recover(); p != nil { // iter.Pull repeats the panic in its caller, without this stack
			panic(fmt.Sprintf("%v\n\n%s", p, debug.Stack()))
		}
	}()
	for {
		if err := c.pipeline(); err != nil {
			return err
		}
		if err := c.pause(); err != nil || c.start < c.end || !s.suspend(needsInput) {
			return err
		}
	}
}

// take runs the commands that the poller has read; see listen.Runner.Watch.
func (c *conn) take(b []byte, alone bool) (n int, more bool) {
	co := &c.coroutine
	co.mu.Lock()
	defer co.mu.Unlock()
	if co.needs != needsInput || alone || len(b) > maxPolledBytes {
		return 0, false
	}
	c.start, c.end = 0, copy(c.in, b) // the buffer is empty, and has at least firstBuffer bytes
	co.needs, _ = co.resume()
	return len(b), co.needs != needsGoroutine
}

// Flush implements listen.Flushable. It continues the commands whose operations have completed.
func (c *conn) Flush() {
	co := &c.coroutine
	co.mu.Lock()
	defer co.mu.Unlock()
	if co.needs != needsBroker || len(c.session.all) == 0 { // the connection's goroutine has come first
		return
	}
	co.needs, _ = co.resume()
	if co.needs == needsGoroutine {
		signal(c.session.wake)
	}
}
