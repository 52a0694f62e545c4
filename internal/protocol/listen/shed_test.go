package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"syscall"
	"testing"
)

// shedGate runs an echo server whose connections ignore Shed, and returns its Gate and address.
func shedGate(t *testing.T, port *Port, wrap func(net.Listener) net.Listener) (*Gate[*echo], string) {
	g := New(NewRoom(10), slog.New(slog.DiscardHandler), func(nc net.Conn) *echo {
		return &echo{nc: nc, stuck: make(chan struct{}), deaf: true}
	})
	l := bind(t)
	go g.Serve(port.Listener(wrap(l)))
	t.Cleanup(func() {
		_ = l.Close()
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		g.Shutdown(ended)
	})
	return g, l.Addr().String()
}

func wantReset(t *testing.T, nc net.Conn) {
	t.Helper()
	if _, err := io.Copy(io.Discard, nc); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection ends with %v, and not with a reset", err)
	}
}

func TestShedEndsAConnectionThatHangs(t *testing.T) {
	t.Parallel()
	s := NewShedder()
	g, address := shedGate(t, s.Port("echo"), func(l net.Listener) net.Listener { return l })
	inProcess, served := net.Pipe()
	defer inProcess.Close()
	g.Admit(served)
	old := dial(t, address)
	if !answers(t, old) {
		t.Fatal("not served")
	}
	s.Shed("test")
	s.Resume()
	next := dial(t, address)
	wantReset(t, old)
	if !answers(t, next) || !answers(t, inProcess) {
		t.Error("a client that came later, or one inside the process, was shed")
	}
}

func TestRefusalPrecedesTheHandshakes(t *testing.T) {
	s := NewShedder()
	s.Shed("test")
	_, address := shedGate(t, s.Port("echo"), func(l net.Listener) net.Listener {
		return new(WebSocket).Listener(Secure(l, &tls.Config{}))
	})
	nc, err := net.Dial("tcp", address)
	if errors.Is(err, syscall.ECONNRESET) { // the reset has overtaken the end of the dial
		return
	} else if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	wantReset(t, nc)
}

func TestShedEndsARequestThatHangs(t *testing.T) {
	t.Parallel()
	s, began := NewShedder(), make(chan struct{})
	server := &http.Server{
		ConnContext: WithConn,
		ConnState:   func(net.Conn, http.ConnState) {},
		Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			close(began)
			<-t.Context().Done()
		}),
	}
	s.Port("http").ShedHTTP(server)
	l := bind(t)
	go server.Serve(l)
	defer server.Close()
	nc := dial(t, l.Addr().String())
	io.WriteString(nc, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
	<-began
	s.Shed("test")
	wantReset(t, nc)
}
