package job

import (
	"os"
	"runtime"
	"time"
)

// borrowing adds workers on the cores that Options.Workers leaves to clients, while the clients send
// nothing. Such a worker is a borrower. Runtime.mu guards these fields.
//
// Go has no priorities, so a busy core delays a request at each goroutine that the request passes.
// A borrower therefore ends with the turn in which a request has arrived.
type borrowing struct {
	borrowers int
	// reservedUntil is the monotonic time until which no core is borrowed.
	reservedUntil time.Duration
}

// mayBorrow reports whether a borrower may begin a turn. mu is held.
func (rt *Runtime) mayBorrow() bool {
	now := rt.opts.Clock.Mono()
	if rt.broker.TakeRequested() {
		rt.reservedUntil = now + clientPause
	}
	return now >= rt.reservedUntil && !rt.pool.pressed.Load()
}

// startBorrower starts a borrower if a core is idle. mu is held.
func (rt *Runtime) startBorrower() {
	if rt.opts.Workers+rt.borrowers < rt.opts.Cores && rt.mayBorrow() {
		rt.borrowers++
		rt.opts.Go(rt.borrow)
	}
}

// borrow is work for a borrower.
func (rt *Runtime) borrow() {
	in, out, err := os.Pipe()
	if err != nil { // the process is out of file descriptors
		rt.mu.Lock()
		defer rt.mu.Unlock()
		rt.borrowers--
		rt.reservedUntil = rt.opts.Clock.Mono() + errorDelay
		return
	}
	defer func() { _, _ = in.Close(), out.Close() }()
	for rt.runTurn(true) {
		yieldToNetwork(in, out)
	}
}

// yieldToNetwork returns once Go's scheduler has polled the network, and has run the goroutines that were waiting.
// After runtime.Gosched alone it finds the same goroutine again, so with all cores busy a request would lie
// unread for 10 ms. A goroutine that waits for a pipe is woken by the same poll as those that wait for sockets.
func yieldToNetwork(in, out *os.File) {
	go func() { _, _ = out.Write([]byte{0}) }() // it runs when the read has blocked, and the pipe is open and empty
	_, _ = in.Read(make([]byte, 1))
	runtime.Gosched()
}
