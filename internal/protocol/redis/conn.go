package redis

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/redis/fields"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
)

// conn is one connection. Except for Drain, Shed and Abort, only its own goroutine may use it, or its
// coroutine while the poller has the socket (polled.go). A subscriber's second goroutine calls
// writeAll while it has the output (pushes.go).
type conn struct {
	nc      net.Conn
	socket  *listen.Socket // nil: only nc can read and write
	run     listen.Runner
	session *session
	parser  resp.Parser
	once    sync.Once
	drained atomic.Bool

	coroutine coroutine

	// in[start:end] is input that has not been executed yet.
	in         []byte
	start, end int
	screened   bool      // the first read has been checked for another protocol
	slow       time.Time // the write deadline
	due        int       // bytes of an unfinished command that the client must still send by dueBy
	dueBy      time.Time // read deadline; renewed each time c.due reaches 0

	memory *budget.Client
	input  budget.Reservation // memory reserved for c.in and for a transaction's queued commands

	resume func()        // given to the broker when it asks for a pause
	room   chan struct{} // signalled when the pause is over
}

var (
	errDraining = errors.New("the server is stopping")
	errNoMemory = errors.New("the memory budget for answers is used up")
	errTooMuch  = resp.ProtocolError("invalid bulk length")
)

func (s *Server) newConn(nc net.Conn) *conn {
	s.accepted.Add(1)
	c := &conn{nc: nc, run: listen.NewRunner(s.opts.Broker, maxPolledBytes), room: make(chan struct{}, 1)}
	who := listen.Peer(nc.RemoteAddr().String())
	if s.opts.RequireLogin {
		who = listen.AsRemote(who)
	}
	c.session = newSession(s, c, who)
	c.session.about.address, c.session.about.local = nc.RemoteAddr().String(), nc.LocalAddr().String()
	c.memory = s.opts.Budget.Open(c.session.about.address, nil, func() {
		listen.Reset(nc)
		c.Abort()
	})
	c.input, c.session.memory = c.memory.Requests.NewReservation(), c.memory.Answers.NewReservation()
	c.session.broken = c.broken
	// Close a disconnected client that waits for memory, as Redis drops a blocked one.
	c.memory.Answers.CloseIfGone(func() bool { return listen.HungUp(nc) })
	c.resume = func() { signal(c.room) }
	c.socket = listen.NewSocket(nc)
	flusher := s.flushers.Assign()
	c.session.flushLater = func() { flusher.Add(c) }
	c.run.Watch(s.poller, c.socket, c.take)
	return c
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Serve runs the connection to its end.
func (c *conn) Serve(ended func()) {
	defer ended()
	c.session.server.open.Add(1)
	defer c.session.server.open.Add(-1)
	err := c.serve()
	c.session.close()
	c.Abort()
	c.run.Close()
	c.note(err)
}

// note logs why a connection ended, unless the cause is routine.
func (c *conn) note(err error) {
	log := c.session.server.log
	switch {
	case err == nil, errors.Is(err, errDraining), errors.Is(err, net.ErrClosed), errors.Is(err, io.EOF), errors.Is(err, budget.ErrClosed),
		syserr.Is(err, syscall.ECONNRESET, syscall.EPIPE):
	case errors.Is(err, os.ErrDeadlineExceeded):
		log.Info("disconnecting a client that is too slow", "client", c.session.about.address)
	default:
		log.Info("closing a connection", "client", c.session.about.address, "error", err)
	}
}

// Abort ends the connection now. Any goroutine may call it.
func (c *conn) Abort() {
	c.once.Do(func() {
		_ = c.nc.Close()
		close(c.session.aborted)
		c.memory.Close()
	})
	c.Drain()
}

// Drain stops reading; commands in flight still get their replies.
func (c *conn) Drain() {
	c.drained.Store(true)
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
	c.session.rouse()
	signal(c.room)
}

// Shed implements listen.Conn. Only a blocked command gets an error: an idle client would take one for
// the reply to its next command, and a write that is in flight may still be applied.
func (c *conn) Shed(why error) {
	c.session.shed.Store(&why)
	c.Drain()
}

func (c *conn) serve() error {
	for {
		if err := c.pipeline(); err != nil {
			return err
		}
		if err := c.pause(); err != nil {
			return err
		}
		if c.mayLend() {
			if err := c.lend(); err != nil {
				return err
			}
			if c.start < c.end {
				continue
			}
		}
		if err := c.fill(); err != nil {
			if c.drained.Load() {
				return errDraining
			}
			return err
		}
	}
}

// pipeline runs all complete commands in the buffer, and replies to them.
func (c *conn) pipeline() error {
	s := c.session
	s.takeOutput()
	defer s.releaseOutput()
	for commands := 1; !s.over; commands++ {
		if last := s.streak.command; last == nil || last.has(anybody) { // only a command allowed before login can change the login state
			c.parser.Limits = resp.Limits{Args: maxArgs, Bulk: maxBulk}
			if !s.known() {
				c.parser.Limits = resp.Limits{Args: maxStrangeArgs, Bulk: maxStrangeBulk}
			}
		}
		args, n, err := c.parser.Next(c.in[c.start:c.end])
		if err != nil {
			s.settle()
			s.Error("ERR " + err.Error())
			s.over = true
			return errors.Join(err, c.write())
		}
		if n == 0 {
			break
		}
		c.start, c.due = c.start+n, 0
		if commands > maxPolledCommands {
			s.leavePoller()
		}
		if len(args) > 0 {
			s.exec(args)
		}
		if len(s.B) > gathered || len(s.B) > budget.Allowance/4 && c.memory.Answers.Scarce() {
			if err := c.write(); err != nil {
				return err
			}
		}
	}
	err := c.write()
	if s.over {
		err = errors.Join(err, io.EOF)
	}
	return err
}

// write completes the answers and writes them.
func (c *conn) write() error {
	s := c.session
	s.track(nil)
	s.settle()
	if len(s.B) == 0 {
		s.written(c.kept(2 * gathered))
		return nil
	}
	if !s.memory.Overdraw(len(s.B)) {
		return errNoMemory
	}
	b := s.B
	if c.socket != nil && len(b) <= maxPolledBytes { // cheaper than writeAll, with its deadline and its call of the scheduler
		n, err := c.socket.Write(b)
		if err != nil {
			return err
		}
		b = b[n:]
	}
	if len(b) > maxPolledBytes || len(b) > 0 && s.polled() {
		s.leavePoller()
	}
	if len(b) > 0 {
		if err := c.writeAll(b); err != nil {
			return err
		}
	}
	s.written(c.kept(2 * gathered))
	return nil
}

// writeAll writes b, and waits for the client to accept it.
func (c *conn) writeAll(b []byte) error {
	c.memory.Requests.Park()
	defer c.memory.Requests.Unpark(0)
	if now := time.Now(); c.slow.Sub(now) < writeTimeout/2 {
		c.slow = now.Add(writeTimeout)
		if err := c.nc.SetWriteDeadline(c.slow); err != nil {
			return err
		}
	}
	for len(b) > 0 { // each chunk gets its own write deadline
		c.memory.Answers.BeginTransfer()
		n, err := c.nc.Write(b[:min(len(b), mostRead)])
		c.memory.Answers.EndTransfer(n)
		if err != nil {
			return err
		}
		b = b[n:]
		if len(b) > 0 {
			c.slow = time.Now().Add(writeTimeout)
			if err := c.nc.SetWriteDeadline(c.slow); err != nil {
				return err
			}
		}
	}
	return nil
}

// kept returns the size of the largest buffer that the connection keeps between commands. That
// is the given size, or only firstBuffer if there are too many connections for the memory
// budget.
func (c *conn) kept(usual int) int {
	if s := c.session.server; s.open.Load()*keptBytes*keptDivisor > s.opts.Budget.Limit() {
		return firstBuffer
	}
	return usual
}

// pause waits while the broker applies back-pressure, if the connection has just added entries.
func (c *conn) pause() error {
	wrote := c.session.wrote
	c.session.wrote = false
	if !wrote || c.session.server.opts.Broker.Accepting(c.resume) {
		return nil
	}
	c.session.leavePoller()
	clock.Receive(c.session.server.opts.Clock, c.room)
	if c.drained.Load() {
		return errDraining
	}
	return nil
}

// fill reads more input into the buffer.
func (c *conn) fill() error {
	if c.start == c.end {
		c.start, c.end = 0, 0
		if len(c.in) > c.kept(keptBuffer) {
			c.in, c.session.packer = nil, fields.Packer{} // the packer's buffers have grown with the command
			c.parser.Release()
		}
	}
	if err := c.grow(c.parser.Missing(c.in[c.start:c.end])); err != nil {
		return err
	}
	n, err := c.read()
	c.end += n
	c.run.Read(n)
	if n == 0 {
		return err
	}
	if !c.screened && c.session.server.screen.Refuse(c.nc, c.in[c.start:c.end]) {
		return io.EOF
	}
	c.screened = true
	return nil
}

// read reads once: without a deadline between commands, and with one within a command.
func (c *conn) read() (n int, err error) {
	requests := &c.memory.Requests
	if c.start == c.end {
		requests.Park() // an open transaction may hold memory while the client is idle
		n, err = c.nc.Read(c.in[c.end:])
		requests.Unpark(n)
		return n, err
	}
	if c.due <= 0 {
		c.due, c.dueBy = readStep, time.Now().Add(c.session.server.readTimeout)
	}
	c.setReadDeadline(c.dueBy)
	defer c.setReadDeadline(time.Time{})
	requests.BeginTransfer()
	n, err = c.nc.Read(c.in[c.end:])
	requests.EndTransfer(n)
	c.due -= n
	return n, err
}

// setReadDeadline sets the deadline, unless Drain has ended reading.
func (c *conn) setReadDeadline(t time.Time) {
	_ = c.nc.SetReadDeadline(t) // if the socket is closed, the next read says so
	if c.drained.Load() {
		_ = c.nc.SetReadDeadline(time.Unix(1, 0))
	}
}

// grow makes room in the read buffer. Once a command has half filled the initial buffer, it
// makes room for all the bytes known to be missing.
func (c *conn) grow(missing int) error {
	have, want := c.end-c.start, firstBuffer/4
	if have >= maxCommand {
		return errTooMuch
	}
	if missing > 0 && have >= firstBuffer/2 {
		want = missing
	}
	size, fits := len(c.in), len(c.in)-c.end >= want
	if !fits && size-have < want {
		size = max(firstBuffer, have+want+firstBuffer/4, min(2*have, maxCommand))
	}
	if err := c.reserve(size); err != nil || fits {
		return err
	}
	in := c.in
	if size != len(in) {
		in = make([]byte, size)
	}
	copy(in, c.in[c.start:c.end])
	c.in, c.start, c.end = in, 0, have
	return nil
}

// reserve resizes the connection's memory reservation to cover a read buffer of size bytes and
// the open transaction. A buffer small enough to be kept between commands needs no reservation.
func (c *conn) reserve(size int) error {
	if size <= c.kept(keptBuffer) {
		size = 0
	}
	size = budget.Cost(size, copies) + c.session.multi.bytes
	if !c.input.Try(size) {
		c.due = 0 // restart the read timeout: waiting for memory must not count against the client
		return c.input.Await(size)
	}
	c.input.Resize(size)
	return nil
}

// flush implements peer.
func (c *conn) flush() bool {
	if err := c.write(); err != nil {
		c.session.over = true
		return false
	}
	return true
}

// rest implements the interface peer. Input that arrives during the wait is buffered for later.
// The blocked command's arguments alias the buffer, so the buffer's contents must not be moved.
func (c *conn) rest(over <-chan struct{}, watch bool) bool {
	s := c.session
	s.releaseOutput()
	defer s.takeOutput()
	c.memory.Requests.Park()
	defer c.memory.Requests.Unpark(0)
	for !c.drained.Load() {
		if s.roused.Swap(false) || isClosed(over) {
			return true
		}
		c.run.Idle()
		switch {
		case !watch, c.end-c.start >= keptBuffer: // do not read: not asked to watch, or enough input is buffered
			select {
			case <-s.wake:
			case <-over:
			}
		case c.run.MayLend():
			left := c.run.Lend(over, s.wake, nil)
			c.keep(left)
			if len(left) == 0 && !s.roused.Load() && !isClosed(over) && c.probe() != nil {
				return false
			}
		case !c.listen(over):
			return false
		}
	}
	return false
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// keep appends b to the unexecuted input, without overwriting the buffer's contents.
func (c *conn) keep(b []byte) {
	if len(c.in)-c.end < len(b) {
		in := make([]byte, max(firstBuffer, 2*(c.end-c.start+len(b))))
		c.end = copy(in, c.in[c.start:c.end])
		c.in, c.start = in, 0
		c.input.Resize(max(c.input.Size(), len(in)))
	}
	c.end += copy(c.in[c.end:], b)
}

// probe reads without blocking, and returns an error if the client has closed the connection.
// Any input is buffered.
func (c *conn) probe() error {
	var b [512]byte
	n, err := c.socket.Read(b[:])
	c.keep(b[:n])
	return err
}

// broken returns an error if the connection was reset. A client that has only closed its
// sending side still gets its answers.
func (c *conn) broken() error {
	if c.socket == nil || c.end-c.start >= keptBuffer {
		return nil
	}
	if err := c.probe(); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// listen is like conn.rest, for sockets that the poller cannot read: it reads in a separate
// goroutine. It returns false if the client has disconnected.
func (c *conn) listen(over <-chan struct{}) bool {
	var b [512]byte
	var n int
	read := make(chan bool, 1) // whether the client is still connected
	go func() {
		var err error
		n, err = c.nc.Read(b[:])
		read <- n > 0 || err == nil
	}()
	select {
	case there := <-read:
		c.keep(b[:n])
		return there
	case <-c.session.wake:
	case <-over:
	}
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
	<-read
	c.keep(b[:n])
	c.setReadDeadline(time.Time{})
	return true
}
