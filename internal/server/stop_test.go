package server

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// A background goroutine may be anywhere when it is halted, also just before it asks a loop.
func TestLoopsAnswerWhileTheServerStops(t *testing.T) {
	s := start(t, vfs.NewMem(), settings())
	g := s.host.Group(record.MetadataShard)
	s.running.Go(func() {
		<-s.halted.Done()
		for err := error(nil); !errors.Is(err, replica.ErrStopped); {
			err = broker.Await(g.ReadIndex)
		}
		for range 100 {
			posted := make(chan struct{})
			g.Post(func() { close(posted) })
			<-posted
		}
	})
	s.Stop()
	if s.StopError() != nil {
		t.Fatal(s.StopError())
	}
}

func TestAnOverdueStopLogsTheGoroutines(t *testing.T) {
	var log bytes.Buffer
	s := prepare(Options{Config: settings(), FS: vfs.NewMem(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	overdue, released := make(chan time.Time), make(chan struct{})
	defer close(released)
	s.running.Go(func() {
		overdue <- time.Time{}
		<-released
	})
	s.closeBefore(overdue)
	if !errors.Is(s.StopError(), errStopOverdue) || !strings.Contains(log.String(), t.Name()+".func1") {
		t.Errorf("the stop ends with %v, and logs:\n%s", s.StopError(), &log)
	}
}

// A program that starts a server for each of its tests would otherwise keep them all in memory.
func TestAnEmbeddedServerLeavesNoLongTimer(t *testing.T) {
	virtual := clock.NewVirtual(time.Now())
	s := prepare(Options{Config: settings(), FS: vfs.NewMem(), Clock: virtual, Embedded: true})
	var fired []string
	after := func(d time.Duration, name string) clock.Timer {
		return s.opts.Clock.AfterFunc(d, func() { fired = append(fired, name) })
	}
	after(time.Hour, "long")
	after(time.Second, "lengthened").Reset(time.Hour)
	after(time.Second, "short")
	after(time.Hour, "shortened").Reset(2 * time.Second)
	s.Stop()
	virtual.Advance(2 * time.Hour)
	if strings.Join(fired, " ") != "short shortened" {
		t.Errorf("the timers %v have fired", fired)
	}
}
