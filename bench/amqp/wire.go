package amqp

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"github.com/polylog-mq/polylog/bench/poll"
)

// wireBuffer is how many bytes are read at once: many small messages, or several
// large ones.
const wireBuffer = 256 << 10

// wire is an open connection under load: either a non-blocking one that poll.Drive serves, or a
// blocking one with a goroutine of its own.
type wire struct {
	io.ReadWriter
	socket   poll.Conn // only for a non-blocking connection
	in       []byte
	from, to int  // in[from:to] is read but not yet parsed
	skip     int  // unread bytes of a frame that is not a method
	dry      bool // the last read drained the socket; reset on each turn
}

// newWire takes over a connection, which must have no buffered data.
func newWire(c *conn) (wire, error) {
	tcp, ok := c.Conn.(*net.TCPConn)
	if !ok || c.r.Buffered() > 0 {
		return wire{}, fmt.Errorf("take over a connection: it is not TCP, or has unread data")
	}
	s, err := poll.Take(tcp)
	return wire{ReadWriter: s, socket: s, in: make([]byte, wireBuffer)}, err
}

func (w *wire) polled() poll.Conn { return w.socket }

// blockingWire uses a connection as it is. Each turn waits for at least one byte.
func blockingWire(c *conn) wire { return wire{ReadWriter: c.Conn, in: make([]byte, wireBuffer)} }

// method returns the next available method, or nil. The result is valid until the next call.
// Other frames are skipped, and a close from the server is an error.
func (w *wire) method() ([]byte, error) {
	for {
		n := min(w.skip, w.to-w.from)
		w.from, w.skip = w.from+n, w.skip-n
		if b := w.in[w.from:w.to]; len(b) >= 7 {
			n := int(binary.BigEndian.Uint32(b[3:])) + 8
			switch {
			case b[0] != frameMethod:
				w.skip = n
				continue
			case n > len(w.in):
				return nil, fmt.Errorf("method frame of %d bytes is too large", n)
			case n <= len(b):
				w.from += n
				return b[7 : n-1], w.check(b[7:])
			}
		}
		if w.dry {
			return nil, nil
		}
		if err := w.fill(); err != nil {
			return nil, err
		}
	}
}

// check returns an error if the method closes the channel or the connection.
func (w *wire) check(method []byte) error {
	switch binary.BigEndian.Uint32(method) {
	case connectionClose, channelClose:
		return closed(method)
	}
	return nil
}

// fill moves the unparsed bytes to the front of the buffer, and reads more.
func (w *wire) fill() error {
	w.from, w.to = 0, copy(w.in, w.in[w.from:w.to])
	n, err := w.Read(w.in[w.to:])
	w.to += n
	w.dry = w.to < len(w.in)
	return err
}

func closeAll(conns []poll.Conn) {
	for _, c := range conns {
		_ = c.Close()
	}
}
