package kafka

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
)

// Clients repeat a request after a reset. An orderly end tells them that the request itself was wrong.
func TestUnavailableNodeResetsTheConnection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s := idleServer(t)
	for reason, want := range map[error]error{
		fmt.Errorf("%w; try again", broker.ErrUnavailable): syscall.ECONNRESET,
		broker.ErrAbandoned: syscall.ECONNRESET,
		errRefused:          io.EOF,
	} {
		client := dial(t, l.Addr().String())
		nc, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		s.newConn(nc).endWriting(reason)
		if _, err := client.Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Errorf("after %q the client reads %v, want %v", reason, err, want)
		}
	}
}
