package listen

import (
	"bytes"
	"time"
)

// Runner decides which goroutine reads a connection's socket and runs its requests; that
// goroutine is called the reader. For a small request, waking a goroutine costs more than
// the request itself, so there are three modes, each the cheapest for one kind of client:
//
//   - Own goroutine, for clients that send much. The connection's goroutine reads a
//     request, submits it to the broker, and reads the next. It may block, for the rest of
//     a large request or on back-pressure. A connection starts in this mode.
//   - Polled, for many clients that each send little. The connection's goroutine lends its
//     socket to the server's Poller and sleeps. One poller goroutine reads many sockets
//     and runs their requests. It must not block, since all its clients would wait: at a
//     request that might, it hands the socket back.
//   - Helping, for a single client that waits for each small request. No other request
//     could share its commit, so the connection's goroutine runs the shard's loop itself
//     (Broker.Help): it writes the log and the response without waking any goroutine.
//
// The connection's goroutine lends the socket whenever it has no input left. Once the
// socket is handed back it keeps it for keepReads reads, since lending costs more than a
// read. That count restarts after a large read and after helping: such clients gain
// nothing from the poller.
//
// A protocol calls Watch once, with the function that runs its non-blocking requests. Its
// read loop then looks like this:
//
//	for {
//		// Run the buffered requests. If the client waits for just one and MayHelp
//		// allows it, submit that one without waking the loop, and call Help.
//		if bufferIsEmpty && r.MayLend() {
//			buffer = r.Lend(closed, wake, timeout) // the poller is the reader meanwhile
//		} else {
//			r.Read(readFromSocket())
//		}
//	}
//
// A protocol whose idle connections keep no goroutine calls WatchParked instead, and Park and
// Reclaim in place of Lend.
//
// A Runner is owned by the current reader: the poller during Lend, otherwise the
// connection's goroutine. Without Watch the latter does everything.
type Runner struct {
	// Polled is set by the Runner while the poller runs a request, which must not block.
	Polled bool

	broker    Helper
	largeRead int
	handle    func(b []byte, alone bool) (n int, more bool)
	watch     *Watch        // nil: the poller cannot read this socket
	returned  chan struct{} // tells Lend that the poller has handed the socket back
	readsLeft int           // reads left before the socket may be handed to the poller again
	unhandled []byte        // bytes that the poller has read but not handled
}

// Helper is what a Runner needs of the broker.
type Helper interface {
	// Help runs, on the calling goroutine, a step of each shard loop that was given work
	// without being woken, and reports whether it did. Responses may be produced before it
	// returns.
	Help() bool
	// NoteRequest records that a client has sent something.
	NoteRequest()
}

// NewRunner returns a Runner. A client that sends more than largeRead bytes at a time is
// read by its connection's own goroutine.
func NewRunner(broker Helper, largeRead int) Runner {
	return Runner{broker: broker, largeRead: largeRead}
}

// Watch lets the poller read the socket from the first Lend on. handle receives the
// bytes read, on one goroutine at a time, and must not retain them. It runs the leading
// requests that need no blocking and returns their length. The connection's goroutine
// takes over if bytes remain or more is false.
//
// alone means that no other socket has had anything to read for a while. If the client
// waits for the answer to b and nothing else, handle should leave b to the connection's
// own goroutine, which can help the broker.
func (r *Runner) Watch(p *Poller, s *Socket, handle func(b []byte, alone bool) (n int, more bool)) {
	r.returned = make(chan struct{}, 1)
	r.WatchParked(p, s, handle, func() { signal(r.returned) })
}

// WatchParked is Watch for a connection that uses Park. The poller calls wake when it hands the socket back.
func (r *Runner) WatchParked(p *Poller, s *Socket, handle func(b []byte, alone bool) (n int, more bool), wake func()) {
	r.handle = handle
	r.watch = p.Watch(s, r.onPoll, wake)
}

func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Close ends the watch. The connection must have ended.
func (r *Runner) Close() {
	if r.watch != nil {
		r.watch.Close()
	}
}

// onPoll is called by the poller.
func (r *Runner) onPoll(b []byte, alone bool) bool {
	r.broker.NoteRequest()
	r.Polled = true
	n, more := r.handle(b, alone)
	r.Polled = false
	if more && n == len(b) {
		return true
	}
	r.unhandled = bytes.Clone(b[n:])
	return false
}

// Read notes that the connection's own goroutine has read n bytes at a time.
func (r *Runner) Read(n int) {
	r.broker.NoteRequest()
	if n > r.largeRead {
		r.readsLeft = keepReads
	} else if r.readsLeft > 0 {
		r.readsLeft--
	}
}

// Idle records that the connection is idle, so that its socket may be handed to the poller
// immediately.
func (r *Runner) Idle() { r.readsLeft = 0 }

// Keep records that a request needed the connection's own goroutine, which therefore keeps the
// socket for the next reads.
func (r *Runner) Keep() { r.readsLeft = keepReads }

// KeepsSocket reports whether the connection's goroutine continues to read the socket itself
// for now, although the poller could read it.
func (r *Runner) KeepsSocket() bool { return r.watch != nil && r.readsLeft > 0 }

// MayLend reports whether the caller should call Lend once it has no unhandled input.
func (r *Runner) MayLend() bool { return r.watch != nil && r.readsLeft == 0 }

// Lend hands the socket to the poller and blocks until the poller returns it, the peer
// closes it, or one of the channels (which may be nil) fires. It returns the bytes read
// but not handled; the caller owns them.
func (r *Runner) Lend(closed, wake <-chan struct{}, timeout <-chan time.Time) (left []byte) {
	select {
	case <-r.returned: // discard a stale signal, sent just before the last Reclaim
	default:
	}
	if r.Park() {
		select {
		case <-r.returned:
		case <-closed:
		case <-wake:
		case <-timeout:
		}
	}
	return r.Reclaim()
}

// Park hands the socket to the poller, and reports whether it did. In either case, the connection must call
// Reclaim before it uses the Runner again.
func (r *Runner) Park() bool {
	if b, ok := r.watch.socket.buffered(); ok {
		r.unhandled = b
		return false
	}
	if r.watch.Lend() {
		return true
	}
	r.watch.Close()
	r.watch = nil
	return false
}

// Reclaim takes the socket back after Park. It returns the bytes read but not handled; the caller owns them.
func (r *Runner) Reclaim() (left []byte) {
	if r.watch != nil && !r.watch.Reclaim() {
		r.readsLeft = keepReads
	}
	left, r.unhandled = r.unhandled, nil
	return left
}

// MayHelp reports whether the reader may run a step of the broker's loop for a client's only
// outstanding request, which has n bytes. If so, the caller submits the request without waking
// the loop, and then calls Help.
func (r *Runner) MayHelp(n int) bool { return !r.Polled && n <= maxHelpedBytes }

// Help runs a step of the broker's loops on the calling goroutine, or wakes their own
// goroutines if it cannot.
func (r *Runner) Help() {
	if r.broker.Help() {
		r.readsLeft = keepReads
	}
}
