package listen

import (
	"bytes"
	"time"
)

// Runner decides which goroutine runs the requests of a connection. There are three
// ways, and each is the cheapest for some clients:
//
//   - The connection's goroutine reads a request, submits it to the broker, and reads
//     the next. It may block, for the rest of a large request or on back-pressure.
//   - The server's Poller reads and runs the requests of many connections, which saves
//     a goroutine wake-up per small request. It must not block, since all its clients
//     would wait; it leaves anything slow to the connection's goroutine.
//   - The connection's goroutine also does the broker's work. A lone client that waits
//     for each small request has no other to share a commit with, so the reader steps
//     the shard's loop itself (Broker.Help), which writes the log and produces the
//     response without any wake-up.
//
// The rule: when the connection's goroutine has no input left, it lends the socket to
// the poller and blocks in Lend until it is needed. It then keeps the socket for
// ownReads reads, since lending costs more than a read. The count restarts after a
// large read or after helping the broker: such clients gain nothing from the poller.
//
// The protocol says what the poller may run (see Watch), when the client waits for a
// single request (MayHelp, Help), and whether anything is left to be handled (MayLend).
//
// A Runner is owned by the connection's current reader: the poller during Lend,
// otherwise the connection's goroutine. Without Watch the latter does everything.
type Runner struct {
	// Polled is set by the Runner while the poller runs a request, which must not block.
	Polled bool

	broker Helper
	much   int
	handle func(b []byte, alone bool) (n int, more bool)
	watch  *Watch // nil: the poller cannot read this socket
	stays  int    // reads left before the socket may be lent
	left   []byte // what the poller has read and not handled
}

// Helper is the broker as far as a Runner needs it.
type Helper interface {
	// Help steps the loops that received quiet submissions, and reports whether it did.
	// Responses may be produced before it returns.
	Help() bool
}

// NewRunner returns a Runner. A client that sends more than much bytes at a time is read
// by its connection's own goroutine.
func NewRunner(broker Helper, much int) Runner { return Runner{broker: broker, much: much} }

// Watch lets the poller read the socket from the first Lend on. handle receives the
// bytes read, on one goroutine at a time, and must not retain them. It runs the leading
// requests that need no blocking and returns their length. The connection's goroutine
// takes over if bytes remain or more is false.
//
// alone says that no other socket has had anything to read for a while. If the client
// waits for the answer to b and nothing else, handle should leave b to the connection's
// own goroutine, which can help the broker.
func (r *Runner) Watch(p *Poller, s *Socket, handle func(b []byte, alone bool) (n int, more bool)) {
	r.handle = handle
	r.watch = p.Watch(s, r.take)
}

// Close ends the watch. The connection must have ended.
func (r *Runner) Close() {
	if r.watch != nil {
		r.watch.Close()
	}
}

// take is called by the poller.
func (r *Runner) take(b []byte, alone bool) bool {
	r.Polled = true
	n, more := r.handle(b, alone)
	r.Polled = false
	if more && n == len(b) {
		return true
	}
	r.left = bytes.Clone(b[n:])
	return false
}

// Read notes that the connection's own goroutine has read n bytes at a time.
func (r *Runner) Read(n int) {
	if n > r.much {
		r.stays = ownReads
	} else if r.stays > 0 {
		r.stays--
	}
}

// Rest notes that the connection is idle, so that its socket may be lent at once.
func (r *Runner) Rest() { r.stays = 0 }

// Stays reports whether the connection's goroutine keeps a socket that the poller could
// read.
func (r *Runner) Stays() bool { return r.watch != nil && r.stays > 0 }

// MayLend reports whether Lend is to be called, if nothing is left to be handled.
func (r *Runner) MayLend() bool { return r.watch != nil && r.stays == 0 }

// Lend hands the socket to the poller and blocks until the poller returns it, the peer
// closes it, or one of the channels (which may be nil) fires. It returns the bytes read
// but not handled; the caller owns them.
func (r *Runner) Lend(over, wake <-chan struct{}, late <-chan time.Time) (left []byte) {
	if !r.watch.Lend() {
		r.watch.Close()
		r.watch = nil
		return nil
	}
	select {
	case <-r.watch.Returned():
		r.stays = ownReads
	case <-over:
	case <-wake:
	case <-late:
	}
	r.watch.Reclaim()
	left, r.left = r.left, nil
	return left
}

// MayHelp reports whether the reader may step the broker's loop for a client's only
// outstanding request, of n bytes. If so, submit it quietly (without waking the loop)
// and call Help.
func (r *Runner) MayHelp(n int) bool { return !r.Polled && n <= maxHelpedBytes }

// Help steps the broker's loops, or wakes them if it cannot.
func (r *Runner) Help() {
	if r.broker.Help() {
		r.stays = ownReads
	}
}
