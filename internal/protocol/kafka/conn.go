package kafka

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// newConn creates the connection for a socket.
func (s *Server) newConn(nc net.Conn) *conn {
	c := &conn{nc: nc, pipe: newPipeline(), heard: true}
	c.in = s.reader(c)
	c.resume = func() {
		c.paused.Store(false)
		signal(c.pipe.room)
	}
	c.session = newSession(s, addrPort(nc.RemoteAddr()), addrPort(nc.LocalAddr()))
	c.session.hungUp = func() bool { return listen.AwaitHungUp(nc) }
	c.session.gone = func() bool { return listen.HungUp(nc) }
	c.session.abort = func() {
		listen.Reset(nc)
		c.Abort()
	}
	_, c.session.secure = listen.TLSState(nc)
	if c.session.secure {
		c.identify()
	}
	c.session.introduce(nc.RemoteAddr().String(), nc.LocalAddr().String())
	c.socket = listen.NewSocket(nc)
	if c.socket != nil {
		a := s.flushers.Assign()
		c.pipe.prompt, c.pipe.here = func() { a.Add(c) }, c.Flush
		c.session.run.Watch(s.poller, c.socket, c.take)
	}
	return c
}

// addrPort returns an address as numbers, the zero value if it has none.
func addrPort(a net.Addr) netip.AddrPort {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.AddrPort()
	}
	return netip.AddrPort{}
}

// conn is one connection: a socket with its two goroutines.
type conn struct {
	nc      net.Conn
	pipe    *pipeline
	session *session
	once    sync.Once // for Abort

	// The following fields belong to whichever goroutine reads the socket: the connection's own
	// reader or the shared poller.
	in     *bufio.Reader // nil while the poller has the socket
	left   []byte        // bytes the poller read but did not consume
	fault  error         // the poller's error
	quiet  *time.Timer   // idle check while the poller has the socket
	heard  bool          // the client sent data since the last check
	spoken bool          // the client has sent a frame, so it speaks Kafka
	last   int           // bytes of the last frame, up to trustedRead
	idle   time.Time     // the read deadline while idle
	resume func()        // the broker calls it when backpressure ends
	paused atomic.Bool   // set until c.resume is called

	// Owned by the goroutine that has claimed the pipeline for writing.
	out    wire.Output
	slow   time.Time      // the write deadline
	done   []*call        // calls whose responses are in c.out; freed once c.out is written
	part   net.Buffers    // the part of c.out being written; a field to avoid allocating
	sent   int            // bytes of c.out that are written already
	socket *listen.Socket // for non-blocking writes; nil if writes must go through nc
}

var (
	errDraining = errors.New("the server is stopping")
	errGone     = errors.New("the connection was aborted")
	errIdle     = errors.New("idle for too long")
	errNoMemory = errors.New("the memory budget for answers is used up")
)

// Serve runs until the connection closes.
func (c *conn) Serve(ended func()) {
	defer ended()
	written := make(chan struct{})
	go func() {
		defer close(written)
		c.endWriting(c.writeLoop())
	}()
	if err := c.readLoop(); !errors.Is(err, errDraining) {
		c.note("reading", err)
		c.Abort()
	}
	<-written
	c.session.run.Close()
	c.session.close()
}

// endWriting aborts the connection for the reason that has ended its writer.
func (c *conn) endWriting(err error) {
	c.note("writing", err)
	// The client must repeat such a request. After an orderly end before the connection's first
	// response, franz-go would fail its records instead.
	if errors.Is(err, broker.ErrUnavailable) || errors.Is(err, broker.ErrAbandoned) {
		listen.Sever(c.nc)
	}
	c.Abort()
}

