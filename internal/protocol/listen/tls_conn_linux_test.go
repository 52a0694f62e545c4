//go:build !portable

package listen

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/store/mapped"
)

// cutting is a client's socket that sends only the first bytes of a write while keep is set.
type cutting struct {
	net.Conn
	keep int
	rest []byte
}

func (c *cutting) Write(b []byte) (int, error) {
	n := len(b) - c.keep
	c.rest = bytes.Clone(b[n:])
	_, err := c.Conn.Write(b[:n])
	return len(b), err
}

// securePair returns both ends of a TLS connection, the server's as a protocol gets it.
func securePair(t *testing.T) (server net.Conn, client *tls.Conn, raw *cutting) {
	t.Helper()
	a := certificates(t, vfs.NewMem())
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	raw = &cutting{Conn: dial(t, l.Addr().String())}
	client = tls.Client(raw, a.client())
	shaken := make(chan error, 1)
	go func() { shaken <- client.HandshakeContext(t.Context()) }()
	server, err = Secure(l, a.config(t, false)).Accept()
	if err == nil {
		err = errors.Join(handshake(server), <-shaken)
	}
	if err != nil {
		t.Fatal(err)
	}
	server = established(server)
	t.Cleanup(func() { _ = server.Close() })
	return server, client, raw
}

// polling returns a Runner whose poller handles everything but an 'x', and reports what it handles.
func polling(t *testing.T, nc net.Conn) (*Runner, <-chan string) {
	t.Helper()
	p, r, handled := NewPoller(1), NewRunner(&stepper{}, 100), make(chan string, 10)
	t.Cleanup(p.Close)
	r.Watch(p, NewSocket(nc), func(b []byte, _ bool) (int, bool) {
		b, _, _ = bytes.Cut(b, []byte("x"))
		handled <- string(b)
		return len(b), true
	})
	return &r, handled
}

func send(t *testing.T, w io.Writer, text string) {
	t.Helper()
	if _, err := io.WriteString(w, text); err != nil {
		t.Error(err)
	}
}

func TestThePollerReadsTLS(t *testing.T) {
	server, client, raw := securePair(t)
	r, handled := polling(t, server)
	send(t, client, "one")
	go func() {
		if got := <-handled; got != "one" {
			t.Errorf("the poller has read %q", got)
		}
		raw.keep = 5
		send(t, client, "twox")
		send(t, raw.Conn, string(raw.rest))
	}()
	if left := lentOnce(t, r, nil); string(left) != "x" || <-handled != "two" {
		t.Errorf("the poller leaves %q", left)
	}
}

// The socket has no event for input that TLS has read already.
func TestBufferedInputIsNotLent(t *testing.T) {
	server, client, _ := securePair(t)
	r, _ := polling(t, server)
	send(t, client, "first, second")
	if _, err := io.ReadFull(server, make([]byte, len("first, "))); err != nil {
		t.Fatal(err)
	}
	if left := lentOnce(t, r, nil); string(left) != "second" {
		t.Errorf("the poller leaves %q", left)
	}
}

func TestADisconnectWithinARecordEndsPolling(t *testing.T) {
	server, client, raw := securePair(t)
	r, _ := polling(t, server)
	raw.keep = 5
	send(t, client, "never whole")
	_ = raw.Close()
	if left := lentOnce(t, r, nil); len(left) > 0 {
		t.Fatalf("the poller leaves %q", left)
	}
	if _, err := server.Read(make([]byte, 1)); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the next read: %v", err)
	}
}

// What a full socket did not take is sent once, and in order, by the blocking write that follows.
func TestWritingTLSToAFullSocket(t *testing.T) {
	server, client, _ := securePair(t)
	socket := NewSocket(server)
	var want, rest []byte
	for i := 0; len(rest) == 0; i++ {
		b := bytes.Repeat([]byte{byte(i)}, 30_000+i)
		n, err := socket.Write(b)
		if err != nil {
			t.Fatal(err)
		}
		want, rest = append(want, b...), b[n:]
	}
	last := bytes.Repeat([]byte("more"), tlsWriteStep)
	go func() {
		n, err := WriteBuffers(server, &net.Buffers{rest[:10], rest[10:], last})
		if err != nil || n != int64(len(rest)+len(last)) {
			t.Errorf("%d bytes are written: %v", n, err)
		}
		_ = server.Close()
	}()
	if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, append(want, last...)) {
		t.Errorf("the client has %d bytes of %d, or others: %v", len(got), len(want)+len(last), err)
	}
}

// A client that does not read must not stall the poller, which would have to send it an alert.
func TestABlockedWriteDoesNotBlockReading(t *testing.T) {
	server, client, raw := securePair(t)
	r, _ := polling(t, server)
	failed := make(chan error)
	go func() {
		_, err := server.Write(make([]byte, 32<<20))
		failed <- err
	}()
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	send(t, raw.Conn, "\x17\x03\x03\x00\x20"+string(make([]byte, 32)))
	lentOnce(t, r, nil)
	_ = server.SetWriteDeadline(time.Unix(1, 0))
	if <-failed == nil {
		t.Error("the write has succeeded")
	}
}

func TestWritingAnUnreadablePageFails(t *testing.T) {
	h, err := os.Create(filepath.Join(t.TempDir(), "empty"))
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	f, err := mapped.Open(h.Fd(), mapped.BlockSize)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	secure, _, _ := securePair(t)
	plain, _ := tcpBelow(secure)
	for _, nc := range []net.Conn{secure, plain} {
		if _, err := WriteBuffers(nc, &net.Buffers{f.Bytes()}); err == nil {
			t.Errorf("%T has sent pages that do not exist", nc)
		}
	}
}
