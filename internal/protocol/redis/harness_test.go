package redis

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// openBroker runs a broker on a store in fs, until the returned function is called.
func openBroker(tb testing.TB, fs vfs.FS, adjust ...func(*broker.Options)) (b *broker.Broker, end func()) {
	tb.Helper()
	st, err := store.Open(store.Options{FS: fs, Dir: "data", WALFileSize: 4 << 20})
	if err != nil {
		tb.Fatal(err)
	}
	o := broker.Options{Store: st, Shards: 3, AutoCreate: true, Policy: access.Policy{Insecure: true}}
	for _, f := range adjust {
		f(&o)
	}
	host := replica.New(replica.Options{Node: 1, Store: st, Clock: o.Clock, Fatal: func(err error) { tb.Error(err) }})
	o.Host = host
	ready := brokertest.ForceTrash(tb, &o)
	if b, err = broker.Open(o); err != nil {
		tb.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{}, 2)
	go func() { host.Run(ctx); stopped <- struct{}{} }()
	go func() { _ = st.Run(ctx); stopped <- struct{}{} }()
	select {
	case <-b.Ready():
	case <-time.After(20 * time.Second):
		tb.Fatal("the broker does not get ready")
	}
	ready(b)
	return b, func() {
		drain, done := context.WithTimeout(context.Background(), 5*time.Second)
		defer done()
		if err := b.Close(drain); err != nil {
			tb.Error(err)
		}
		cancel()
		<-stopped
		<-stopped
		host.Close()
		if err := st.Close(); err != nil {
			tb.Error(err)
		}
	}
}

// serve runs a server over a broker of its own until the test ends.
func serve(tb testing.TB) (address string, s *Server) {
	tb.Helper()
	if brokertest.AtGateway() {
		return serveAtGateway(tb)
	}
	return serveAlone(tb)
}

// serveAlone is serve for a test that needs a node outside any cluster.
func serveAlone(tb testing.TB) (address string, s *Server) {
	tb.Helper()
	b, end := openBroker(tb, vfs.NewMem())
	tb.Cleanup(end)
	return serveOver(tb, b, b)
}

func serveAtGateway(tb testing.TB) (address string, s *Server) {
	tb.Helper()
	b := brokertest.RunningCluster(tb, func(o *broker.Options) { o.AutoCreate = true }).Gateway
	return serveOver(tb, b, b)
}

func serveOver(tb testing.TB, b *broker.Broker, by Authorizer, adjust ...func(*Server)) (address string, s *Server) {
	tb.Helper()
	s = New(Options{Broker: b, Access: by, Logger: slog.New(slog.DiscardHandler), Software: "Polylog"})
	for _, f := range adjust {
		f(s)
	}
	l, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	tb.Cleanup(func() {
		_ = l.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		s.Shutdown(ctx)
		if err := <-served; err != nil {
			tb.Error(err)
		}
	})
	return l.Addr().String(), s
}

// client speaks to a server, Redis or Polylog.
type client struct {
	tb testing.TB
	nc net.Conn
	in *bufio.Reader
}

func dial(tb testing.TB, address string) *client {
	tb.Helper()
	nc, err := new(net.Dialer).DialContext(tb.Context(), "tcp", address)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = nc.Close() })
	return &client{tb: tb, nc: nc, in: bufio.NewReader(nc)}
}

// encode returns a command as clients send it.
func encode(args ...string) []byte {
	var w resp.Writer
	w.Array(len(args))
	for _, a := range args {
		w.String(a)
	}
	return w.B
}

func (c *client) send(args ...string) {
	c.tb.Helper()
	if _, err := c.nc.Write(encode(args...)); err != nil {
		c.tb.Fatal(err)
	}
}

// answer reads one answer, as lines.
func (c *client) answer() []string {
	c.tb.Helper()
	_ = c.nc.SetReadDeadline(time.Now().Add(20 * time.Second))
	lines, err := readAnswer(c.in, nil)
	if err != nil {
		c.tb.Fatalf("after %q: %v", lines, err)
	}
	return lines
}

// do sends a command and returns its answer, its lines joined by spaces.
func (c *client) do(args ...string) string {
	c.tb.Helper()
	c.send(args...)
	return strings.Join(c.answer(), " ")
}

// readAnswer appends the lines of the next answer.
func readAnswer(in *bufio.Reader, lines []string) ([]string, error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return lines, err
	}
	if !strings.HasSuffix(line, "\r\n") || len(line) < 3 {
		return lines, fmt.Errorf("line %q", line)
	}
	line = line[:len(line)-2]
	lines = append(lines, line)
	n, _ := strconv.Atoi(line[1:])
	switch line[0] {
	case '$', '=':
		if n < 0 {
			return lines, nil
		}
		b := make([]byte, n+2)
		if _, err := io.ReadFull(in, b); err != nil {
			return lines, err
		}
		return append(lines, string(b[:n])), nil
	case '%':
		n *= 2
	case '*', '~', '>':
	default:
		return lines, nil
	}
	for range n {
		if lines, err = readAnswer(in, lines); err != nil {
			return lines, err
		}
	}
	return lines, nil
}

// expect fails unless the command's reply is want.
func (c *client) expect(want string, args ...string) {
	c.tb.Helper()
	if got := c.do(args...); got != want {
		c.tb.Errorf("%s\n got %q\nwant %q", strings.Join(args, " "), got, want)
	}
}

// hidden names the reply fields that hold times or describe Redis' memory.
var hidden = []string{"idle", "inactive", "seen-time", "active-time", "radix-tree-keys", "radix-tree-nodes"}

// plain masks times and server-generated ids, so that replies are comparable between runs.
func plain(command, lines []string) []string {
	out := slices.Clone(lines)
	for i, l := range out {
		if len(l) > 14 && l[13] == '-' && strings.Trim(l[:13], "0123456789") == "" && l[0] == '1' {
			out[i] = "<id>"
			out[i-1] = "$"
		}
		if i > 0 && slices.Contains(hidden, out[i-1]) && strings.HasPrefix(l, ":") && l != ":-1" || len(l) == 14 && l[0] == ':' {
			out[i] = ":<time>"
		}
		if slices.Contains(command, "CLAIM") && strings.HasPrefix(l, ":") && i+1 < len(out) && strings.HasPrefix(out[i+1], ":") {
			out[i] = ":<time>"
		}
		if len(command) > 0 && strings.EqualFold(command[0], "xpending") && l == "*4" &&
			i+5 < len(out) && out[i+1][0] == '$' && len(command) > 3 && out[i+5] != ":-1" {
			out[i+5] = ":<time>"
		}
	}
	return out
}
