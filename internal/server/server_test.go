package server

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// settings are those of a server on free ports.
func settings() config.Config {
	c := config.Default()
	c.Data.Dir, c.Data.Shards = "data", 2
	c.ListenOn("127.0.0.1:0")
	return c
}

func start(t *testing.T, fs vfs.FS, c config.Config) *Server {
	t.Helper()
	s, err := Start(t.Context(), Options{Config: c, Version: "test", FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

func TestLife(t *testing.T) {
	fs := vfs.NewMem()
	for range 3 { // first an empty folder, then an existing one
		s := start(t, fs, settings())
		if s.State() != ops.Serving {
			t.Errorf("the server is %v", s.State())
		}
		nc, err := net.Dial("tcp", s.Address("kafka", false))
		if err != nil {
			t.Fatal(err)
		}
		amqp, err := net.Dial("tcp", s.Address("amqp", false))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.Get("http://" + s.Address("http", false) + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if err != nil || string(body) != "ok\n" {
			t.Errorf("HTTP says %q, %v", body, err)
		}
		resp.Body.Close()

		began := time.Now()
		s.Stop()
		if took := time.Since(began); took >= stopTime {
			t.Errorf("an idle client has held the stop up until its deadline, for %s", took)
		}
		if s.State() != ops.Stopping {
			t.Errorf("a stopped server is %v", s.State())
		}
		if n, err := nc.Read(make([]byte, 1)); err == nil {
			t.Errorf("a stopped server sends %d bytes", n)
		}
		nc.Close()
		amqp.Close()
		if _, err := net.Dial("tcp", s.Address("kafka", false)); err == nil {
			t.Error("a stopped server accepts connections")
		}
		s.Stop() // a second Stop does nothing
	}
}

func TestProtocolsCanBeSwitchedOff(t *testing.T) {
	c := settings()
	c.ListenOn("")
	s := start(t, vfs.NewMem(), c)
	if s.Address("kafka", false) != "" || s.Address("amqp", false) != "" || s.Address("http", false) != "" {
		t.Errorf("bound: %q, %q, %q", s.Address("kafka", false), s.Address("amqp", false), s.Address("http", false))
	}
}

func TestRefusalsToStart(t *testing.T) {
	fs := vfs.NewMem()
	first := start(t, fs, settings())
	busy, locked := settings(), settings()
	busy.Kafka.Listen = first.Address("kafka", false)
	for _, c := range []struct {
		name string
		with config.Config
		want string
	}{
		{"a busy port", busy, "kafka.listen"},
		{"a folder in use", locked, "data.dir: data is in use by another server"},
	} {
		_, err := Start(t.Context(), Options{Config: c.with, FS: fs})
		if _, ok := errors.AsType[*Refusal](err); !ok || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	if first.State() != ops.Serving {
		t.Errorf("the first server is %v", first.State())
	}
}

// TestRefusedStartLeavesNothing: the port that was bound before the folder was
// refused is free again.
func TestRefusedStartLeavesNothing(t *testing.T) {
	fs := vfs.NewMem()
	start(t, fs, settings())
	s := prepare(Options{Config: settings(), FS: fs})
	err := s.startOrClose(t.Context())
	bound := s.Address("kafka", false)
	if err == nil || bound == "" {
		t.Fatalf("it starts (%v), or was never bound (%q)", err, bound)
	}
	if s.State() != ops.Failed {
		t.Errorf("the server is %v, so the console goes on sampling it", s.State())
	}
	l, err := net.Listen("tcp", bound)
	if err != nil {
		t.Fatalf("the port is still bound: %v", err)
	}
	l.Close()
}

func TestCancelledStart(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := Start(ctx, Options{Config: settings(), FS: vfs.NewMem()})
	if err == nil {
		t.Error("it starts")
	}
}

// A listener on localhost binds both 127.0.0.1 and ::1, because clients resolve the name
// differently.
func TestLocalhostIsEveryLoopbackAddress(t *testing.T) {
	if l, err := net.Listen("tcp6", "[::1]:0"); err != nil {
		t.Skip("this machine has no ::1:", err)
	} else {
		l.Close()
	}
	c := settings()
	c.AMQP.Listen = "localhost:0"
	s := start(t, vfs.NewMem(), c)
	host, port, err := net.SplitHostPort(s.Address("amqp", false))
	if err != nil || host != "127.0.0.1" {
		t.Errorf("listening on %s, %v", s.Address("amqp", false), err)
	}
	for _, host := range []string{"127.0.0.1", "::1"} {
		nc, err := net.Dial("tcp", net.JoinHostPort(host, port))
		if err != nil {
			t.Error(err)
			continue
		}
		nc.Close()
	}

	// Another program has the port on one of the two loopback addresses.
	taken, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ = net.SplitHostPort(taken.Addr().String())
	c.AMQP.Listen = "localhost:" + port
	var refusal *Refusal
	if _, err := Start(t.Context(), Options{Config: c, Version: "test", FS: vfs.NewMem()}); !errors.As(err, &refusal) ||
		refusal.Setting != "amqp.listen" {
		t.Errorf("an address that is half another program's: %v", err)
	}
}
