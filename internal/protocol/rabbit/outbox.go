package rabbit

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// outbox buffers the output to the client. Any goroutine may append whole frames, and must
// append all frames of a message at once. The writer drains it.
type outbox struct {
	mu     sync.Mutex
	b      []byte
	closed bool // further output is discarded
	// confirming are the channels with publishes to confirm.
	confirming []*Channel

	// memory is reserved for the capacity of b and of the buffer that the writer has taken.
	account *budget.Account
	memory  budget.Reservation
	taken   int

	// The channel o.wake signals the writer. The function o.wakeWriter sends on that channel
	// and starts a writer if needed.
	wake       chan struct{}
	wakeWriter func()
	// startWriter starts a writer if there is none.
	startWriter func()
	// scheduleFlush schedules a write of pending confirms.
	scheduleFlush func()
	// smallOutputReady replaces o.wakeWriter for output of at most smallOutput bytes.
	smallOutputReady func()
	held             bool // do not wake the writer; the caller of outbox.hold will write
}

func newOutbox(account *budget.Account) *outbox {
	o := &outbox{wake: make(chan struct{}, 1), startWriter: func() {}, account: account, memory: account.NewReservation()}
	o.wakeWriter = func() { signal(o.wake) }
	o.scheduleFlush = func() { o.wakeWriter() }
	o.smallOutputReady = o.scheduleFlush
	return o
}

// append calls fn to append frames to the pending output.
func (o *outbox) append(fn func(b []byte) []byte) {
	o.mu.Lock()
	first := o.emptyLocked() && !o.held
	if !o.closed {
		o.b = fn(o.b)
		o.memory.Resize(cap(o.b) + o.taken)
	}
	small := cap(o.b) <= smallOutput
	o.mu.Unlock()
	switch {
	case first && small:
		o.smallOutputReady()
	case first:
		o.wakeWriter()
	}
}

func (o *outbox) emptyLocked() bool { return len(o.b) == 0 && len(o.confirming) == 0 }

// confirm notes that a channel has publishes to confirm.
func (o *outbox) confirm(ch *Channel) {
	o.mu.Lock()
	first := o.emptyLocked() && !o.held
	if !o.closed {
		o.confirming = append(o.confirming, ch)
	}
	o.mu.Unlock()
	if first {
		o.scheduleFlush()
	}
}

// hold stops the outbox from waking the writer, until outbox.unhold is called.
func (o *outbox) hold() {
	o.mu.Lock()
	o.held = true
	o.mu.Unlock()
}

func (o *outbox) unhold() (some bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.held = false
	return !o.emptyLocked()
}

// congested reports whether the client reads too slowly to be given more.
func (o *outbox) congested() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.b) >= outboxHigh || len(o.b) > budget.Allowance/2 && o.account.Scarce()
}

// take returns the pending output and installs the given buffer as the new output buffer.
// Confirms are encoded only at this point, so a frame that was appended before a publish
// committed is always sent before the ack of that publish.
func (o *outbox) take(spare []byte) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.takeLocked(spare)
}

// takeSmall is like take, but returns false for output above maxFlushBytes, which is left to
// the writer.
func (o *outbox) takeSmall(spare []byte) (b []byte, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.b) > maxFlushBytes {
		return nil, false
	}
	return o.takeLocked(spare), true
}

func (o *outbox) takeLocked(spare []byte) []byte {
	for i, ch := range o.confirming {
		o.b = ch.confirms.appendTo(o.b)
		o.confirming[i] = nil
	}
	o.confirming = o.confirming[:0]
	b := o.b
	o.b, o.taken = spare[:0], cap(b)
	o.memory.Resize(cap(o.b) + o.taken)
	return b
}

// recycle takes the buffer that the writer has written, and returns it as the next spare, or
// nil if it is too large to keep.
func (o *outbox) recycle(b []byte, idle bool) []byte {
	kept := maxKeptOutput
	if idle || o.account.Scarce() {
		kept = smallOutput
	}
	if cap(b) <= kept && !idle {
		return b
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if cap(b) > kept {
		b = nil
	}
	if len(o.b) == 0 && cap(o.b) > kept {
		o.b = nil
	}
	o.taken = cap(b)
	o.memory.Resize(cap(o.b) + o.taken)
	return b
}

// close discards all output. The connection may live on for a while, after its reservation has ended.
func (o *outbox) close() {
	o.mu.Lock()
	o.closed, o.b = true, nil
	o.mu.Unlock()
}

// signal wakes the current or next receiver on ch.
func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
