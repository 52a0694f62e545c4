package redis

import (
	"bytes"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// fakePeer is a connection that is either open or closed throughout.
type fakePeer struct {
	peer
	closed bool
}

func (p fakePeer) hungUp() bool      { return p.closed }
func (p fakePeer) awaitHungUp() bool { return p.closed }
func (fakePeer) exposeHangUp()       {}

// scriptedClock is a clock whose monotonic time comes from a function.
type scriptedClock struct {
	clock.Clock
	mono func() time.Duration
}

func (c scriptedClock) Mono() time.Duration { return c.mono() }

// In a cluster, EXEC stops if it is held up halfway and its client has disconnected. A finisher then does the remaining
// writes.
func TestAnAbandonedExecIsLeftToAFinisher(t *testing.T) {
	for _, c := range []struct {
		name                           string
		cluster, heldUp, closed, stops bool
	}{
		{"abandoned", true, true, true, true},
		{"the client waits", true, true, false, false},
		{"not held up", true, false, true, false},
		{"single node", false, true, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			b, end := openBroker(t, vfs.NewMem())
			t.Cleanup(end)
			address, _ := serveOver(t, b, b)
			other := dial(t, address)
			other.do("XADD", "stream", "1-1", "n", "1")
			other.do("XGROUP", "CREATE", "stream", "group", "0")

			var s *session
			var now atomic.Int64
			server := New(Options{
				Broker: b,
				Access: b,
				Logger: slog.New(slog.DiscardHandler),
				Clock: scriptedClock{clock.System(), func() time.Duration {
					// Once the time has passed, the finisher's goroutine calls this too, and must not read s.
					if now.Load() == 0 && s != nil && c.heldUp && s.multi.running && s.answering.name == "xack" {
						now.Store(int64(shard.AbandonDelay))
					}
					return time.Duration(now.Load())
				}},
			})
			server.inCluster = func() bool { return c.cluster }
			s = newSession(server, fakePeer{closed: c.closed}, access.Principal{})
			memory := server.opts.Budget.Open("client", nil, func() {})
			defer memory.Close()
			s.memory = memory.Answers.NewReservation()
			for _, line := range []string{"MULTI", "SET before 1", "XADD stream 2-1 n 2", "XACK stream group 1-1", "SET after 1", "EXEC"} {
				s.exec(bytes.Fields([]byte(line)))
			}
			s.close()

			// The first read waits for the transaction's lock.
			got := other.do("EXISTS", "after") + " " + other.do("XLEN", "stream") + " " + other.do("EXISTS", "before")
			if got != ":1 :2 :1" || s.over != c.stops {
				t.Errorf("EXISTS after, XLEN stream, EXISTS before: got %s; the connection ends: %t", got, s.over)
			}
		})
	}
}
