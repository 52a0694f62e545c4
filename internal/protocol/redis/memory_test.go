package redis

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"strconv"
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
}

// A reply that is larger than the budget equals the reply of a server with enough memory.
func TestRepliesBeyondTheBudget(t *testing.T) {
	small, large := pipeClient(t, frugalServer(t, 1<<20)), pipeClient(t, frugalServer(t, budget.DefaultLimit))
	for _, c := range []*client{small, large} {
		for i := 1; i <= 30; i++ {
			c.do("XADD", "s", strconv.Itoa(i), "v", strconv.Itoa(i)+strings.Repeat("#", 100_000))
		}
		c.do("XDEL", "s", "20")
		c.do("XADD", "t", "1", "a", "b")
	}
	for _, command := range []string{
		"XRANGE s - +", "XRANGE s 2 + COUNT 25", "XREVRANGE s + -", "XREVRANGE s 29 - COUNT 25",
		"XREAD STREAMS s none t 0 0 0", "XREAD COUNT 22 STREAMS t s 0 3", "XREAD MAXSIZE 2050000 STREAMS s t 0 0",
	} {
		args := strings.Fields(command)
		if got, want := small.do(args...), large.do(args...); got != want || len(want) < 2_000_000 {
			t.Errorf("%s: %d bytes, want %d: %.80s", command, len(got), len(want), got)
		}
	}
}

func TestAReplyWithinTheBudgetSurvivesATrim(t *testing.T) {
	s := frugalServer(t, 256<<20)
	reader, other := pipeClient(t, s), pipeClient(t, s)
	_ = reader.nc.SetDeadline(time.Now().Add(time.Minute))
	for _, command := range []string{"XRANGE s - +", "XREVRANGE s + -", "XREAD STREAMS s 0"} {
		for range 12 {
			other.do("XADD", "s", "*", "v", strings.Repeat("#", 500_000)+"!")
		}
		if _, err := io.WriteString(reader.nc, command+"\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := reader.in.Peek(1); err != nil {
			t.Fatal(err)
		}
		other.do("XTRIM", "s", "MAXLEN", "0")
		for i := range 12 {
			if _, err := reader.in.ReadString('!'); err != nil {
				t.Fatalf("%s, entry %d: %v", command, i, err)
			}
		}
		if _, err := reader.in.ReadString('\n'); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAReplyWhoseEntriesVanishEndsTheConnection(t *testing.T) {
	s := frugalServer(t, 2<<20)
	reader, other := pipeClient(t, s), pipeClient(t, s)
	for range 30 {
		other.do("XADD", "s", "*", "v", strings.Repeat("#", 100_000))
	}
	_ = reader.nc.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.WriteString(reader.nc, "XRANGE s - +\r\n"); err != nil {
		t.Fatal(err)
	}
	if line, err := reader.in.ReadString('\n'); line != "*30\r\n" {
		t.Fatalf("the reply starts with %q: %v", line, err)
	}
	other.do("XTRIM", "s", "MAXLEN", "0")
	if rest, err := io.ReadAll(reader.in); err != nil || len(rest) > 2_000_000 {
		t.Errorf("%d more bytes, then %v", len(rest), err)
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
