package mismatch

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

// clientHello returns the first bytes of a TLS client.
func clientHello(t *testing.T, host string, alpn ...string) string {
	client, server := net.Pipe()
	defer server.Close()
	go func() { _ = tls.Client(client, &tls.Config{ServerName: host, NextProtos: alpn}).Handshake() }()
	head := make([]byte, 4096)
	n, err := server.Read(head)
	if err != nil {
		t.Fatal(err)
	}
	return string(head[:n])
}

func TestIdentify(t *testing.T) {
	for head, want := range map[string]Protocol{
		"\x00\x00\x00\x0d\x00\x12\x00\x03\x00\x00\x00\x01\x00\x03app":                              Kafka,
		"\x00\x00\x00\x11\x00\x11\x00\x01\x00\x00\x00\x01\x00\x00\x00\x05PLAIN":                    Kafka, // SaslHandshake without a client id
		"\x00\x00\x00\x18\x00\x11\x00\x01\x00\x00\x00\x01\x00\x00\x00\x01\x00\x07product\x00\x01x": stream,
		"AMQP\x00\x00\x09\x01":                    AMQP,
		"AMQP\x00\x01\x00\x00":                    amqp10,
		"AMQP\x03\x01\x00\x00\x00\x00\x00\x20":    amqp10,
		"AMQP\x01\x01\x08\x00":                    otherAMQP,
		"*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n":        Redis,
		"PING\r\n":                                Redis,
		"POST /a?b=c HTTP/1.1\r\nHost: h\r\n\r\n": HTTP,
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n":        HTTP,
		"\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c":    MQTT,
		"\x10\x80\x01\x00\x06MQIsdp\x03":          MQTT,
		"STOMP\naccept-version:1.2\n\n\x00":       STOMP,
		clientHello(t, "h", "h2"):                 TLS,
		clientHello(t, "polylog-peer"):            TLS,
		clientHello(t, "h", "polylog-peer"):       Peer,
		clientHello(t, "h", "polylog-join"):       Peer,
		"GET /key\r\n":                            unknown, // an inline command of Redis
		"SET /key HTTP/1.1 EX 5\r\n":              unknown,
		"\x00" + strings.Repeat("A", 100):         unknown,
		strings.Repeat("\x00", 100):               unknown,
	} {
		if got := identify([]byte(head)); got != want {
			t.Errorf("%.50q is %s, want %s", head, got, want)
		}
		// A greeting that arrives in pieces must not be taken for another listener's protocol.
		for n := 1; n < len(head) && want != stream && want != Peer; n++ {
			if got := identify([]byte(head[:n])); got != want && got != unknown {
				t.Errorf("the first %d bytes of %.50q are %s", n, head, got)
			}
		}
	}
}

func TestRefusalsAndTheirLog(t *testing.T) {
	for _, c := range []struct {
		served               Protocol
		head, answer, logged string
	}{
		{Kafka, "AMQP\x03\x01\x00\x00secret", amqpHeader, "connect to the AMQP port"},
		{Kafka, "*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n", "-ERR this port speaks Kafka, not Redis; connect to the Redis port", "redis.listen"},
		{Kafka, "\x00\x00\x00\x14\x00\x11\x00\x01\x00\x00\x00\x07\x00\x00\x00\x01\x00\x06secret", "\x00\x00\x00\x0e\x80\x11\x00\x01\x00\x00\x00\x07\x00\x0d", "stream queue"},
		{Redis, "GET /?secret HTTP/1.1\r\n\r\n", "HTTP/1.1 400 ", "http.listen"},
		{HTTP, "\x10\x14\x00\x04MQTT\x04\x02\x00\x3c\x00\x06secret", "\x20\x02\x00\x01", "mqtt.listen"},
		{Peer, "CONNECT\npasscode:secret\n\n\x00", "ERROR\n", "stomp.listen"},
		{TLS, "GET /?secret HTTP/1.1\r\n\r\n", "HTTP/1.1 400 ", "turn TLS on"},
		{TLS, "secret\r\n", "", "turn TLS on"},
	} {
		var log bytes.Buffer
		screen := NewScreen(c.served, slog.New(slog.NewTextHandler(&log, nil)))
		for range 3 {
			client, server := net.Pipe()
			go func() { _, _ = client.Write([]byte(c.head)) }()
			go func() {
				if n, err := screen.Conn(withoutDeadlines{server}).Read(make([]byte, 100)); n != 0 || !errors.Is(err, io.EOF) {
					t.Errorf("%q passes: %d, %v", c.head, n, err)
				}
				_ = server.Close()
			}()
			if answer, _ := io.ReadAll(client); !strings.HasPrefix(string(answer), c.answer) || bytes.Contains(answer, []byte("secret")) {
				t.Errorf("%q is answered with %q", c.head, answer)
			}
		}
		if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, c.logged) || strings.Contains(got, "secret") {
			t.Errorf("%q is logged as %s", c.head, got)
		}
	}
}

// net/http first reads only as much as the start of HTTP/2's preface.
func TestSmallReads(t *testing.T) {
	for sent, want := range map[string]string{
		"GET / HTTP/1.1\r\n\r\n" + strings.Repeat("body", patternBytes): "GET / HTTP/1.1\r\n\r\n" + strings.Repeat("body", patternBytes),
		"*1\r\n$4\r\nPING\r\n": "",
	} {
		client, server := net.Pipe()
		go func() {
			_, _ = client.Write([]byte(sent))
			_ = client.Close()
		}()
		screened := NewScreen(HTTP, slog.New(slog.DiscardHandler)).Conn(server)
		if got, err := io.ReadAll(iotest.OneByteReader(screened)); string(got) != want || err != nil {
			t.Errorf("%.40q is read as %.40q, %v", sent, got, err)
		}
	}
}

// withoutDeadlines keeps a test independent of the machine's speed.
type withoutDeadlines struct{ net.Conn }

func (withoutDeadlines) SetDeadline(time.Time) error { return nil }

func TestAScannerCannotFloodTheLog(t *testing.T) {
	var log bytes.Buffer
	screen := NewScreen(Kafka, slog.New(slog.NewTextHandler(&log, nil)))
	for i := range 1000 {
		screen.Report(fmt.Sprintf("[2001:db8::%x]:1", i), HTTP)
	}
	got := log.String()
	if strings.Count(got, "\n") != maxLogged+1 || strings.Count(got, "more clients") != 1 || len(screen.logged) != maxLogged+1 {
		t.Errorf("%d hosts are remembered, and the log has\n%s", len(screen.logged), got)
	}
	if n := screen.count(sighting{"2001:db8::1", HTTP}, time.Now().Add(logPeriod)); n != 1 {
		t.Errorf("in the next period, a client has the number %d", n)
	}
}

// Clients that stall in the handshake neither keep others out nor outlive the listener.
func TestStalledHandshakes(t *testing.T) {
	raw, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := NewScreen(HTTP, slog.New(slog.DiscardHandler)).HTTPS(tls.NewListener(raw, &tls.Config{}))
	var clients []net.Conn
	for range maxHandshakes + 1 {
		nc, err := net.Dial("tcp", raw.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		clients = append(clients, nc)
	}
	nc, err := l.Accept()
	if err != nil || nc.RemoteAddr().String() != clients[maxHandshakes].LocalAddr().String() {
		t.Fatalf("the last client is not served first: %v", err)
	}
	_ = nc.Close()
	_ = l.Close()
	for _, nc := range clients {
		_, _ = io.Copy(io.Discard, nc) // returns once the server has closed it
	}
}
