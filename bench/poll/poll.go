// Package poll lets one goroutine serve many sockets with few system calls. A socket needs no
// goroutine, wake-up or deadline of its own.
package poll

import (
	"fmt"
	"io"
	"math"
	"net"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Conn is a connected socket that never blocks. One goroutine may use it at a
// time.
type Conn struct{ fd int }

// Take duplicates the socket of a TCP connection. It always closes the original connection,
// even on failure.
func Take(c *net.TCPConn) (Conn, error) {
	defer func() { _ = c.Close() }()
	raw, err := c.SyscallConn()
	if err != nil {
		return Conn{}, fmt.Errorf("take a socket: %w", err)
	}
	fd, dup := -1, error(nil)
	if err := raw.Control(func(old uintptr) { fd, dup = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0) }); err != nil {
		return Conn{}, fmt.Errorf("take a socket: %w", err)
	}
	if dup != nil {
		return Conn{}, fmt.Errorf("take a socket: %w", dup)
	}
	return Conn{fd}, nil
}

// Close closes the socket.
func (c Conn) Close() error { return unix.Close(c.fd) }

// Read reads the available bytes. A short read means that the socket is drained. Read returns
// io.EOF when the peer has closed.
func (c Conn) Read(b []byte) (int, error) {
	n, err := unix.Read(c.fd, b)
	switch {
	case err == unix.EAGAIN || err == unix.EINTR:
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("read: %w", err)
	case n == 0 && len(b) > 0:
		return 0, io.EOF
	}
	return n, nil
}

// Write writes as many bytes as the socket's buffer accepts.
func (c Conn) Write(b []byte) (int, error) {
	n, err := unix.Write(c.fd, b)
	switch {
	case err == unix.EAGAIN || err == unix.EINTR:
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("write: %w", err)
	}
	return n, nil
}

// Set is an epoll set, which reports the connections that are ready.
type Set struct {
	fd     int
	events [256]unix.EpollEvent
	ready  []int
}

// NewSet returns an empty set.
func NewSet() (*Set, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create an epoll set: %w", err)
	}
	return &Set{fd: fd}, nil
}

// Close releases the set. The connections stay open.
func (s *Set) Close() error { return unix.Close(s.fd) }

// Add watches a connection until it is closed. Wait reports it by the given number. Add may be
// called while another goroutine is in Wait.
func (s *Set) Add(c Conn, number int) error { return s.watch(unix.EPOLL_CTL_ADD, c, number) }

// Again makes Wait report a connection once more, if there is still something to read or room
// to write.
func (s *Set) Again(c Conn, number int) error { return s.watch(unix.EPOLL_CTL_MOD, c, number) }

func (s *Set) watch(how int, c Conn, number int) error {
	e := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLOUT | unix.EPOLLRDHUP | unix.EPOLLET&math.MaxUint32, Fd: int32(number)}
	if err := unix.EpollCtl(s.fd, how, c.fd, &e); err != nil {
		return fmt.Errorf("watch a socket: %w", err)
	}
	return nil
}

// Wait returns the numbers of the connections that have new data, or that became writable after
// a short Write. It is edge-triggered, and also reports each connection once after Add. It
// returns an empty slice after d. The slice is valid until the next call.
//
// The call bypasses Go's scheduler and keeps its processor, so d should be short. With a normal
// blocking call, the scheduler's monitor checks every 20 µs whether to take the processor away,
// which costs a quarter of a generator's time.
func (s *Set) Wait(d time.Duration) ([]int, error) {
	n, _, err := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(s.fd), uintptr(unsafe.Pointer(&s.events[0])),
		uintptr(len(s.events)), uintptr(d.Milliseconds()), 0, 0)
	if err == unix.EINTR {
		n, err = 0, 0
	}
	if err != 0 {
		return nil, fmt.Errorf("wait for sockets: %w", err)
	}
	s.ready = s.ready[:0]
	for _, e := range s.events[:n] {
		s.ready = append(s.ready, int(e.Fd))
	}
	return s.ready, nil
}

// tick is the longest interval between two of Drive's calls to over(). silence is how long
// Drive waits for any connection to become ready.
const (
	tick    = 5 * time.Millisecond
	silence = 60 * time.Second
)

// Drive calls turn() once for each connection, and again whenever the connection is ready,
// until over() returns true. Each call of turn() must either drain the socket or return more =
// true. Drive closes the connections. It fails if turn() fails, or if no connection is ready
// for a minute.
func Drive(conns []Conn, turn func(number int) (more bool, err error), over func() bool) error {
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	s, err := NewSet()
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }()
	for i, c := range conns {
		if err := s.Add(c, i); err != nil {
			return err
		}
	}
	for last := time.Now(); !over(); {
		ready, err := s.Wait(tick)
		if err != nil {
			return err
		}
		for _, i := range ready {
			more, err := turn(i)
			if err == nil && more {
				err = s.Again(conns[i], i)
			}
			if err != nil {
				return fmt.Errorf("connection %d: %w", i, err)
			}
		}
		switch {
		case len(ready) > 0:
			last = time.Now()
		case time.Since(last) > silence:
			return fmt.Errorf("no connection was ready for %v", silence)
		}
	}
	return nil
}
