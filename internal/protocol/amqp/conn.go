package amqp

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// newConn makes a connection of a socket.
func (s *Server) newConn(nc net.Conn) *conn {
	c := &conn{
		nc: nc, server: s, since: s.opts.Clock.Now(), room: make(chan struct{}, 1), gone: make(chan struct{}), finished: make(chan struct{}),
	}
	c.session = newSession(s, nc.RemoteAddr().String(), isLoopback(nc.RemoteAddr()))
	c.session.certificate, c.session.inside = listen.Certificate(nc), isInside(nc.RemoteAddr())
	c.session.blocking, c.session.poke, c.session.named = c.waitForRoom, c.poke, c.name
	c.session.out.rouse, c.session.beats, c.session.aborted = c.rouse, c.startBeating, c.gone
	if in, ok := nc.(*inside); ok {
		c.session.principal.Host = in.host
	}
	c.beat = time.AfterFunc(time.Hour, c.heartbeat)
	c.beat.Stop()
	if c.socket = listen.NewSocket(nc); c.socket != nil {
		c.session.here = c.Answer
		a := s.answerers.Assign()
		c.session.out.prompt = func() { a.Add(c) }
		c.session.run.Watch(s.poller, c.socket, c.take)
	}
	c.session.awaitAccepting = func() bool { return c.pause() == nil && c.session.phase == running }
	c.resume = func() { signal(c.room) }
	return c
}

// conn is one connection: a socket with a goroutine that reads it, and another that
// writes while there is something to write.
type conn struct {
	nc      net.Conn
	server  *Server
	session *session
	since   time.Time
	once    sync.Once // for Abort
	gone    chan struct{}
	ending  atomic.Bool // the reader is done: the writer empties the outbox and ends

	// Owned by the reader, which is the poller while the socket is lent.
	buf        []byte
	start, end int    // of what is not parsed yet
	idle       int    // reads in a row that needed little of the buffer
	resume     func() // given to the broker when it asks for a pause
	room       chan struct{}
	deadline   time.Time // for the next bytes; zero: none
	silent     bool      // nothing was received since the deadline was last set
	leave      time.Time // during shutdown, the deadline for sending connection.close

	// Traffic counters of the reader and the writer.
	received, reads int64
	sent, writes    atomic.Int64
	armed           time.Time // the read deadline that is set, if hasArmed
	armedAt         int64     // and how many reads there were then
	hasArmed        bool

	// Writer state.
	writer   atomic.Bool   // a writer is running, or has ended for good
	finished chan struct{} // closed after the last write

	// Heartbeat state.
	beat  *time.Timer
	every time.Duration
	quiet int64 // the value of writes if idle since the last heartbeat check

	socket  *listen.Socket // nil: only nc can write
	writing sync.Mutex     // guards the following, and the order of what is written
	spare   []byte
	rest    []byte    // bytes that Answer could not write
	slow    time.Time // the write deadline
	over    bool      // the writer has ended
}

var errGone = errors.New("the connection was given up")

// Serve runs the connection to its end.
func (c *conn) Serve() {
	err := c.readLoop()
	c.note("reading", err)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		listen.Reset(c.nc)
		c.Abort() // the writer may be blocked on the dead peer
	}
	c.beat.Stop()
	c.ending.Store(true)
	c.rouse()
	<-c.finished
	c.session.run.Close()
	c.session.end() // release the client's resources before lingering
	c.linger(errors.Is(err, errClosed) && c.session.phase != closing && c.session.phase != greeting)
	c.Abort()
}

// linger lets the client read the final output, which closing a socket with unread
// input could discard. If the client closed the AMQP connection, it gets to close the
// socket first: some clients treat the reverse as a failure.
func (c *conn) linger(closed bool) {
	t, ok := c.nc.(interface{ CloseWrite() error }) // TCP, or TLS over it
	if !ok || !closed && t.CloseWrite() != nil || c.nc.SetReadDeadline(time.Now().Add(c.server.times.linger)) != nil {
		return
	}
	_, _ = io.Copy(io.Discard, c.nc)
}

