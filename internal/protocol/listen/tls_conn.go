package listen

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"

	"github.com/polylog-mq/polylog/internal/store/mapped"
)

// secureConn is an established TLS connection that can also be read and written without blocking,
// so that pollers and flushers serve it like a plain one (ADR 15).
//
// crypto/tls cannot resume a partial write, and its reads may write, too: an alert, or the answer to a
// key update. So it writes only to memory, and never holds its lock while the socket is full. The
// records are sent afterwards, many with one system call.
type secureConn struct {
	*tls.Conn
	below *belowTLS

	// writing guards the fields below, and is held while the socket is written.
	writing sync.Mutex
	sending *[]byte // records taken from below, of which sent bytes have been sent
	sent    int
	// repeated is the number of bytes that a non-blocking write has encrypted but not reported as
	// written. The caller passes them to Write again, which skips them.
	repeated int
}

// belowTLS is the connection that crypto/tls uses. It passes everything through until it has a socket.
type belowTLS struct {
	net.Conn
	socket *plainSocket

	// These belong to the reader. While polled is set, Read does not block; while drained is set too,
	// it does not even try.
	polled, drained bool

	mu      sync.Mutex
	records *[]byte // written and not yet taken; nil if there are none
}

var recordBuffers = sync.Pool{New: func() any { return new([]byte) }}

// errNoInput is a temporary net.Error, after which crypto/tls keeps a partial record for the next read.
var errNoInput = os.ErrDeadlineExceeded

var errUnsent = errors.New("the client does not read the TLS records that it causes")

type belowTLSListener struct{ net.Listener }

// Accept implements net.Listener.
func (l belowTLSListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &belowTLS{Conn: nc}, nil
}

// NetConn returns the wrapped connection.
func (c *belowTLS) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn.
func (c *belowTLS) Read(b []byte) (n int, err error) {
	if !c.polled {
		return c.Conn.Read(b)
	}
	if !c.drained {
		n, err = c.socket.read(b)
		c.drained = n < len(b)
	}
	if n == 0 && err == nil {
		return 0, errNoInput
	}
	return n, err
}

// Write implements net.Conn.
func (c *belowTLS) Write(b []byte) (int, error) {
	if c.socket == nil {
		return c.Conn.Write(b)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.records == nil {
		c.records = recordBuffers.Get().(*[]byte)
	}
	if len(*c.records) > 2*tlsWriteStep {
		return 0, errUnsent
	}
	*c.records = append(*c.records, b...)
	return len(b), nil
}

func (c *belowTLS) takeRecords() (b *[]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, c.records = c.records, nil
	return b
}

// established returns the connection for a protocol to use after the handshake, if there was one.
func established(nc net.Conn) net.Conn {
	t, ok := nc.(*tls.Conn)
	if !ok {
		return nc
	}
	below, ok := t.NetConn().(*belowTLS)
	tcp, isTCP := tcpBelow(nc)
	if !ok || !isTCP {
		return nc
	}
	below.socket = newPlainSocket(tcp)
	if below.socket == nil {
		return nc
	}
	return &secureConn{Conn: t, below: below}
}

// TLSState returns the state of a client's TLS connection, and false for a plain one.
func TLSState(nc net.Conn) (tls.ConnectionState, bool) {
	if web, ok := nc.(*WebSocketConn); ok {
		nc = web.Conn
	}
	if t, ok := nc.(interface{ ConnectionState() tls.ConnectionState }); ok {
		return t.ConnectionState(), true
	}
	return tls.ConnectionState{}, false
}

// read implements Socket.Read. If the argument buffered is true, it returns only what has been read
// from the socket already.
func (c *secureConn) read(b []byte, buffered bool) (n int, err error) {
	c.below.polled, c.below.drained = true, buffered
	for n < len(b) && err == nil {
		var got int
		got, err = c.Conn.Read(b[n:])
		n += got
	}
	c.below.polled = false
	if errors.Is(err, errNoInput) {
		err = nil
	}
	return n, err
}

// write implements Socket.Write.
func (c *secureConn) write(b []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.repeated > 0 || len(b) > tlsWriteStep {
		return 0, nil
	}
	if _, err := c.Conn.Write(b); err != nil {
		return 0, err
	}
	if err := c.send(c.below.socket.write); err != nil || c.sending != nil {
		c.repeated = len(b)
		return 0, err
	}
	return len(b), nil
}

// send writes the pending records, until write takes less than it is given; c.writing is held.
func (c *secureConn) send(write func([]byte) (int, error)) error {
	for {
		if c.sending == nil {
			c.sending, c.sent = c.below.takeRecords(), 0
			if c.sending == nil {
				return nil
			}
		}
		n, err := write((*c.sending)[c.sent:])
		c.sent += n
		if err != nil || c.sent < len(*c.sending) {
			return err
		}
		*c.sending = (*c.sending)[:0]
		recordBuffers.Put(c.sending)
		c.sending = nil
	}
}

// Write implements net.Conn.
func (c *secureConn) Write(b []byte) (int, error) {
	n, err := c.writeBuffers(net.Buffers{b})
	return int(n), err
}

func (c *secureConn) writeBuffers(buffers net.Buffers) (written int64, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	gathered := 0
	for _, b := range buffers {
		skip := min(c.repeated, len(b))
		b, c.repeated, gathered = b[skip:], c.repeated-skip, gathered+skip
		for len(b) > 0 {
			if gathered >= tlsWriteStep {
				if err := c.send(c.below.Conn.Write); err != nil {
					return written, err
				}
				written, gathered = written+int64(gathered), 0
			}
			n, err := c.Conn.Write(b[:min(len(b), tlsWriteStep-gathered)])
			if err != nil {
				return written, err
			}
			b, gathered = b[n:], gathered+n
		}
	}
	if err := c.send(c.below.Conn.Write); err != nil {
		return written, err
	}
	return written + int64(gathered), nil
}

// WriteBuffers writes all buffers with few system calls, and may change the list. The bytes may be those
// of a mapped file; if one of its pages cannot be read, the write fails.
func WriteBuffers(nc net.Conn, buffers *net.Buffers) (n int64, err error) {
	err = mapped.Guard(func() (err error) {
		if c, ok := nc.(*secureConn); ok {
			n, err = c.writeBuffers(*buffers)
		} else {
			n, err = writeVectors(nc, buffers)
		}
		return err
	})
	return n, err
}

// writeVectors is buffers.WriteTo with at most maxVector buffers for each system call. On Windows, Go would
// pass any number, and a socket provider may refuse that as too long a message.
func writeVectors(nc net.Conn, buffers *net.Buffers) (written int64, err error) {
	const maxVector = 1024
	for rest := *buffers; len(rest) > 0 && err == nil; {
		count := min(len(rest), maxVector)
		*buffers, rest = rest[:count], rest[count:]
		var n int64
		n, err = buffers.WriteTo(nc)
		written += n
	}
	return written, err
}

// CloseWrite sends the closing alert, if the socket has room for it.
func (c *secureConn) CloseWrite() error {
	if !c.writing.TryLock() {
		return errUnsent
	}
	defer c.writing.Unlock()
	return errors.Join(c.Conn.CloseWrite(), c.send(c.below.socket.write))
}

// Close implements net.Conn. It never blocks.
func (c *secureConn) Close() error {
	_ = c.CloseWrite() // the alert is a courtesy
	return c.below.Close()
}
