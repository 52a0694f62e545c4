package server

import (
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// A protocol that has settings but no row in the table, or the reverse, would never listen.
func TestEveryProtocolWithSettingsListens(t *testing.T) {
	s := start(t, vfs.NewMem(), settings())
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	var configured, bound []string
	flags.VisitAll(func(f *pflag.Flag) {
		if name, ok := strings.CutSuffix(f.Name, "-tls-listen"); ok {
			configured = append(configured, name)
		}
	})
	for _, l := range s.Listening() {
		if l.WebSocket {
			l.Protocol += "-websocket"
		}
		bound = append(bound, l.Protocol)
	}
	slices.Sort(configured)
	slices.Sort(bound)
	if len(bound) == 0 || !slices.Equal(bound, configured) {
		t.Errorf("%v have settings, and %v listen", configured, bound)
	}
}

func TestConnectionsOfEveryProtocolAreListedAndClosed(t *testing.T) {
	s := start(t, vfs.NewMem(), settings())
	// Each function opens a connection and returns a function that blocks until it is closed.
	raw := func(request string) func(string) func() {
		return func(protocol string) func() {
			conn, err := net.Dial("tcp", s.Address(protocol, false))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			_, err = io.WriteString(conn, request)
			if err == nil {
				_, err = conn.Read(make([]byte, 1))
			}
			if err != nil {
				t.Fatal(err)
			}
			return func() { _, _ = io.Copy(io.Discard, conn) }
		}
	}
	connect := map[string]func(string) func(){
		"kafka": raw("\x00\x00\x00\x0d\x00\x12\x00\x00\x00\x00\x00\x01\x00\x03app"), // ApiVersions v0
		"redis": raw("CLIENT SETNAME app\r\n"),
		"mqtt":  raw("\x10\x0f\x00\x04MQTT\x04\x02\x00\x00\x00\x03app"),
		"stomp": raw("CONNECT\n\n\x00"),
		"aws":   raw("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
		"amqp": func(string) func() {
			conn, err := s.AMQP().Connect(t.Context(), &client.Login{Vhost: "/", User: "guest", Password: "guest"})
			if err != nil {
				t.Fatal(err)
			}
			return conn.Abort
		},
	}
	if len(s.Protocols()) != len(connect) {
		t.Fatalf("the protocols are %v", s.Protocols())
	}
	for _, p := range s.Protocols() {
		awaitEnd := connect[p.Name](p.Name)
		open := p.Connections(t.Context())
		if len(open) != 1 || p.CountConnections() != 1 || (open[0].Client == "") != (p.Name == "aws") ||
			(open[0].Deliveries != nil) != slices.Contains([]string{"amqp", "mqtt", "stomp"}, p.Name) {
			t.Fatalf("%s counts %d connections and lists %+v", p.Name, p.CountConnections(), open)
		}
		if p.CloseConnection("unknown", "test") || !p.CloseConnection(open[0].Name, "test") {
			t.Fatalf("%s closes an unknown connection, or not an open one", p.Name)
		}
		awaitEnd()
	}
}