// note logs why a connection closed, unless the reason is routine.
func (c *conn) note(doing string, err error) {
	log := c.session.server.log
	switch {
	case err == nil, errors.Is(err, errGone), errors.Is(err, errIdle), errors.Is(err, net.ErrClosed), errors.Is(err, budget.ErrClosed),
		errors.Is(err, errRefused), errors.Is(err, errAnonymous), errors.Is(err, errExpired), // these are already in the audit log
		errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		syserr.Is(err, syscall.ECONNRESET, syscall.EPIPE):
	case errors.Is(err, os.ErrDeadlineExceeded):
		log.Info("disconnecting a client that is too slow", "client", c.session.client, "while", doing)
	default:
		log.Info("closing a connection", "client", c.session.client, "while", doing, "error", err)
	}
}

// Abort ends the connection now. Any goroutine may call it.
func (c *conn) Abort() {
	c.once.Do(func() {
		_ = c.nc.Close()
		c.pipe.abandon()
		c.session.memory.Close()
	})
}

// Shed implements listen.Conn. Kafka has no goodbye: a client that loses its connection asks another
// broker for metadata, and repeats its requests.
func (c *conn) Shed(error) {
	listen.Sever(c.nc)
	c.Abort()
}

// Drain stops the reader; requests in flight are still answered.
func (c *conn) Drain() {
	c.pipe.end()
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
}

// readLoop turns frames into calls until the connection closes or fails.
func (c *conn) readLoop() error {
	for {
		if c.lendable() {
			if err := c.lend(); err != nil {
				return err
			}
		}
		if err := c.listen(); err != nil {
			return err
		}
		f, err := c.readFrame()
		if err != nil {
			if c.pipe.stopped() {
				return errDraining
			}
			return err
		}
		key, _, _ := wire.Peek(f.B)
		login := c.session.login.bare || isLogin(key)
		atOnce, err := c.begin(f)
		if err != nil {
			return err
		}
		if atOnce && !c.accepting() {
			if err := c.pause(); err != nil {
				return err
			}
		}
		if login {
			if err := c.settle(); err != nil {
				return err
			}
		}
	}
}

// settle waits until all calls are answered. The reader needs this after a login request, whose
// result decides whether and how the next frame is read.
func (c *conn) settle() error {
	for !c.pipe.idle() {
		if c.pipe.stopped() {
			return errDraining
		}
		<-c.pipe.room
	}
	return nil
}

// lend hands the socket to the poller and returns when the reader must take over again.
// An error closes the connection.
func (c *conn) lend() error {
	s := c.session.server
	c.in.Reset(nil)
	s.readers.Put(c.in)
	c.in = nil
	if c.quiet == nil {
		c.quiet = time.NewTimer(s.times.idle / 2)
	} else {
		c.quiet.Reset(s.times.idle / 2)
	}
	c.left = c.session.run.Lend(c.pipe.over, nil, c.quiet.C)
	late := !c.quiet.Stop()
	c.appendSlow()
	switch {
	case c.pipe.stopped():
		return errDraining
	case late && !c.heard && c.pipe.idle():
		return errIdle
	case late:
		c.heard = false
	}
	return c.goOn()
}

// begin turns a frame into a call and handles it, unless it must wait its turn.
func (c *conn) begin(f *wire.Frame) (atOnce bool, err error) {
	c.spoken = true
	x, err := c.session.open(c.pipe, f)
	if err != nil {
		return false, err
	}
	c.pipe.drained = !c.session.run.Polled && c.in.Buffered() == 0 && len(c.left) == 0
	row := x.api // read now: after pipe.add the writer may own x
	if !c.pipe.add(x, row.when == inTurn) {
		return false, errGone
	}
	if row.when == inTurn {
		return false, nil
	}
	row.handle(x)
	return true, nil
}

// accepting reports whether the broker accepts more writes. If it does not, c.paused stays set
// until it does.
func (c *conn) accepting() bool {
	c.paused.Store(true)
	if !c.session.server.opts.Broker.AcceptingAfter(c.pipe.heldBytes(), c.resume) {
		return false
	}
	c.paused.Store(false)
	return true
}

