package redis

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// pipeClient connects a client to a server that has no listener.
func pipeClient(t *testing.T, s *Server) *client {
	t.Helper()
	ours, theirs := net.Pipe()
	s.gate.Admit(theirs)
	t.Cleanup(func() { _ = ours.Close() })
	return &client{tb: t, nc: ours, in: bufio.NewReader(ours)}
}

func frugalServer(t *testing.T, limit int64) *Server {
	t.Helper()
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	log := slog.New(slog.DiscardHandler)
	s := New(Options{Broker: b, Access: b, Logger: log, Budget: budget.New(limit, log)})
	t.Cleanup(func() { s.Shutdown(t.Context()) })
	return s
}

func TestAnUnfinishedCommandTimesOutAndAnIdleClientDoesNot(t *testing.T) {
	s := frugalServer(t, budget.DefaultLimit)
	s.readTimeout = 50 * time.Millisecond
	idle, stalled := pipeClient(t, s), pipeClient(t, s)
	idle.do("PING")
	if _, err := stalled.nc.Write([]byte("*2\r\n$4\r\nECHO\r\n$5\r\nab")); err != nil {
		t.Fatal(err)
	}
	_ = stalled.nc.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(stalled.nc); err != nil {
		t.Errorf("the stalled client is still connected: %v", err)
	}
	if got := idle.do("PING"); got != "+PONG" {
		t.Errorf("the idle client got %q", got)
	}
}

// TestRangesWithinASmallBudget: entries and answers are larger than what can be reserved at
// once, and each entry still comes exactly once.
func TestRangesWithinASmallBudget(t *testing.T) {
	c := pipeClient(t, frugalServer(t, 2<<20))
	sizes := []int{10, 700_000, 10, 10, 40_000, 600_000, 10}
	for _, n := range sizes {
		c.do("XADD", "s", "*", "v", strings.Repeat("#", n))
	}
	for _, command := range [][]string{{"XRANGE", "s", "-", "+"}, {"XREVRANGE", "s", "+", "-"}, {"XREAD", "STREAMS", "s", "0"}} {
		if got := strings.Count(c.do(command...), "#"); got != 1_340_040 {
			t.Errorf("%s returned %d bytes of values", command[0], got)
		}
	}
	c.do("XADD", "s", "*", "v", strings.Repeat("#", 900_000))
	if got := c.do("XRANGE", "s", "-", "+"); !strings.Contains(got, "COUNT") {
		t.Errorf("an answer beyond the budget: %.80s", got)
	}
}

func TestTheReplyOfExecIsBounded(t *testing.T) {
	const limit, size = 2 << 20, 50_000
	c := pipeClient(t, frugalServer(t, limit))
	c.do("SET", "k", strings.Repeat("#", size))
	c.do("MULTI")
	for range 200 {
		c.do("GET", "k")
	}
	c.do("XADD", "s", "1-1", "a", "b")
	got := c.do("EXEC")
	if n := strings.Count(got, "#"); n < limit-size || n > limit+size || !strings.Contains(got, "too large") || !strings.Contains(got, "1-1") {
		t.Errorf("the reply has %d bytes of values, and ends with %q", n, got[max(len(got)-200, 0):])
	}
}