// note logs why a connection ended, unless the cause is routine.
func (c *conn) note(doing string, err error) {
	var f *fault
	switch {
	case err == nil, errors.Is(err, errGone), errors.Is(err, errClosed), errors.Is(err, net.ErrClosed),
		errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
	case errors.Is(err, os.ErrDeadlineExceeded) && doing == "reading":
		c.server.log.Info("closing a connection that has gone silent", "client", c.session.client)
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.server.log.Info("disconnecting a client that is too slow", "client", c.session.client)
	case errors.As(err, &f):
		c.server.log.Info("refusing a client", "client", c.session.client, "error", err)
	default:
		c.server.log.Info("closing a connection", "client", c.session.client, "while", doing, "error", err)
	}
}

// Abort ends the connection now. Any goroutine may call it.
func (c *conn) Abort() {
	c.once.Do(func() {
		_ = c.nc.Close()
		c.session.out.close()
		close(c.gone)
		c.rouse()
		signal(c.room)
	})
}

// Drain makes the reader send connection.close after handling the input already in
// transit. Otherwise publishes without confirms would be lost.
func (c *conn) Drain() {
	c.session.post(func() { c.leave = time.Now().Add(leaveTime) })
}

// sendShutdown tells the client that the server shuts down.
func (c *conn) sendShutdown() {
	c.leave = time.Time{}
	c.session.force("broker forced connection closure with reason 'shutdown'")
}

// readLast reads remaining input during shutdown, and sends connection.close once the
// client pauses or the deadline passes.
func (c *conn) readLast(need int) error {
	began := time.Now()
	if began.After(c.leave) {
		c.sendShutdown()
		return nil
	}
	c.makeRoom(need)
	c.hasArmed = false
	if err := c.arm(began.Add(lullTime)); err != nil {
		return err
	}
	n, err := c.fill()
	switch {
	case n > 0:
		return nil
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return err
	case time.Since(began) >= lullTime: // otherwise poke interrupted the read
		c.sendShutdown()
	}
	return nil
}

// poke interrupts the current or next read.
func (c *conn) poke() {
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
	signal(c.room)
}

// readLoop handles what the client sends, until the connection ends or breaks.
func (c *conn) readLoop() error {
	c.deadline = time.Now().Add(c.server.times.handshake)
	for was := c.session.phase; ; {
		n, need, err := c.session.feed(c.buf[c.start:c.end])
		c.start += n
		c.session.endBurst()
		switch {
		case errors.Is(err, errSilent):
			return c.refuse(err)
		case err != nil:
			return err
		}
		c.session.runPosted()
		if err := c.pause(); err != nil {
			return err
		}
		if q := c.session.laggingQueue(); q != nil {
			c.giveWay(q.Behind)
		}
		switch p := c.session.phase; {
		case p == running && !c.silent:
			c.extendDeadline()
		case p != was && p == closing:
			c.deadline = time.Now().Add(c.server.times.close)
		}
		if was = c.session.phase; c.session.over {
			return errGone
		}
		switch {
		case !c.leave.IsZero():
			err = c.readLast(need)
		case c.lendable():
			err = c.lend()
		default:
			err = c.read(need)
		}
		if err != nil {
			return err
		}
	}
}

// extendDeadline sets the read deadline to 2.5 heartbeat intervals from now.
func (c *conn) extendDeadline() {
	c.deadline = time.Time{}
	if t := c.session.heartbeat; t > 0 {
		c.deadline = time.Now().Add(time.Duration(t) * time.Second * 5 / 2)
	}
}

// lend hands the socket to the poller and blocks until this goroutine must read again.
// An error ends the connection.
func (c *conn) lend() error {
	select {
	case <-c.room: // discard a stale signal
	default:
	}
	if c.session.runPosted() {
		return nil
	}
	var late <-chan time.Time
	if !c.deadline.IsZero() {
		left := time.Until(c.deadline)
		if left <= 0 {
			return os.ErrDeadlineExceeded
		}
		t := time.NewTimer(left)
		defer t.Stop()
		late = t.C
	}
	c.buf, c.start, c.end = nil, 0, 0
	if c.writing.TryLock() { // the writer may be waiting for a client that waits to be read
		c.spare = nil
		c.writing.Unlock()
	}
	c.silent, c.session.stuck = true, false
	// c.room signals posted functions. late is a timeout only if take has not extended
	// the deadline.
	if left := c.session.run.Lend(c.gone, c.room, late); len(left) > 0 {
		c.buf = make([]byte, max(minReadBuffer, len(left)))
		c.end = copy(c.buf, left)
	}
	c.session.runPosted() // report errors before handling later frames
	return nil
}

