package rabbit

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// newConn creates the connection for a socket.
func (l *Listener) newConn(nc net.Conn) *conn {
	s := l.server
	c := &conn{
		nc:         nc,
		server:     s,
		screen:     l.screen,
		since:      s.opts.Clock.Now(),
		wakeReader: make(chan struct{}, 1),
		aborted:    make(chan struct{}),
		finished:   make(chan struct{}),
	}
	c.client = newClient(s, nc.RemoteAddr().String(), isLoopback(nc.RemoteAddr()))
	c.client.certificate, c.client.inProcess = listen.Certificate(nc), isInProcess(nc.RemoteAddr())
	c.client.loginFrom = l.loginFrom
	if web, ok := nc.(*listen.WebSocketConn); ok {
		c.client.principal, c.client.webSocket = web.Caller(), true
	}
	if s.opts.RequireLogin && !c.client.inProcess {
		c.client.principal = listen.AsRemote(c.client.principal)
	}
	c.client.waitForAlarm, c.client.wakeReader, c.client.connName = c.waitForAlarm, c.interruptRead, c.name
	c.client.out.wakeWriter, c.client.startHeartbeats, c.client.aborted = c.wakeWriter, c.startHeartbeats, c.aborted
	c.client.hungUp = func() bool { return listen.AwaitHungUp(nc) }
	c.client.gone = func() bool { return listen.HungUp(nc) }
	c.client.out.startWriter, c.client.disconnect = c.startWriter, c.disconnect
	if in, ok := nc.(*pipeConn); ok {
		c.client.principal.Host = in.host
		if in.nested {
			c.client.memory.Nest()
		}
	}
	c.socket = listen.NewSocket(nc)
	if c.socket != nil {
		c.client.flush = c.Flush
		c.flusher = s.flushers.Assign()
		c.client.out.scheduleFlush, c.client.out.smallOutputReady = c.scheduleFlush, c.smallOutputReady
		c.client.run.WatchParked(s.poller, c.socket, c.handlePolled, c.wake)
	}
	c.client.awaitAccepting = func() bool { return c.pause() == nil && c.client.phase == Running }
	c.resume, c.client.drain = c.wake, c.Drain
	c.client.Speak(l.speak(c.client))
	return c
}

// conn is one connection: a socket with a goroutine that reads it unless it is parked (conn_park.go), and
// another that writes while there is much to write.
type conn struct {
	nc      net.Conn
	server  *Server
	client  *Client
	since   time.Time
	once    sync.Once // for Abort
	aborted chan struct{}
	ending  atomic.Bool // the reader is done: the writer empties the outbox and ends
	ended   func()      // the argument of Serve
	parking

	// The following fields belong to whichever goroutine reads the socket: the connection's own
	// goroutine or the shared poller.
	screen     *mismatch.Screen // checks the first read, and is nil afterwards
	buf        []byte
	start, end int    // bounds of the unparsed bytes in buf
	idle       int    // reads in a row that needed little of the buffer
	resume     func() // given to the broker when it asks for a pause
	wakeReader chan struct{}
	deadline   time.Time // read deadline; zero: none
	silent     bool      // nothing was received since the deadline was last set
	shutdownBy time.Time // during shutdown, the deadline for closing the connection

	// Traffic counters of the reader and the writer.
	received, reads int64
	sent, writes    atomic.Int64
	armed           time.Time // the deadline last set on the socket; valid if c.hasArmed
	armedAt         int64     // value of c.reads when c.armed was set
	hasArmed        bool

	// Writer state.
	writer   atomic.Bool   // a writer is running, or has exited permanently
	finished chan struct{} // closed after the last write

	// Heartbeat state.
	beat         *time.Timer // nil without heartbeats
	beatInterval time.Duration
	beatFrame    []byte
	idleWrites   int64 // the value that c.writes will have at the next heartbeat check if the connection stays idle

	socket        *listen.Socket  // for non-blocking writes; nil if writes must go through nc
	flusher       *listen.Flusher // nil without c.socket
	writing       sync.Mutex      // guards the following, and the order of what is written
	spare         []byte
	unwritten     []byte    // bytes that Flush could not write
	writeDeadline time.Time // the write deadline
	writerDone    bool      // the writer has ended
}

