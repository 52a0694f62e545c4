// Package ports tests clients that connect to the port of another protocol.
package ports

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/pki"
)

const (
	password = "hunter2"
	patience = 2 * time.Minute
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// client is a protocol's client.
type client struct {
	protocol string
	connect  func(ctx context.Context, dial dialFunc) error
}

var clients = []client{
	{"Kafka", func(ctx context.Context, dial dialFunc) error {
		c, err := kgo.NewClient(kgo.Dialer(dial), kgo.RequestRetries(0), kgo.ClientID(password))
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Ping(ctx)
	}},
	{"AMQP 0-9-1", func(ctx context.Context, dial dialFunc) error {
		c, err := amqp.DialConfig("amqp://guest:guest@localhost", amqp.Config{
			Dial: func(network, address string) (net.Conn, error) { return dial(ctx, network, address) },
		})
		if err != nil {
			return err
		}
		return c.Close()
	}},
	{"Redis", func(ctx context.Context, dial dialFunc) error {
		nc, err := dial(ctx, "", "")
		if err != nil {
			return err
		}
		c := redis.NewClient(&redis.Options{
			Dialer:      func(context.Context, string, string) (net.Conn, error) { return nc, nil },
			MaxRetries:  -1,
			ReadTimeout: patience,
		})
		defer c.Close()
		return c.Ping(ctx).Err()
	}},
	{"HTTP", func(ctx context.Context, dial dialFunc) error {
		r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/livez?"+password, nil)
		answer, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(r)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if body, _ := io.ReadAll(answer.Body); answer.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", answer.Status, body)
		}
		return nil
	}},
	{"WebSocket", func(ctx context.Context, dial dialFunc) error {
		c, _, err := websocket.Dial(ctx, "ws://localhost/ws?"+password, &websocket.DialOptions{
			HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}},
		})
		if err != nil {
			return err
		}
		return c.CloseNow()
	}},
	// These protocols have no client in this module.
	{"AMQP 1.0", greeting("AMQP\x03\x01\x00\x00")},
	{"RabbitMQ's stream protocol", greeting("\x00\x00\x00\x1e\x00\x11\x00\x01\x00\x00\x00\x01\x00\x00\x00\x01\x00\x07product\x00\x07" + password)},
	{"MQTT", greeting("\x10\x13\x00\x04MQTT\x04\x02\x00\x3c\x00\x07"+password, "\x20\x02\x00\x00")},
	{"STOMP", greeting("STOMP\naccept-version:1.1\ntoken:"+password+"\n\n\x00", "CONN")},
}

// greeting returns a client that sends its first bytes, and waits for the server to close unless
// the first four bytes of the answer are a welcome.
func greeting(text string, welcome ...string) func(context.Context, dialFunc) error {
	return func(ctx context.Context, dial dialFunc) error {
		nc, err := dial(ctx, "", "")
		if err != nil {
			return err
		}
		defer nc.Close()
		_, _ = io.WriteString(nc, text)
		start, _ := io.ReadAll(io.LimitReader(nc, 4))
		if slices.Contains(welcome, string(start)) {
			return nil
		}
		rest, _ := io.ReadAll(nc)
		return fmt.Errorf("closed after %q", slices.Concat(start, rest))
	}
}

// port is a listener, and the protocol that the log says it expects.
type port struct {
	listener, address, expected string
	secure                      *tls.Config // with which clients connect; nil for none
}

func (p port) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	if p.secure != nil {
		return (&tls.Dialer{Config: p.secure}).DialContext(ctx, "tcp", p.address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", p.address)
}

// logged checks that the server's log has one line about a protocol at a port.
func (p port) logged(t *testing.T, s *harness.Server, spoken string) {
	t.Helper()
	harness.Eventually(t, func() error {
		lines := slices.DeleteFunc(strings.Split(strings.ReplaceAll(s.Log(), `"`, ""), "\n"), func(line string) bool {
			return !strings.Contains(line, p.listener) || !strings.Contains(line, " spoke="+spoken+" expected="+p.expected+" advice=")
		})
		if len(lines) != 1 {
			return fmt.Errorf("%d lines say that %s expected %s and got %s", len(lines), p.address, p.expected, spoken)
		}
		return nil
	})
}

// understoodAt names the port of another protocol that answers a client itself.
var understoodAt = map[string]string{"AMQP 1.0": "AMQP 0-9-1", "HTTP": "WebSocket", "WebSocket": "HTTP"}

func TestClientsOfAnotherProtocol(t *testing.T) {
	ca, err := pki.New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	served := map[string]string{"kafka": "Kafka", "amqp": "AMQP 0-9-1", "redis": "Redis", "http": "HTTP", "mqtt": "MQTT", "stomp": "STOMP"}
	nodes := harness.Reserve(t)
	flags := []string{"--cluster-listen", nodes, harness.WithMQTT, harness.WithSTOMP, "--stomp-websocket-tls-listen", "127.0.0.1:0"}
	for name := range served {
		flags = append(flags, ca.Flags(name, false)...)
	}
	// The log names each client once, so the clients with TLS need a server of their own.
	plain, secured := harness.StartIn(t, t.TempDir(), flags...), harness.StartIn(t, t.TempDir(), flags[2:]...)
	if _, errs, code := plain.CLI("", "cluster", "invite"); code != 0 {
		t.Fatal(errs)
	}
	ports := map[port]*harness.Server{
		{"", nodes, "Polylog's node protocol", nil}:                                plain,
		{"protocol=mqtt", plain.Address("mqtt-ws"), "WebSocket", nil}:              plain,
		{"protocol=stomp", secured.Address("stomp-wss"), "WebSocket", ca.Client()}: secured,
	}
	for name, protocol := range served {
		listener := "protocol=" + name
		ports[port{listener, plain.Address(name), protocol, nil}] = plain
		ports[port{listener, plain.Address(name + "s"), "TLS", nil}] = plain
		ports[port{listener, secured.Address(name + "s"), protocol, ca.Client()}] = secured
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for p, s := range ports {
		for _, c := range slices.Concat(clients, clients) {
			if understoodAt[c.protocol] == p.expected {
				continue
			}
			err := c.connect(ctx, p.dial)
			if c.protocol == p.expected {
				if err != nil {
					t.Errorf("%s at its own port %v: %v", c.protocol, p, err)
				}
				continue
			}
			// The AMQP port answers everything with its header, as the specification requires.
			explained := c.protocol == "HTTP" && p.expected != "AMQP 0-9-1" && p.expected != "TLS"
			if err == nil || ctx.Err() != nil || explained && !strings.Contains(err.Error(), "this port speaks "+p.expected) {
				t.Fatalf("%s at %v: %v", c.protocol, p, err)
			}
			p.logged(t, s, c.protocol)
		}
		if p.secure == nil && p.expected != "TLS" {
			p.secure = ca.Client()
			if _, err := p.dial(ctx, "", ""); err == nil {
				t.Errorf("TLS is accepted at %v", p)
			}
			p.logged(t, s, "TLS")
		}
	}
	log := plain.Log() + secured.Log()
	if strings.Contains(log, password) || strings.Contains(log, "handshake error") || strings.Contains(log, "closing a connection") {
		t.Error("the log has a client's bytes, or a line for each connection")
	}
}
