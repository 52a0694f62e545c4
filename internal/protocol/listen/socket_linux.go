//go:build !portable

package listen

import (
	"errors"
	"io"
	"net"
	"syscall"
	"unsafe"
)

// plainSocket is a Socket without TLS.
type plainSocket struct {
	raw     syscall.RawConn
	in, out transfer
}

// transfer is one direction of a socket.
type transfer struct {
	trap uintptr          // the system call
	call func(fd uintptr) // the method value t.do, stored to avoid allocating

	b   []byte
	n   int
	err error
}

// newPlainSocket returns nil if the connection gives no raw access.
func newPlainSocket(t *net.TCPConn) *plainSocket {
	raw, err := t.SyscallConn()
	if err != nil {
		return nil
	}
	s := &plainSocket{raw: raw}
	s.in.trap, s.out.trap = syscall.SYS_READ, syscall.SYS_WRITE
	s.in.call, s.out.call = s.in.do, s.out.do
	return s
}

func (s *plainSocket) read(b []byte) (int, error) {
	n, waits, err := s.in.run(s.raw, b)
	if n == 0 && err == nil && !waits {
		return 0, io.EOF
	}
	return n, err
}

func (s *plainSocket) write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	n, _, err := s.out.run(s.raw, b)
	return n, err
}

// run makes the system call. The boolean result is true if the call would have blocked
// (EAGAIN).
func (t *transfer) run(raw syscall.RawConn, b []byte) (n int, waits bool, err error) {
	t.b, t.n, t.err = b, 0, nil
	err = raw.Control(t.call)
	t.b = nil
	if err != nil {
		return 0, false, err
	}
	if errors.Is(t.err, syscall.EAGAIN) {
		return 0, true, nil
	}
	return t.n, false, t.err
}

// do makes the system call. It cannot block, so it bypasses the scheduler.
func (t *transfer) do(fd uintptr) {
	for {
		n, _, e := syscall.RawSyscall(t.trap, fd, uintptr(unsafe.Pointer(&t.b[0])), uintptr(len(t.b)))
		switch e {
		case 0:
			t.n = int(n)
		case syscall.EINTR:
			continue
		default:
			t.err = e
		}
		return
	}
}
