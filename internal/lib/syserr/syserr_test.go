package syserr

import (
	"fmt"
	"net"
	"syscall"
	"testing"
)

// The errors come from the system itself, so that the test means something on Windows.
func TestErrorsOfSockets(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	address := listener.Addr().String()
	if _, err := net.Listen("tcp", address); !Is(err, syscall.EADDRINUSE) || Is(err, syscall.ECONNRESET) {
		t.Errorf("listening on a busy address: %v", err)
	}

	client, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	accepted.(*net.TCPConn).SetLinger(0)
	accepted.Close()
	for err == nil {
		_, err = client.Write([]byte("x"))
	}
	if !Is(err, syscall.EPIPE, syscall.ECONNRESET) {
		t.Errorf("writing to a connection that was reset: %v", err)
	}
}

func TestWrappedErrors(t *testing.T) {
	if err := fmt.Errorf("writing: %w", syscall.ENOSPC); !Is(err, syscall.EDQUOT, syscall.ENOSPC) || Is(err, syscall.EIO) {
		t.Errorf("%v is not recognized as itself alone", err)
	}
	if Is(nil, syscall.EIO) {
		t.Error("nil is taken for an error")
	}
}