// pause waits while the broker applies backpressure.
func (c *conn) pause() error {
	for c.paused.Load() {
		if c.pipe.stopped() {
			return errDraining
		}
		<-c.pipe.room
	}
	return nil
}

// readFrame reads the next request whole.
func (c *conn) readFrame() (*wire.Frame, error) {
	n, err := c.awaitFrame()
	if err != nil {
		return nil, err
	}
	if _, err := c.in.Discard(wire.LengthSize); err != nil {
		return nil, err
	}
	if n > c.in.Buffered() {
		c.idle = time.Time{}
	}
	c.heard = true
	c.session.run.Read(n)
	size := min(n, max(firstRead, c.last))
	c.last = min(n, trustedRead)
	if err := c.session.incoming.Await(wire.FrameMemory(size)); err != nil {
		return nil, err
	}
	f := wire.NewFrame(size)
	for have := 0; ; {
		if err := c.readFull(f.B[have:]); err != nil {
			return nil, fmt.Errorf("reading a request of %d bytes: %w", n, err)
		}
		have = len(f.B)
		if have == n {
			return f, nil
		}
		if err := c.session.incoming.Await(wire.FrameMemory(n)); err != nil {
			return nil, err
		}
		size *= readGrowth
		if size*readGrowth > n {
			size = n // skip the last growth step, so that old and new buffer together stay near the reservation
		}
		f = f.Grow(size)
	}
}

// readFull fills b with the next bytes of a frame.
func (c *conn) readFull(b []byte) error {
	if c.idle.IsZero() {
		if err := c.nc.SetReadDeadline(time.Now().Add(c.session.server.times.read)); err != nil {
			return err
		}
	}
	requests := &c.session.memory.Requests
	for len(b) > 0 {
		requests.BeginTransfer()
		n, err := c.in.Read(b)
		requests.EndTransfer(n)
		b = b[n:]
		if err != nil && len(b) > 0 {
			return err
		}
	}
	return nil
}

// awaitFrame waits for the first bytes of a frame without consuming them, and returns the
// frame's length, not counting the length prefix.
func (c *conn) awaitFrame() (int, error) {
	if !c.spoken {
		if _, err := c.await(1); err != nil {
			return 0, err
		}
		if head, _ := c.in.Peek(c.in.Buffered()); c.session.server.screen.Refuse(c.nc, head) {
			return 0, errGone
		}
	}
	if c.session.login.bare {
		head, err := c.await(wire.LengthSize)
		if err != nil {
			return 0, err
		}
		return wire.TokenLength([wire.LengthSize]byte(head), maxLoginFrame)
	}
	head, err := c.await(wire.LengthSize + wire.PeekSize)
	if err != nil {
		return 0, err
	}
	limit := c.session.server.table.maxFrameOf(head[wire.LengthSize:])
	if !c.session.named() {
		limit = min(limit, maxLoginFrame)
	}
	return wire.FrameLength([wire.LengthSize]byte(head), limit)
}

// await waits until there are enough bytes and returns them unread.
func (c *conn) await(enough int) ([]byte, error) {
	for {
		if c.in.Buffered() < enough {
			if now, idle := time.Now(), c.session.server.times.idle; c.idle.Sub(now) < idle/2 {
				c.idle = now.Add(idle)
				if err := c.nc.SetReadDeadline(c.idle); err != nil {
					return nil, err
				}
			}
			if c.pipe.stopped() {
				return nil, errDraining
			}
		}
		b, err := c.in.Peek(enough)
		switch {
		case err == nil:
			return b, nil
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return nil, err
		case c.pipe.idle():
			return nil, errIdle
		}
	}
}

// writeLoop answers calls in order until the connection closes or fails. Calls with cheap,
// non-blocking responses (call.prompt) may be answered by another goroutine instead.
func (c *conn) writeLoop() error {
	for {
		if !c.pipe.claim() {
			if !c.awaitWork() {
				return nil
			}
			continue
		}
		err := c.work(false)
		for err == nil && !c.pipe.yield(false, false) {
			err = c.work(false)
		}
		if err != nil {
			c.pipe.yield(false, true)
			return err
		}
	}
}

