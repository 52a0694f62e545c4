package server

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// A connection beyond the limit is closed, and a new one is accepted once another has ended.
func TestCrowdOfHTTP(t *testing.T) {
	ended := make(chan struct{}, 1)
	c := newConnLimiter(1, slog.New(slog.DiscardHandler))
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.Config.ConnState = func(nc net.Conn, is http.ConnState) {
		c.note(nc, is)
		if is == http.StateClosed {
			ended <- struct{}{}
		}
	}
	s.Start()
	defer s.Close()
	get := func(client *http.Client) error {
		r, err := client.Get(s.URL)
		if err == nil {
			_, err = io.Copy(io.Discard, r.Body)
			_ = r.Body.Close()
		}
		return err
	}
	first, second := &http.Client{Transport: &http.Transport{}}, &http.Client{Transport: &http.Transport{}}
	if err := get(first); err != nil { // it stays open
		t.Fatal(err)
	}
	if get(second) == nil {
		t.Error("two connections where there may be one")
	}
	<-ended
	if err := get(first); err != nil {
		t.Errorf("the first connection: %v", err)
	}
	first.CloseIdleConnections()
	<-ended
	if err := get(second); err != nil {
		t.Errorf("after the first has ended: %v", err)
	}
}

// visitor is a connection that only has an address.
type visitor struct {
	net.Conn
	ip string
}

func (v *visitor) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(v.ip), Port: 1} }

func TestOneAddressGetsHalfOfTheConnections(t *testing.T) {
	c := newConnLimiter(4, slog.New(slog.DiscardHandler))
	first, third := &visitor{ip: "192.0.2.1"}, &visitor{ip: "192.0.2.1"}
	if !c.enter(first) || !c.enter(&visitor{ip: "192.0.2.1"}) || c.enter(third) || !c.enter(&visitor{ip: "192.0.2.2"}) {
		t.Fatalf("admitted: %v", c.from)
	}
	c.leave(third)
	if c.enter(third) {
		t.Error("a refused connection has freed a place")
	}
	c.leave(first)
	if !c.enter(third) {
		t.Error("a closed connection has freed no place")
	}
}

func TestStalledBodiesAreCutOff(t *testing.T) {
	s := httptest.NewServer(paced(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/read" {
			_, _ = io.Copy(io.Discard, r.Body)
		}
	}), 10*time.Millisecond))
	defer s.Close()
	for _, path := range []string{"/read", "/ignore"} {
		nc, err := net.Dial("tcp", s.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_ = nc.SetDeadline(time.Now().Add(time.Minute))
		fmt.Fprintf(nc, "POST %s HTTP/1.1\r\nHost: h\r\nContent-Length: 100\r\n\r\nhalf", path)
		if _, err := io.ReadAll(nc); err != nil {
			t.Errorf("%s: %v", path, err)
		}
		_ = nc.Close()
	}
}
