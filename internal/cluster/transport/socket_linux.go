//go:build !race && !portable

package transport

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// rawSocket is a TCP connection whose system calls bypass the scheduler, as they can because they never
// block. An ordinary call wakes the runtime's monitor thread in a process that was idle, and a node is
// idle between most messages. One goroutine may read while another writes.
type rawSocket struct {
	net.Conn
	raw     syscall.RawConn
	in, out transfer
}

// transfer is one direction of a rawSocket.
type transfer struct {
	trap uintptr               // the system call
	call func(fd uintptr) bool // the method value t.try, stored to avoid allocating

	b     []byte
	n     int
	errno syscall.Errno
}

// bypassScheduler returns a connection that behaves like conn, and uses less CPU time.
func bypassScheduler(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	s := &rawSocket{Conn: conn, raw: raw}
	s.in.trap, s.out.trap = syscall.SYS_READ, syscall.SYS_WRITE
	s.in.call, s.out.call = s.in.try, s.out.try
	return s
}

// Read implements net.Conn.
func (s *rawSocket) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	s.in.b = b
	n, err := s.in.result("read", s.raw.Read(s.in.call))
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (s *rawSocket) Write(b []byte) (written int, err error) {
	for written < len(b) {
		s.out.b = b[written:]
		n, err := s.out.result("write", s.raw.Write(s.out.call))
		if err != nil {
			return written, err
		}
		written += n
	}
	return written, nil
}

// try makes the system call. It returns false if it must be repeated once the socket is ready.
func (t *transfer) try(fd uintptr) bool {
	for {
		// The kernel uses t.b only during the call.
		n, _, errno := syscall.RawSyscall(t.trap, fd, uintptr(unsafe.Pointer(&t.b[0])), uintptr(len(t.b)))
		t.n, t.errno = int(n), errno
		if errno != syscall.EINTR {
			return errno != syscall.EAGAIN
		}
	}
}

// result ends a transfer, given the error of waiting for the socket.
func (t *transfer) result(name string, err error) (int, error) {
	t.b = nil
	switch {
	case err != nil:
		return 0, err
	case t.errno != 0:
		return 0, os.NewSyscallError(name, t.errno)
	}
	return t.n, nil
}
