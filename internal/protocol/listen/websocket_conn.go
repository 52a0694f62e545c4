package listen

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/coder/websocket"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// WebSocketConn is the byte stream in a client's WebSocket messages. One goroutine may read while
// another writes.
//
// The library cannot resume a read that a deadline has interrupted, and returns one message at a time. So it
// runs in a coroutine, which is suspended at a deadline, and when it has decoded all that has arrived:
//
//	Read ⇄ decode → websocket.Conn → belowWebSocket.Read → socket
type WebSocketConn struct {
	net.Conn    // TCP or TLS
	caller      access.Principal
	otherOrigin bool
	ws          *websocket.Conn
	input       *bufio.Reader // the library's
	below       belowWebSocket
	frameLength func([]byte) int // see WebSocket.FrameLength
	refusesText bool             // see WebSocket.RefusesText
	// closeStatus is the websocket.StatusCode that CloseWrite sends. The reader changes it if the input is invalid.
	closeStatus atomic.Uint32

	reading sync.Mutex           // guards the coroutine
	resume  func() (error, bool) // nil before the first Read
	stop    func()

	// These belong to the writer. message is partly written, and lacks unsent bytes.
	message io.WriteCloser
	unsent  int
}

// belowWebSocket is the connection that the library uses.
type belowWebSocket struct {
	net.Conn
	socket *Socket // nil if reads always block

	// These belong to the reader. decoded is the filled part of the buffer that was passed to Read.
	decoded []byte
	suspend func(error) bool
	more    bool // the last read of the socket filled its buffer

	writing  sync.Mutex // guards the following, and is held while the socket is written
	gathered *[]byte    // not nil during WriteSome
	deadline time.Time  // for gathered bytes
	closed   bool       // CloseWrite was called
}

func newWebSocketConn(nc net.Conn, frameLength func([]byte) int) *WebSocketConn {
	c := &WebSocketConn{Conn: nc, frameLength: frameLength, below: belowWebSocket{Conn: nc, socket: NewSocket(nc)}}
	c.closeStatus.Store(uint32(websocket.StatusNormalClosure))
	return c
}

// NetConn returns the wrapped connection.
func (c *WebSocketConn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn. It may be called again after a deadline has passed.
func (c *WebSocketConn) Read(b []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	if c.resume == nil {
		c.resume, c.stop = iter.Pull(c.decode)
	}
	c.below.decoded = b[:0:len(b)]
	err, running := c.resume()
	n := len(c.below.decoded)
	c.below.decoded = nil
	if !running {
		err = net.ErrClosed
	}
	return n, err
}

// decode is the coroutine. Each call of suspend ends a Read.
func (c *WebSocketConn) decode(suspend func(error) bool) {
	c.below.suspend = suspend
	piece := make([]byte, webSocketBuffer) // the library keeps it while suspended, so it cannot be the caller's
	var err error
	for err == nil {
		err = c.decodeMessage(piece)
	}
	if websocket.CloseStatus(err) >= 0 {
		err = io.EOF
	}
	c.closeStatus.Store(uint32(closeStatusOf(err)))
	if !errors.Is(err, net.ErrClosed) && c.below.handOver() {
		suspend(err)
	}
}

var errTextMessage = errors.New("the client has sent a text WebSocket message, but this protocol needs binary messages")

// closeStatusOf returns the status for the error that has ended the input. The library's errors have no
// types, so any error but the end of the input counts as a violation of RFC 6455. After an error of the
// socket, no status reaches the client.
func closeStatusOf(err error) websocket.StatusCode {
	switch {
	case errors.Is(err, errTextMessage):
		return websocket.StatusUnsupportedData
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed):
		return websocket.StatusNormalClosure
	}
	return websocket.StatusProtocolError
}

func (c *WebSocketConn) decodeMessage(piece []byte) error {
	// The library closes the socket at a close frame, so the protocol first gets what came before.
	if next, _ := c.input.Peek(min(1, c.input.Buffered())); len(next) > 0 && next[0] == closeFrameStart && !c.below.handOver() {
		return net.ErrClosed
	}
	kind, message, err := c.ws.Reader(context.Background())
	if err != nil {
		return err
	}
	if kind == websocket.MessageText && c.refusesText {
		return errTextMessage
	}
	for below := &c.below; ; {
		n, err := message.Read(piece)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err // the bytes of an incomplete read are still masked
		}
		for rest := piece[:n]; len(rest) > 0; {
			fits := min(len(rest), cap(below.decoded)-len(below.decoded))
			below.decoded, rest = append(below.decoded, rest[:fits]...), rest[fits:]
			if len(below.decoded) == cap(below.decoded) && !below.suspend(nil) {
				return net.ErrClosed
			}
		}
	}
}

// handOver ends the current Read if it has bytes. It returns false if the connection is closed meanwhile.
func (c *belowWebSocket) handOver() bool { return len(c.decoded) == 0 || c.suspend(nil) }

