package lab

import (
	"net"
	"os"
	"testing"
	"time"
)

// TestACutSparesAnotherNodesConnectionFromTheSamePort lets this process stand for node 1, whose
// connections to node 2 are cut.
func TestACutSparesAnotherNodesConnectionFromTheSamePort(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })

	cut := &partition{
		severs: func(from, to uint64) bool { return from == 1 && to == 2 },
		pids:   map[uint64]int{1: os.Getpid()},
	}
	own := portsOf(conn.LocalAddr(), conn.RemoteAddr())
	foreign := portPair{local: own.local, remote: own.remote + 1}
	for dialled, want := range map[portPair]bool{own: true, foreign: false} {
		c := &proxiedConn{node: 2, dialled: dialled, accepted: time.Now()}
		if got := c.affectedBy(cut); got != want {
			t.Errorf("node 1 has %+v, and %+v is cut: %t", own, dialled, got)
		}
	}
}