// read waits for more bytes. need is how long the next frame is, 0 if that is
// not known yet.
func (c *conn) read(need int) error {
	c.makeRoom(need)
	deadline := c.deadline
	if c.session.run.Stays() && c.quiescent() {
		if rest := time.Now().Add(c.server.times.rest); deadline.IsZero() || rest.Before(deadline) {
			deadline = rest
		}
	}
	if err := c.arm(deadline); err != nil {
		return err
	}
	if c.session.runPosted() {
		return nil // arm may have overwritten poke's deadline
	}
	n, err := c.fill()
	c.silent = n == 0
	c.session.run.Read(n)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		// Interrupted by poke, an earlier deadline or the idle timeout.
		c.hasArmed = false
		if c.reads == c.armedAt+1 {
			c.session.run.Rest()
		}
		if c.session.runPosted() || c.deadline.IsZero() || time.Now().Before(c.deadline) {
			return nil
		}
	}
	if n > 0 {
		return nil
	}
	return err
}

// fill reads once.
func (c *conn) fill() (n int, err error) {
	n, err = c.nc.Read(c.buf[c.end:])
	c.end += n
	c.received += int64(n)
	c.reads++
	return n, err
}

// arm ensures that the read times out no later than deadline. An earlier deadline is
// kept and the read retried, which is cheaper than setting one for every read.
func (c *conn) arm(deadline time.Time) error {
	if c.hasArmed && (deadline.IsZero() || !c.armed.IsZero() && !c.armed.After(deadline)) {
		return nil
	}
	c.hasArmed, c.armed, c.armedAt = true, deadline, c.reads
	return c.nc.SetReadDeadline(deadline)
}

// makeRoom compacts the read buffer. It grows the buffer for a large frame or after a
// full read, and shrinks it on a quiet connection.
func (c *conn) makeRoom(need int) {
	have := c.end - c.start
	size := len(c.buf)
	switch {
	case size == 0:
		size = minReadBuffer
	case need > size:
		size = need
	case c.end == size && size < maxReadBuffer:
		size, c.idle = 4*size, 0 // the last read filled it
	case c.end < size/8:
		if c.idle++; c.idle > 64 && size > minReadBuffer && have == 0 {
			size, c.idle = minReadBuffer, 0
		}
	default:
		c.idle = 0
	}
	if size != len(c.buf) {
		b := make([]byte, size)
		copy(b, c.buf[c.start:c.end])
		c.buf = b
	} else {
		copy(c.buf, c.buf[c.start:c.end])
	}
	c.start, c.end = 0, have
}

// refuse keeps a client that failed to log in waiting before the connection
// ends, so that guessing is slow.
func (c *conn) refuse(err error) error {
	t := time.NewTimer(c.server.times.refusal)
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.gone:
	}
	return err
}

// pause waits while the broker, or this connection, has too much under way.
func (c *conn) pause() error {
	for c.session.crowded() || !c.server.opts.Broker.Accepting(c.resume) {
		if c.session.crowded() {
			c.session.whenRoom(c.resume)
		}
		select {
		case <-c.room:
		case <-c.gone:
			return errGone
		}
		c.silent = false
		c.session.runPosted()
		if c.session.phase == closing {
			return nil
		}
	}
	return nil
}

// giveWay pauses the publisher briefly while consumers lag.
func (c *conn) giveWay(behind func() bool) {
	t := time.NewTimer(giveWayStep)
	defer t.Stop()
	for range giveWaySteps {
		select {
		case <-t.C:
		case <-c.gone:
			return
		}
		if !behind() {
			return
		}
		t.Reset(giveWayStep)
	}
}