var errAborted = errors.New("the connection was aborted")

// Serve implements listen.Conn.
func (c *conn) Serve(ended func()) {
	c.ended, c.deadline = ended, time.Now().Add(c.server.times.handshake)
	c.serveFrom(c.client.phase)
}

// serveFrom runs the connection until it is parked or has ended. was is the phase for which c.deadline was set.
func (c *conn) serveFrom(was Phase) {
	err := c.readLoop(was)
	if errors.Is(err, errParked) {
		return
	}
	defer c.ended()
	c.dropBuffer() // a Finisher may take longer than the buffer stays reserved
	c.logEnd("reading", err)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.disconnect() // the writer may be blocked on the dead peer
	}
	if c.beat != nil {
		c.beat.Stop()
	}
	c.ending.Store(true)
	c.wakeWriter()
	<-c.finished
	c.client.run.Close()
	c.client.opened.Store(false)
	c.client.end() // release the client's resources before lingering
	c.linger(errors.Is(err, ErrClosed) && c.client.phase != Closing && c.client.phase != Greeting && !c.client.webSocket)
	c.Abort()
}

// linger lets the client read the final output, which closing a socket with unread input could
// discard. If the client said goodbye, the server waits for the client to close
// the socket: some clients report a failure if the server closes it first.
func (c *conn) linger(closed bool) {
	t, ok := c.nc.(interface{ CloseWrite() error }) // TCP, or TLS or WebSocket over it
	if !ok || !closed && t.CloseWrite() != nil || c.nc.SetReadDeadline(time.Now().Add(c.server.times.linger)) != nil {
		return
	}
	_, _ = io.Copy(io.Discard, c.nc)
}

// logEnd logs why a connection ended, unless the cause is routine.
func (c *conn) logEnd(doing string, err error) {
	var f *refusal.Error
	switch {
	case err == nil, errors.Is(err, errAborted), errors.Is(err, ErrClosed), errors.Is(err, net.ErrClosed),
		errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		syserr.Is(err, syscall.ECONNRESET, syscall.EPIPE):
	case errors.Is(err, os.ErrDeadlineExceeded) && doing == "reading":
		c.client.log().Info("closing a connection that has gone silent", "client", c.client.address)
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.client.log().Info("disconnecting a client that is too slow", "client", c.client.address)
	case errors.As(err, &f):
		c.client.log().Info("refusing a client", "client", c.client.address, "error", err)
	default:
		c.client.log().Info("closing a connection", "client", c.client.address, "while", doing, "error", err)
	}
}

// Abort ends the connection now. Any goroutine may call it.
func (c *conn) Abort() {
	c.once.Do(func() {
		_ = c.nc.Close()
		c.client.out.close()
		c.client.memory.Close()
		close(c.aborted)
		c.wakeWriter()
		c.wake()
	})
}

// disconnect is Abort for a client that has stopped sending or reading.
func (c *conn) disconnect() {
	listen.Reset(c.nc)
	c.Abort()
}

// Drain makes the reader close the connection after handling the input already in
// transit. Otherwise publishes without confirms would be lost.
func (c *conn) Drain() {
	c.client.Post(func() { c.shutdownBy = time.Now().Add(shutdownReadTime) })
}

// Shed implements listen.Conn.
func (c *conn) Shed(why error) {
	c.client.Post(func() { c.client.closeForShedding(why.Error()) })
}

// sendShutdown tells the client that the server shuts down.
func (c *conn) sendShutdown() {
	c.shutdownBy = time.Time{}
	c.client.ForceClose(ShutdownReason)
}