// awaitWork calls pipeline.wait. During a long poll it marks the connection's request memory as
// parked in the memory budget, because the client then decides how long its frames stay in
// memory.
func (c *conn) awaitWork() bool {
	if requests := &c.session.memory.Requests; c.pipe.polls() {
		requests.Park()
		defer requests.Unpark(0)
	}
	return c.pipe.wait()
}

// work answers the ready calls and writes the responses. With promptOnly it answers only calls
// that have call.prompt set. The caller must have claimed the pipeline.
func (c *conn) work(promptOnly bool) error {
	for {
		x := c.pipe.take(promptOnly)
		if x == nil {
			return c.flush(promptOnly)
		}
		done, err := x.advance(&c.out)
		if err != nil {
			return errors.Join(err, c.flush(promptOnly))
		}
		if !done {
			continue
		}
		c.pipe.pop()
		c.done = append(c.done, x)
		if c.out.Size() >= maxGathered || len(c.out.B) > budget.Allowance/2 && c.session.memory.Answers.Scarce() {
			if err := c.flush(promptOnly); err != nil || c.out.Size() > 0 {
				return err
			}
		}
	}
}

// flush writes the buffered responses and frees their calls. With promptOnly it does not block:
// bytes that the socket does not accept stay in c.out.
func (c *conn) flush(promptOnly bool) error {
	if promptOnly {
		n, err := c.socket.Write(c.out.B[c.sent:])
		c.sent += n
		if err == nil && c.sent < len(c.out.B) {
			return nil
		}
		c.flushed()
		return err
	}
	err := c.write()
	c.flushed()
	return err
}

// write writes the rest of c.out. The calls have already reserved memory for the record bytes
// in c.out; write reserves memory for the other response bytes, because their size is known
// only after encoding.
func (c *conn) write() error {
	if c.out.Size() == 0 {
		return nil
	}
	memory := c.session.memory
	encoded := memory.Answers.NewReservation()
	defer encoded.Release()
	if n := len(c.out.B); n > budget.Allowance && !encoded.Overdraw(n) {
		return errNoMemory
	}
	memory.Requests.Park()
	defer memory.Requests.Unpark(0)
	rest := c.out.Buffers()
	if c.sent > 0 {
		cut(&rest, c.sent)
	}
	for len(rest) > 0 {
		c.part = cut(&rest, maxWrite)
		if err := c.mayWrite(); err != nil {
			return err
		}
		memory.Answers.BeginTransfer()
		n, err := listen.WriteBuffers(c.nc, &c.part)
		memory.Answers.EndTransfer(int(n))
		if err != nil {
			return err
		}
	}
	return nil
}

// flushed resets the output and frees its calls.
func (c *conn) flushed() {
	for _, x := range c.done {
		x.free()
	}
	clear(c.done)
	c.done = c.done[:0]
	c.out.Reset()
	c.sent = 0
}

// mayWrite keeps the write deadline between one and two write timeouts away. Reading
// the clock is cheaper than setting a deadline for each write.
func (c *conn) mayWrite() error {
	now, limit := time.Now(), c.session.server.times.write
	if c.slow.Sub(now) >= limit {
		return nil
	}
	c.slow = now.Add(2 * limit)
	return c.nc.SetWriteDeadline(c.slow)
}

// cut takes the first n bytes, or all there are, off the front of b.
func cut(b *net.Buffers, n int) net.Buffers {
	for i, s := range *b {
		if len(s) < n {
			n -= len(s)
			continue
		}
		part := append(net.Buffers(nil), (*b)[:i]...)
		part = append(part, s[:n])
		if n == len(s) {
			i++
		} else {
			(*b)[i] = s[n:]
		}
		*b = (*b)[i:]
		return part
	}
	part := *b
	*b = nil
	return part
}
