package server

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/cluster"
	"github.com/polylog-mq/polylog/internal/state/access"
)

const year = 365 * 24 * time.Hour

// wrongClock is a machine whose date a test can set, and its log.
type wrongClock struct {
	clock.Clock
	shift atomic.Int64
	mu    sync.Mutex
	log   bytes.Buffer
}

func (c *wrongClock) Now() time.Time {
	return c.Clock.Now().Round(0).Add(time.Duration(c.shift.Load()))
}

func (c *wrongClock) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(p)
}

// start starts a server with an empty log.
func (c *wrongClock) start(t *testing.T, fs vfs.FS, level uint32) *Server {
	t.Helper()
	c.log.Reset()
	s, err := Start(t.Context(), Options{
		Config:       settings(),
		FS:           fs,
		Clock:        c,
		Logger:       slog.New(slog.NewTextHandler(c, nil)),
		Embedded:     true,
		InitialLevel: level,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

// await waits until the clock's status has the given text, and the log has warned of a step.
func (c *wrongClock) await(t *testing.T, s *Server, text string) {
	t.Helper()
	op, err := ops.NewOperator(s, access.Principal{Loopback: true}, "")
	if err != nil {
		t.Fatal(err)
	}
	for tick, late := time.Tick(10*time.Millisecond), time.After(time.Minute); ; {
		status, err := cluster.For(op).Clock()
		c.mu.Lock()
		log := c.log.String()
		c.mu.Unlock()
		if strings.Contains(status.Status+": "+status.Message, text) && strings.Contains(log, "time has stepped forward") {
			return
		}
		select {
		case <-tick:
		case <-late:
			t.Fatalf("want %q; the status is %+v (%v), and the log:\n%s", text, status, err, log)
		}
	}
}

func TestARestartDoesNotHideAHold(t *testing.T) {
	t.Parallel()
	c, fs := &wrongClock{Clock: clock.System()}, vfs.NewMem()
	s := c.start(t, fs, 0)
	c.shift.Store(int64(year))
	c.await(t, s, "by 365 days")
	s.Stop()
	c.await(t, c.start(t, fs, 0), "warning: time has stepped forward by 365 days")
}

func TestACorrectedStepIsNoLongerReported(t *testing.T) {
	t.Parallel()
	c, fs := &wrongClock{Clock: clock.System()}, vfs.NewMem()
	c.start(t, fs, 0).Stop()
	c.shift.Store(int64(2 * time.Hour))
	s := c.start(t, fs, 0)
	c.shift.Add(int64(year))
	c.await(t, s, "by 365 days")
	c.shift.Add(int64(-year))
	c.await(t, s, "by 2h")
}