// readAtShutdown reads remaining input during shutdown, and closes the connection once the
// client pauses or the deadline passes.
func (c *conn) readAtShutdown(need int) error {
	began := time.Now()
	if began.After(c.shutdownBy) {
		c.sendShutdown()
		return nil
	}
	if err := c.prepareBuffer(need); err != nil {
		return err
	}
	c.hasArmed = false
	if err := c.setReadDeadline(began.Add(shutdownQuietTime)); err != nil {
		return err
	}
	n, err := c.fill()
	switch {
	case n > 0:
		return nil
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return err
	case time.Since(began) >= shutdownQuietTime: // otherwise interruptRead interrupted the read
		c.sendShutdown()
	}
	return nil
}

// startHeartbeats sends frame after each interval without output; 0 disables that.
func (c *conn) startHeartbeats(interval time.Duration, frame []byte) {
	c.beatInterval, c.beatFrame = interval, frame
	if interval > 0 {
		c.beat = time.AfterFunc(time.Hour, c.heartbeat) // heartbeat reads c.beat, so it must not fire yet
		c.beat.Reset(interval)
	}
}

// interruptRead interrupts the current or next read.
func (c *conn) interruptRead() {
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
	c.wake()
}

// readLoop handles the client's frames until the connection ends, fails or is parked.
func (c *conn) readLoop(was Phase) error {
	for {
		if c.screen != nil && c.end > 0 {
			if c.screen.Refuse(c.nc, c.buf[:c.end]) {
				return errAborted
			}
			c.screen = nil
		}
		n, need, err := c.client.feed(c.buf[c.start:c.end])
		c.start += n
		c.client.endBurst()
		switch {
		case errors.Is(err, ErrSilent):
			return c.delayRefusal(err)
		case err != nil:
			return err
		}
		c.client.runPosted()
		if err := c.pause(); err != nil {
			return err
		}
		if q := c.client.laggingQueue(); q != nil {
			c.yieldToConsumers(q.Behind)
		}
		switch p := c.client.phase; {
		case p == Running && !c.silent:
			c.extendDeadline()
		case p != was && p == Closing:
			c.deadline = time.Now().Add(c.server.times.close)
		}
		was = c.client.phase
		if c.client.abort {
			return errAborted
		}
		switch {
		case !c.shutdownBy.IsZero():
			err = c.readAtShutdown(need)
		case c.lendable():
			err = c.park()
		default:
			err = c.read(need)
		}
		if errors.Is(err, os.ErrDeadlineExceeded) && c.client.phase == Running {
			err = c.readOverdue(need)
		}
		if err != nil {
			return err
		}
	}
}

// extendDeadline restarts the time for which the client may be silent.
func (c *conn) extendDeadline() {
	c.deadline = time.Time{}
	if t := c.client.silence; t > 0 {
		c.deadline = time.Now().Add(t)
	}
}

// read waits for more bytes. need is how long the next frame is, 0 if that is
// not known yet.
func (c *conn) read(need int) error {
	if err := c.prepareBuffer(need); err != nil {
		return err
	}
	deadline := c.deadline
	if wait := c.idleAfter(need); wait > 0 {
		if rest := time.Now().Add(wait); deadline.IsZero() || rest.Before(deadline) {
			deadline = rest
		}
	}
	if err := c.setReadDeadline(deadline); err != nil {
		return err
	}
	if c.client.runPosted() {
		return nil // setReadDeadline may have overwritten interruptRead's deadline
	}
	n, err := c.fill()
	c.silent = n == 0
	c.client.run.Read(n)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		// Interrupted by interruptRead, an earlier deadline or the idle timeout.
		c.hasArmed = false
		if c.reads == c.armedAt+1 {
			c.client.run.Idle()
		}
		if c.client.runPosted() || c.deadline.IsZero() || time.Now().Before(c.deadline) {
			return nil
		}
	}
	if n > 0 {
		c.client.runPosted() // functions posted before these frames arrived must run first
		return nil
	}
	return err
}

