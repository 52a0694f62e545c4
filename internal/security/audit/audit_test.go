package audit

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// stopwatch is a manual clock. Its timers fire at once and advance it by their duration.
type stopwatch struct {
	clock.Clock
	now time.Duration
}

func (s *stopwatch) Mono() time.Duration { return s.now }

func (s *stopwatch) AfterFunc(d time.Duration, f func()) clock.Timer {
	s.now += d
	return time.AfterFunc(0, f)
}

func open() (*Log, *strings.Builder, *stopwatch) {
	out, c := new(strings.Builder), new(stopwatch)
	return New(slog.New(slog.NewTextHandler(out, nil)), c), out, c
}

func TestDelays(t *testing.T) {
	l, _, c := open()
	fail := func(protocol string, who access.Principal) time.Duration {
		before := c.now
		l.FailLogin(Entry{Protocol: protocol, Who: who}, nil)
		return c.now - before
	}
	a := access.Principal{Host: "a"}
	for i, want := range []int64{100, 200, 400, 800, 1600, 3200, 3200} {
		if got := fail(strconv.Itoa(i), a); got.Milliseconds() != want {
			t.Errorf("failure %d, each by another protocol: %v, want %d ms", i, got, want)
		}
		if got := fail("", access.Principal{Host: "here", Loopback: true}); got != firstDelay {
			t.Errorf("failure %d on loopback: %v", i, got)
		}
	}
	if got := fail("", access.Principal{Host: "b"}); got != firstDelay {
		t.Errorf("another address: %v", got)
	}
	c.now += failureMemory
	if got := fail("", a); got != firstDelay {
		t.Errorf("after a pause: %v", got)
	}
	for i := range 2 * maxAddresses {
		l.LoginFailed(Entry{Who: access.Principal{Host: strconv.Itoa(i)}})
	}
	if len(l.failures) != maxAddresses {
		t.Errorf("%d addresses are remembered", len(l.failures))
	}
}

func TestRefusalsAreBoundedAndChangesAreNot(t *testing.T) {
	l, out, c := open()
	for i := range 2 * maxRefusals {
		l.Denied(Entry{Target: "again"})
		l.Denied(Entry{Target: strconv.Itoa(i)})
		l.Changed(Entry{})
	}
	c.now += window
	l.Denied(Entry{Target: "again"})
	l.Denied(Entry{Target: "again"})
	l.Flush()
	for text, want := range map[string]int{
		"event=denied": maxRefusals + 1, "target=again": 2, "event=change": 2 * maxRefusals, "refusals=3000\n": 1, "refusals=1\n": 1,
	} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("%d lines have %q, want %d", got, text, want)
		}
	}
}

func TestClientsCannotForgeOrInflateLines(t *testing.T) {
	l, out, _ := open()
	l.LoginFailed(Entry{Who: access.Principal{Name: "x\nmsg=audit" + strings.Repeat("é", 1<<20)}})
	if strings.Count(out.String(), "\n") != 1 || out.Len() > 2*maxField {
		t.Errorf("%d bytes: %.200q", out.Len(), out)
	}
}