// Read implements net.Conn. It blocks only if nothing has been decoded, and never reports a deadline.
func (c *belowWebSocket) Read(b []byte) (n int, err error) {
	if len(c.decoded) > 0 && c.more && c.socket != nil {
		n, err = c.socket.Read(b)
	}
	for n == 0 && (err == nil || errors.Is(err, os.ErrDeadlineExceeded)) {
		if !c.handOver() {
			return 0, net.ErrClosed
		}
		n, err = c.Conn.Read(b)
		if n == 0 && errors.Is(err, os.ErrDeadlineExceeded) && !c.suspend(err) {
			return 0, net.ErrClosed
		}
	}
	c.more = n == len(b)
	if n > 0 {
		err = nil // the next read repeats it
	}
	return n, err
}

// Write implements net.Conn. b must consist of whole frames.
func (c *WebSocketConn) Write(b []byte) (int, error) { return c.WriteSome(b, len(b)) }

// WriteSome writes at most limit bytes of b, which must end with a whole frame. The rest of b must be
// written next. Many messages share one system call.
func (c *WebSocketConn) WriteSome(b []byte, limit int) (n int, err error) {
	c.below.gather()
	for limit = min(limit, len(b)); n < limit && err == nil; {
		var size int
		size, err = c.writeMessage(b[n:], limit-n)
		n += size
	}
	return n, errors.Join(err, c.below.endGathering())
}

// writeMessage writes the message at the start of b, or a fragment of limit bytes.
func (c *WebSocketConn) writeMessage(b []byte, limit int) (n int, err error) {
	if c.unsent == 0 {
		size, kind := limit, websocket.MessageBinary
		if c.frameLength != nil {
			size = c.frameLength(b)
			if utf8.Valid(b[:size]) {
				kind = websocket.MessageText
			}
		}
		if size <= limit {
			return size, c.ws.Write(context.Background(), kind, b[:size])
		}
		if c.message, err = c.ws.Writer(context.Background(), kind); err != nil {
			return 0, err
		}
		c.unsent = size
	}
	n, err = c.message.Write(b[:min(limit, c.unsent)])
	c.unsent -= n
	if c.unsent == 0 && err == nil {
		err = c.message.Close()
	}
	return n, err
}

func (c *belowWebSocket) gather() {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.gathered = recordBuffers.Get().(*[]byte)
}

func (c *belowWebSocket) endGathering() error {
	c.writing.Lock()
	defer c.writing.Unlock()
	err := c.sendLocked(c.deadline, *c.gathered)
	*c.gathered = (*c.gathered)[:0]
	recordBuffers.Put(c.gathered)
	c.gathered = nil
	return err
}

// Write implements net.Conn.
func (c *belowWebSocket) Write(b []byte) (n int, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	switch {
	case c.gathered == nil: // the answer to a ping or a close frame; the protocol's deadline may be long past
		err = c.sendLocked(time.Now().Add(controlTime), b)
	case len(*c.gathered)+len(b) <= maxGathered:
		*c.gathered = append(*c.gathered, b...)
	default:
		err = c.sendLocked(c.deadline, *c.gathered, b)
		*c.gathered = (*c.gathered)[:0]
	}
	return len(b), err
}

func (c *belowWebSocket) sendLocked(deadline time.Time, parts ...[]byte) error {
	if c.closed {
		return net.ErrClosed
	}
	if err := c.Conn.SetWriteDeadline(deadline); err != nil {
		return err
	}
	_, err := WriteBuffers(c.Conn, (*net.Buffers)(&parts))
	return err
}

// SetWriteDeadline implements net.Conn. It applies from the next write on.
func (c *WebSocketConn) SetWriteDeadline(t time.Time) error {
	c.below.writing.Lock()
	defer c.below.writing.Unlock()
	c.below.deadline = t
	return nil
}

// SetDeadline implements net.Conn.
func (c *WebSocketConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// closeFrameStart is the first byte of a close frame: the flag FIN and the opcode 8.
const closeFrameStart = 0x88

// CloseWrite sends a close frame, after the last write. Read returns io.EOF at the client's answer.
// The library cannot send that frame without taking over the reading.
func (c *WebSocketConn) CloseWrite() error {
	frame := binary.BigEndian.AppendUint16([]byte{closeFrameStart, 2}, uint16(c.closeStatus.Load()))
	c.below.writing.Lock()
	defer c.below.writing.Unlock()
	err := c.below.sendLocked(time.Now().Add(controlTime), frame)
	c.below.closed = true
	return err
}

// Close implements net.Conn. It never blocks.
func (c *WebSocketConn) Close() error {
	err := c.Conn.Close()
	go func() {
		c.reading.Lock()
		defer c.reading.Unlock()
		if c.stop != nil {
			c.stop()
		}
		_ = c.ws.CloseNow() // the socket is closed already
	}()
	return err
}