// readOverdue reads once more after the deadline, because the server may have stalled while the client was sending.
func (c *conn) readOverdue(need int) error {
	if err := c.prepareBuffer(need); err != nil {
		return err
	}
	c.hasArmed = false
	if err := c.setReadDeadline(time.Now().Add(overdueReadTime)); err != nil {
		return err
	}
	if n, err := c.fill(); n == 0 {
		return err
	}
	c.silent = false
	c.client.runPosted() // functions posted before these frames arrived must run first
	return nil
}

// idleAfter returns how long the client must be silent before the connection gives up its goroutine or a large buffer,
// or 0 if it can give up neither.
func (c *conn) idleAfter(need int) time.Duration {
	switch {
	case c.hasSpareBuffer(need):
		return c.server.times.idle
	case c.client.run.KeepsSocket() && c.quiescent():
		return c.server.times.idle / parkSooner
	}
	return 0
}

// fill reads from the socket into buf, with one read.
func (c *conn) fill() (n int, err error) {
	switch s, requests := c.client, &c.client.memory.Requests; {
	case c.end > 0 || s.assembling > 0:
		requests.BeginTransfer()
		n, err = c.nc.Read(c.buf[c.end:])
		requests.EndTransfer(n)
	case s.uncommitted > 0:
		requests.Park()
		n, err = c.nc.Read(c.buf[c.end:])
		requests.Unpark(n)
	default:
		n, err = c.nc.Read(c.buf[c.end:])
		requests.Moved(n)
	}
	c.end += n
	c.received += int64(n)
	c.reads++
	return n, err
}

// setReadDeadline ensures that the read times out no later than deadline. An earlier deadline is
// kept and the read retried, which is cheaper than setting one for every read.
func (c *conn) setReadDeadline(deadline time.Time) error {
	if c.hasArmed && (deadline.IsZero() || !c.armed.IsZero() && !c.armed.After(deadline)) {
		return nil
	}
	c.hasArmed, c.armed, c.armedAt = true, deadline, c.reads
	return c.nc.SetReadDeadline(deadline)
}

// delayRefusal keeps a client that failed to log in waiting before the connection
// ends, so that guessing is slow.
func (c *conn) delayRefusal(err error) error {
	t := time.NewTimer(c.server.times.refusal)
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.aborted:
	}
	return err
}

// accepting reports whether the broker lets this connection continue; if not, it calls c.resume later.
// Back-pressure holds only a connection that has just published, so consumers keep their speed.
func (c *conn) accepting() bool {
	s := c.client
	s.submitted = s.submitted && !c.server.opts.Broker.Accepting(c.resume)
	return !s.submitted
}

// pause waits while the broker or this connection has too many publishes in flight.
func (c *conn) pause() error {
	for c.client.overLimit() || !c.accepting() {
		if c.client.overLimit() {
			c.client.notifyBelowLimit(c.resume)
		}
		select {
		case <-c.wakeReader:
		case <-c.aborted:
			return errAborted
		}
		c.silent = false
		c.client.runPosted()
		if c.client.phase == Closing {
			return nil
		}
	}
	return nil
}

// yieldToConsumers pauses the publisher briefly while consumers lag.
func (c *conn) yieldToConsumers(behind func() bool) {
	t := time.NewTimer(yieldStep)
	defer t.Stop()
	for range yieldSteps {
		select {
		case <-t.C:
		case <-c.aborted:
			return
		}
		if !behind() {
			return
		}
		t.Reset(yieldStep)
	}
}

// waitForAlarm waits a moment for a resource alarm to clear. It returns false when the
// connection is to end.
func (c *conn) waitForAlarm() bool {
	if c.client.phase == Closing {
		return false
	}
	t := time.NewTimer(c.server.times.alarmPoll)
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.aborted:
	}
	select {
	case <-c.aborted:
		return false
	default:
		c.client.runPosted()
		if !c.shutdownBy.IsZero() {
			c.sendShutdown() // input in transit could not be stored anyway
		}
		return c.client.phase == Running
	}
}
