package peer

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Link is a TCP proxy that stands for the network between two sites. It delays bytes without limiting
// the bandwidth, so it does not show the effect of small TCP windows.
type Link struct {
	Addr string

	listener net.Listener
	// oneWay is the delay in each direction.
	oneWay atomic.Int64
	// released is closed at the end of the latest Hold, and nil before the first.
	released atomic.Pointer[chan struct{}]
}

// A direction of a connection has at most linkChunks chunks of linkChunkBytes under way.
const (
	linkChunks     = 1024
	linkChunkBytes = 256 << 10
)

var linkBuffers = sync.Pool{New: func() any { return new([linkChunkBytes]byte) }}

func listenLink() (*Link, error) {
	addr, err := freePort()
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("start a link: %w", err)
	}
	return &Link{Addr: addr, listener: listener}, nil
}

// SetRoundTrip sets the delay that the link adds to a request and its response together.
func (l *Link) SetRoundTrip(d time.Duration) { l.oneWay.Store(int64(d / 2)) }

// Hold lets no bytes pass until release is called.
func (l *Link) Hold() (release func()) {
	released := make(chan struct{})
	l.released.Store(&released)
	return func() { close(released) }
}

// serve connects clients to a server until the listener is closed.
func (l *Link) serve(server string) {
	for {
		in, err := l.listener.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp", server)
		if err != nil {
			_ = in.Close()
			continue
		}
		go l.relay(in, out)
		go l.relay(out, in)
	}
}

// relay copies one direction of a connection.
func (l *Link) relay(from, to net.Conn) {
	type chunk struct {
		buffer *[linkChunkBytes]byte
		size   int
		due    time.Time
	}
	chunks := make(chan chunk, linkChunks)
	go func() {
		defer close(chunks)
		for {
			buffer := linkBuffers.Get().(*[linkChunkBytes]byte)
			n, err := from.Read(buffer[:])
			if err != nil {
				return
			}
			chunks <- chunk{buffer, n, time.Now().Add(time.Duration(l.oneWay.Load()))}
		}
	}()
	for c := range chunks {
		time.Sleep(time.Until(c.due))
		if released := l.released.Load(); released != nil {
			<-*released
		}
		if _, err := to.Write(c.buffer[:c.size]); err != nil {
			_ = from.Close()
		}
		linkBuffers.Put(c.buffer)
	}
	_ = to.Close()
}
