package pgcdc

import (
	"bufio"
	"context"
	"net"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

const (
	// After a read of less than worthwhileBytes, the next read waits until readPause has passed.
	worthwhileBytes = 32 << 10
	readPause       = 2 * time.Millisecond
)

// pacedConn lets a replication stream gather in the socket between reads. The server sends each message by
// itself, so a reader that keeps up would pay a wake-up and a system call for each change, and a commit for
// every few. It lies below TLS, whose reads return one record each.
type pacedConn struct {
	net.Conn
	buffered *bufio.Reader
}

func (c *pacedConn) Read(p []byte) (int, error) { return c.buffered.Read(p) }

// paced returns a copy of a host whose connections are paced.
func paced(host *plugin.Host) *plugin.Host {
	own := *host
	own.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := host.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &pacedConn{conn, bufio.NewReaderSize(&pacer{conn: conn}, 2*worthwhileBytes)}, nil
	}
	return &own
}

type pacer struct {
	conn      net.Conn
	notBefore time.Time
}

func (r *pacer) Read(p []byte) (int, error) {
	time.Sleep(time.Until(r.notBefore))
	n, err := r.conn.Read(p)
	if n < worthwhileBytes {
		r.notBefore = time.Now().Add(readPause)
	}
	return n, err
}
