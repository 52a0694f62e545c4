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
	c.session.breathe = func() bool { return c.pause() == nil && c.session.phase == running }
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

	// The reader's, who is the poller while the socket is lent to it.
	buf        []byte
	start, end int    // of what is not parsed yet
	idle       int    // reads in a row that needed little of the buffer
	resume     func() // given to the broker when it asks for a pause
	room       chan struct{}
	deadline   time.Time // for the next bytes; zero: none
	silent     bool      // nothing was heard since the deadline was set, or put off
	leave      time.Time // the server shuts down, and says so then at the latest; else zero

	// What went over the socket: the reader's numbers, and the writer's.
	received, reads int64
	sent, writes    atomic.Int64
	armed           time.Time // the read deadline that is set, if hasArmed
	armedAt         int64     // and how many reads there were then
	hasArmed        bool

	// The writer's.
	writer   atomic.Bool   // there is one, or none is to come any more
	finished chan struct{} // closed when it has written the last

	// Of heartbeats.
	beat  *time.Timer
	every time.Duration
	quiet int64 // how many writes there are if there was none since the last one

	socket  *listen.Socket // nil: only nc can write
	writing sync.Mutex     // guards the following, and the order of what is written
	spare   []byte
	rest    []byte    // what answer was to write and did not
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
		c.Abort() // who says nothing reads nothing: the writer may be waiting for that
	}
	c.beat.Stop()
	c.ending.Store(true)
	c.rouse()
	<-c.finished
	c.session.run.Close()
	c.session.end() // first: what the client had must not wait for its farewell
	c.linger(errors.Is(err, errClosed) && c.session.phase != closing && c.session.phase != greeting)
	c.Abort()
}

// linger lets the client read the last that was written: to close a socket with
// something unread in it can take that back. A client that has closed the
// connection closes the socket too, and first: some take it for a failure when the
// server does.
func (c *conn) linger(closed bool) {
	t, ok := c.nc.(interface{ CloseWrite() error }) // TCP, or TLS over it
	if !ok || !closed && t.CloseWrite() != nil || c.nc.SetReadDeadline(time.Now().Add(c.server.times.linger)) != nil {
		return
	}
	_, _ = io.Copy(io.Discard, c.nc)
}

// note logs why a connection ended, unless that is how connections end.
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

// Drain has the reader tell the client that the connection is over, once it has taken in
// what the client sent before it could know: what is published without confirmations is
// lost otherwise.
func (c *conn) Drain() {
	c.session.post(func() { c.leave = time.Now().Add(leaveTime) })
}

// goodbye tells the client that the server shuts down.
func (c *conn) goodbye() {
	c.leave = time.Time{}
	c.session.force("broker forced connection closure with reason 'shutdown'")
}

// readLast reads what is on its way while the server shuts down, and says goodbye when
// nothing comes any more, or too much.
func (c *conn) readLast(need int) error {
	began := time.Now()
	if began.After(c.leave) {
		c.goodbye()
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
	case time.Since(began) >= lullTime: // else it was poke's
		c.goodbye()
	}
	return nil
}

// poke ends a read that is under way, or the next one.
func (c *conn) poke() {
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
	signal(c.room)
}

// readLoop takes in what the client sends, until the connection ends or breaks.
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
		if q := c.session.outrun(); q != nil {
			c.giveWay(q.Behind)
		}
		switch p := c.session.phase; {
		case p == running && !c.silent:
			c.putOff()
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

// putOff has the client be heard within two heartbeats and a half from now.
func (c *conn) putOff() {
	c.deadline = time.Time{}
	if t := c.session.heartbeat; t > 0 {
		c.deadline = time.Now().Add(time.Duration(t) * time.Second * 5 / 2)
	}
}

// lend lends the socket to the poller and returns when the reader has to go on
// itself. An error ends the connection.
func (c *conn) lend() error {
	select {
	case <-c.room: // of what is over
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
	// The room channel is told of what is posted; being late counts unless take has put
	// the deadline off.
	if left := c.session.run.Lend(c.gone, c.room, late); len(left) > 0 {
		c.buf = make([]byte, max(minReadBuffer, len(left)))
		c.end = copy(c.buf, left)
	}
	c.session.runPosted() // before what comes behind a refusal
	return nil
}

// read waits for more bytes. need is how long the next frame is, 0 if that is
// not known yet.
func (c *conn) read(need int) error {
	c.makeRoom(need)
	deadline := c.deadline
	if c.session.run.Stays() && c.restful() {
		if rest := time.Now().Add(c.server.times.rest); deadline.IsZero() || rest.Before(deadline) {
			deadline = rest
		}
	}
	if err := c.arm(deadline); err != nil {
		return err
	}
	if c.session.runPosted() {
		return nil // the deadline may have taken the place of the one that poke set
	}
	n, err := c.fill()
	c.silent = n == 0
	c.session.run.Read(n)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		// It was poke's, or one of before, or the connection rests.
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

// arm sees to it that reading ends at the deadline, or before that, to be gone on
// with: to set a deadline for every read costs more than to look at the clock.
func (c *conn) arm(deadline time.Time) error {
	if c.hasArmed && (deadline.IsZero() || !c.armed.IsZero() && !c.armed.After(deadline)) {
		return nil
	}
	c.hasArmed, c.armed, c.armedAt = true, deadline, c.reads
	return c.nc.SetReadDeadline(deadline)
}

// makeRoom sees to it that there is room behind what is not parsed yet: for the
// next frame whole, for as much as comes at a time, and, on a connection that
// says little, for little.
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

// giveWay waits a moment for consumers that are behind.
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
			c.goodbye() // what is on its way finds no room
		}
		return c.session.phase == running
	}
}

// A connection's writer writes its outbox. It is there while there is something to
// write, and for a while afterwards, since to start a goroutine costs more than to wake
// one; most connections are quiet, and need none.

// rouse has the writer look at the outbox, and starts one if there is none. Any
// goroutine may call it.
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

// writeLoop writes the outbox, until the reader has ended and it is empty, or, if it
// rests, until it had nothing to write for a while.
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
				if !worked && c.mayRest() {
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

// mayRest ends the writer's time, unless somebody has called it meanwhile and found it
// there.
func (c *conn) mayRest() bool {
	c.writer.Store(false)
	select {
	case <-c.session.out.wake:
		return !c.writer.CompareAndSwap(false, true) // or there is another one already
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

// startBeating has the client hear something at least every so many seconds; 0 is never.
func (c *conn) startBeating(seconds uint16) {
	// Some clients give up a moment after a heartbeat's time without a word, so they have
	// one after half of that, as from RabbitMQ.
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

// mayWrite sees to it that there is at least the whole of the write timeout for the
// next bytes, and at most twice that.
func (c *conn) mayWrite() error {
	now, limit := time.Now(), c.server.times.write
	if c.slow.Sub(now) >= limit {
		return nil
	}
	c.slow = now.Add(2 * limit)
	return c.nc.SetWriteDeadline(c.slow)
}
