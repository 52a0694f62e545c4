package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// Conn is a connection with one open channel. One goroutine at a time reads from
// it (Next, Buffered, Content, Call, Reopen, Within); Write, Send, Finish and Abort may be
// called from any.
type Conn struct {
	// BeforeLargeBody, if set, is called by Content before it allocates a large body of size bytes.
	BeforeLargeBody func(size int)

	nc       net.Conn
	frameMax uint32
	server   field.Table

	// Owned by the reader.
	buf        []byte
	start, end int       // bounds of the unparsed bytes in buf
	until      time.Time // read deadline; zero: use the heartbeat timeout
	args       []byte    // arguments of the last method read
	properties []byte    // properties of its content
	body       []byte

	wake, room chan struct{} // signal pending output and freed space
	ended      chan struct{}
	once       sync.Once

	mu   sync.Mutex
	out  []byte        // to be written
	beat time.Duration // heartbeat interval, 0 if disabled; set by the reader
}

// Network makes TCP connections, as net.Dialer does.
type Network interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Dial connects to the server at u with the given connection name. Errors contain no
// secrets.
func Dial(ctx context.Context, network Network, fs vfs.FS, u *URI, name string) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, u.Timeout)
	defer cancel()
	nc, err := network.DialContext(ctx, "tcp", u.address())
	if err != nil {
		return nil, fmt.Errorf("connecting to %s: %w", u, err)
	}
	if u.TLS != nil {
		config, err := u.TLS.config(fs)
		if err == nil {
			t := tls.Client(nc, config)
			nc, err = t, t.HandshakeContext(ctx)
		}
		if err != nil {
			_ = nc.Close()
			return nil, fmt.Errorf("securing the connection to %s: %w", u, err)
		}
	}
	c, err := Open(ctx, nc, u.Login(name))
	if err != nil {
		return nil, fmt.Errorf("logging in to %s: %w", u, err)
	}
	return c, nil
}

// Open logs in over nc and takes ownership of it, even on error. ctx bounds only the
// handshake.
func Open(ctx context.Context, nc net.Conn, l *Login) (*Conn, error) {
	c := &Conn{
		nc: nc, frameMax: frameMax, wake: make(chan struct{}, 1), room: make(chan struct{}, 1), ended: make(chan struct{}),
	}
	stop := context.AfterFunc(ctx, c.Abort)
	go c.writeLoop()
	err := c.open(l)
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		c.Abort()
		return nil, err
	}
	return c, nil
}

// Within sets the read deadline to d from now. With 0 only the heartbeat timeout
// applies.
func (c *Conn) Within(d time.Duration) {
	c.until = time.Now().Add(d)
	if d == 0 {
		c.until = time.Time{}
	}
}

// Abort closes the connection immediately: reads fail, and pending output is dropped.
func (c *Conn) Abort() {
	c.once.Do(func() {
		close(c.ended)
		_ = c.nc.Close() // the connection is being discarded
	})
}

// Finish sends connection.close. Next returns ErrFinished once the server has replied,
// and thus processed all earlier frames.
func (c *Conn) Finish() {
	c.Send(0, &wire.ConnectionClose{ReplyCode: 200, ReplyText: []byte("Goodbye")})
}

// Write takes ownership of b, which holds whole frames, and returns an empty buffer for
// reuse. It blocks while maxOutput bytes are pending. After a failure output is
// dropped, and Next returns the error.
func (c *Conn) Write(b []byte) []byte {
	for {
		c.mu.Lock()
		if len(c.out) < maxOutput {
			break
		}
		c.mu.Unlock()
		select {
		case <-c.room:
		case <-c.ended:
			return b[:0]
		}
	}
	if len(c.out) == 0 {
		b, c.out = c.out, b
	} else {
		c.out, b = append(c.out, b...), b[:0]
	}
	c.mu.Unlock()
	signal(c.wake)
	return b
}

// put is a non-blocking Write for small frames. It copies b.
func (c *Conn) put(b []byte) {
	select {
	case <-c.ended:
		return
	default:
	}
	c.mu.Lock()
	c.out = append(c.out, b...)
	c.mu.Unlock()
	signal(c.wake)
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// writeLoop writes queued output, and a heartbeat after half an interval without any.
func (c *Conn) writeLoop() {
	silence := time.NewTimer(time.Hour)
	defer silence.Stop()
	var spare []byte
	for {
		c.mu.Lock()
		b, beat := c.out, c.beat
		if len(b) > 0 {
			c.out = spare[:0]
		}
		c.mu.Unlock()
		if beat > 0 {
			silence.Reset(beat / 2)
		}
		if len(b) == 0 {
			select {
			case <-c.wake:
				continue
			case <-c.ended:
				return
			case <-silence.C:
				b = wire.AppendHeartbeat(nil)
			}
		}
		if _, err := c.nc.Write(b); err != nil {
			c.Abort()
			return
		}
		spare = b
		if cap(b) > maxKept {
			spare = nil
		}
		signal(c.room)
	}
}

// read waits for more bytes. need is how long the next frame is, 0 if that is not
// known yet.
func (c *Conn) read(need int) error {
	size := len(c.buf)
	switch {
	case size == 0:
		size = minReadBuffer
	case c.end == size && size < maxReadBuffer:
		size *= 4 // the last read filled it
	}
	size = max(size, need)
	if size > len(c.buf) {
		b := make([]byte, size)
		c.end = copy(b, c.buf[c.start:c.end])
		c.buf = b
	} else {
		c.end = copy(c.buf, c.buf[c.start:c.end])
	}
	c.start = 0
	until := c.until
	if until.IsZero() && c.beat > 0 {
		until = time.Now().Add(2*c.beat + c.beat/2)
	}
	if err := c.nc.SetReadDeadline(until); err != nil {
		return err
	}
	n, err := c.nc.Read(c.buf[c.end:])
	c.end += n
	if n > 0 {
		return nil
	}
	return err
}
