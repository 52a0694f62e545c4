package server

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/egress"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// unbound is a listener that only has an address.
type unbound struct {
	net.Listener
	port int
}

func (u unbound) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero, Port: u.port} }

// The previous release refuses a node with more than member.MaxAddresses addresses, and so does this one.
func TestANodeWithEveryListenerRegistersWithinTheLimit(t *testing.T) {
	s := new(Server)
	s.listeners = []listener{{Listener: unbound{port: 1}, protocol: kafkaProtocol(), internal: true}}
	for i, p := range protocols() {
		s.listeners = append(s.listeners,
			listener{Listener: unbound{port: 100 + i}, protocol: p},
			listener{Listener: unbound{port: 200 + i}, protocol: p, secured: new(tls.Config)})
		info := s.describe("node:7633")
		if want := min(len(s.listeners), member.MaxAddresses); len(info.Addresses) != want {
			t.Errorf("%d listeners register %d addresses, want %d", len(s.listeners), len(info.Addresses), want)
		}
	}
	info := s.describe("node:7633")
	for key, want := range map[string]string{"kafka-internal": "node:1", "kafka": "node:100", "kafka+tls": "node:200"} {
		if got := info.Address(key); got != want {
			t.Errorf("the address of %s is %q, want %q", key, got, want)
		}
	}
	for _, callable := range []string{"amqp", "aws", "registry", "sql", "connect", "http"} {
		if info.Address(callable) == "" || info.Address(callable+"+tls") == "" {
			t.Errorf("the connectors of other nodes may call %s: %v", callable, info.Addresses)
		}
	}
}

func TestTheInternalListenerAloneServesAndSheds(t *testing.T) {
	c := settings()
	c.Kafka.Listen, c.Kafka.Internal.Listen = "", "127.0.0.1:0"
	s := start(t, vfs.NewMem(), c)
	address, listed := s.InternalAddress(protocolKafka), ops.Addresses(s.Listening())
	if listed["kafkaInternal"] != address || listed["kafka"] != "" || s.Address(protocolKafka, false) != "" {
		t.Errorf("the internal listener has %s, and the node lists %v", address, listed)
	}
	if !slices.Contains(s.clusterListeners(), egress.Listener{Address: address, Bound: true}) {
		t.Error("connectors may call the internal listener")
	}
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "\x00\x00\x00\x0d\x00\x12\x00\x00\x00\x00\x00\x01\x00\x03app"); err != nil { // ApiVersions v0
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if p := s.Protocols()[0]; p.Name != protocolKafka || p.CountConnections() != 1 {
		t.Errorf("%s counts %d connections", p.Name, p.CountConnections())
	}
	s.Shedder().Shed("test")
	_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the client of the internal listener was not shed")
	}
}
