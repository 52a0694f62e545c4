//go:build !portable

package listen

import (
	"net"
	"testing"
	"time"
)

func TestADisconnectBehindUnreadBytesIsExposed(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	go func() {
		_, _ = client.Write(make([]byte, 500_000)) // more than the default receive buffer
		_ = client.Close()
	}()
	for end := time.Now().Add(time.Minute); !AwaitHungUp(server); {
		if time.Now().After(end) {
			t.Fatal("the disconnect stays hidden")
		}
	}
}
