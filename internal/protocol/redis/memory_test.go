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

// replyAcross returns the reply to a command, and runs the function change after the reply's first
// bytes have arrived.
func replyAcross(t *testing.T, reader *client, command string, change func()) string {
	t.Helper()
	_ = reader.nc.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.WriteString(reader.nc, command+"\r\nECHO done~\r\n"); err != nil {
		t.Fatal(err)
	}
	if _, err := reader.in.Peek(1); err != nil {
		t.Fatal(err)
	}
	change()
	reply, err := reader.in.ReadString('~')
	if err == nil {
		_, err = reader.in.ReadString('\n')
	}
	if err != nil {
		t.Fatalf("%s, after %d bytes: %v", command, len(reply), err)
	}
	return reply
}

// frugalReaderAndWriter returns two clients of one broker. The reader has a budget of 2 MiB to
// itself: if the writer had to wait for that memory, a reader that pauses would be disconnected.
func frugalReaderAndWriter(t *testing.T) (reader, writer *client) {
	t.Helper()
	s := frugalServer(t, 2<<20)
	opts := s.opts
	opts.Budget = budget.New(budget.DefaultLimit, opts.Logger)
	second := New(opts)
	t.Cleanup(func() { second.Shutdown(t.Context()) })
	return pipeClient(t, s), pipeClient(t, second)
}

// fillStream creates the stream s with 30 entries of 100 KB.
func fillStream(c *client) {
	c.do("DEL", "s")
	for i := 1; i <= 30; i++ {
		c.do("XADD", "s", strconv.Itoa(i), "v", strings.Repeat("#", 100_000))
	}
}

func TestAReplyInPiecesShowsOneMoment(t *testing.T) {
	reader, other := frugalReaderAndWriter(t)
	for _, command := range []string{"XRANGE s - +", "XREVRANGE s 29 2", "XREAD STREAMS s 0"} {
		fillStream(other)
		other.do("XDEL", "s", "20")
		want := replyAcross(t, reader, command, func() {})
		got := replyAcross(t, reader, command, func() {
			other.do("XDEL", "s", "15")
			other.do("XADD", "s", "MAXLEN", "1", "31", "a", "b")
		})
		if left := other.do("XLEN", "s"); got != want || len(want) < 2_500_000 || left != ":1" {
			t.Errorf("%s: %d bytes, want %d; XLEN is %s", command, len(got), len(want), left)
		}
	}
}

func TestAReplyInPiecesEndsWithNullsIfTheStreamIsDeleted(t *testing.T) {
	reader, other := frugalReaderAndWriter(t)
	fillStream(other)
	got := replyAcross(t, reader, "XRANGE s - +", func() { other.do("DEL", "s") })
	// The shard may delete the entries only after DEL has been answered.
	entries, nulls := strings.Count(got, "#")/100_000, strings.Count(got, "*-1\r\n")
	if !strings.HasPrefix(got, "*30\r\n") || entries+nulls != 30 {
		t.Errorf("%d entries and %d nulls in %.20q", entries, nulls, got)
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