// waitForRoom waits a moment for the disk to have room again. It returns false
// when the connection is to end.
func (c *conn) waitForRoom() bool {
	t := time.NewTimer(c.server.times.full)
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.gone:
	}
	select {
	case <-c.gone:
		return false
	default:
		if c.session.runPosted(); !c.leave.IsZero() {
			c.sendShutdown() // input in transit could not be stored anyway
		}
		return c.session.phase == running
	}
}

// The writer goroutine drains the outbox. It starts on demand and stays for a while,
// since starting a goroutine costs more than waking one; idle connections have none.

// rouse wakes the writer, or starts one. Any goroutine may call it.
func (c *conn) rouse() {
	signal(c.session.out.wake)
	if !c.writer.Load() && c.writer.CompareAndSwap(false, true) {
		go c.runWriter()
	}
}

func (c *conn) runWriter() {
	rests, err := c.writeLoop()
	if rests {
		return
	}
	c.writing.Lock()
	c.over = true
	c.writing.Unlock()
	if err != nil {
		c.note("writing", err)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			listen.Reset(c.nc)
		}
		c.Abort()
	}
	close(c.finished)
}

// writeLoop writes the outbox until the reader has ended and it is empty. It returns
// early, with rests set, after an idle period.
func (c *conn) writeLoop() (rests bool, err error) {
	tick := time.NewTicker(c.server.times.rest)
	defer tick.Stop()
	out, worked := c.session.out, true
	for {
		last := c.ending.Load()
		some, err := c.writeAll(out)
		if err != nil {
			return false, err
		}
		c.session.replenish()
		switch {
		case some:
			worked = true
		case last:
			return false, nil
		default:
			select {
			case <-out.wake:
			case <-tick.C:
				if !worked && c.writerMayExit() {
					return true, nil
				}
				worked = false
			}
		}
		select {
		case <-c.gone:
			return false, errGone
		default:
		}
	}
}

// writerMayExit reports whether the idle writer may exit. It must stay if it was signalled
// concurrently.
func (c *conn) writerMayExit() bool {
	c.writer.Store(false)
	select {
	case <-c.session.out.wake:
		return !c.writer.CompareAndSwap(false, true) // unless a new writer has started
	default:
		return true
	}
}

// writeAll writes what there is, and reports whether there was anything.
func (c *conn) writeAll(out *outbox) (some bool, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if some = len(c.rest) > 0; some {
		if err := c.write(c.rest); err != nil {
			return true, err
		}
		c.rest = c.rest[:0]
	}
	b := out.take(c.spare)
	if c.spare = b; cap(b) > maxKeptOutput {
		c.spare = nil
	}
	if len(b) == 0 {
		return some, nil
	}
	return true, c.write(b)
}

// startBeating starts heartbeats for the negotiated interval; 0 disables them.
func (c *conn) startBeating(seconds uint16) {
	// Like RabbitMQ, send at half the interval: some clients time out right after one
	// full interval.
	if c.every = time.Duration(seconds) * time.Second / 2; c.every > 0 {
		c.beat.Reset(c.every)
	}
}

// heartbeat sends one if nothing was written since the last time.
func (c *conn) heartbeat() {
	select {
	case <-c.gone:
		return
	default:
	}
	if n := c.writes.Load(); n == c.quiet {
		c.session.out.append(wire.AppendHeartbeat)
		c.quiet = n + 1
	} else {
		c.quiet = n
	}
	c.beat.Reset(c.every)
}

// write writes b in parts.
func (c *conn) write(b []byte) error {
	for len(b) > 0 {
		part := b[:min(len(b), maxWrite)]
		if err := c.mayWrite(); err != nil {
			return err
		}
		if _, err := c.nc.Write(part); err != nil {
			return err
		}
		c.written(len(part))
		b = b[len(part):]
	}
	return nil
}

// written counts a write of n bytes.
func (c *conn) written(n int) {
	c.sent.Add(int64(n))
	c.writes.Add(1)
}

// mayWrite keeps the write deadline between one and two write timeouts away.
func (c *conn) mayWrite() error {
	now, limit := time.Now(), c.server.times.write
	if c.slow.Sub(now) >= limit {
		return nil
	}
	c.slow = now.Add(2 * limit)
	return c.nc.SetWriteDeadline(c.slow)
}
