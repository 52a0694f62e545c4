package stallfree

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// machine is a virtual clock that can stall.
type machine struct {
	*clock.Virtual
	resumes time.Duration
}

func (m *machine) Mono() time.Duration { return max(m.Virtual.Mono(), m.resumes) }

// stall lets time pass. The timers that are due meanwhile run at its end.
func (m *machine) stall(d time.Duration) {
	m.resumes = m.Mono() + d
	m.Advance(d)
}

func newMachine() (*machine, *steppedClock) {
	m := &machine{Virtual: clock.NewVirtual(time.Unix(1_000, 0))}
	return m, newSteppedClock(m)
}

func TestAStallCountsAsOneStep(t *testing.T) {
	m, c := newMachine()
	runs := 0
	c.AfterFunc(2*time.Second, func() { runs++ })
	stopped := c.AfterFunc(2*time.Second, func() { t.Error("a stopped timer has run") })
	m.Advance(time.Second)
	m.stall(3 * time.Second)
	if c.Mono() != time.Second+maxStep || !c.Now().Equal(m.Now()) || runs != 0 {
		t.Fatalf("after the stall: monotonic time %v, wall time %v, %d runs", c.Mono(), c.Now(), runs)
	}
	if !stopped.Stop() || stopped.Stop() {
		t.Error("Stop must report whether the timer was pending")
	}
	m.Advance(time.Second)
	if runs != 1 {
		t.Errorf("%d runs at %v", runs, c.Mono())
	}
	if stopped.Reset(time.Second) || !stopped.Reset(time.Second) {
		t.Error("Reset must report whether the timer was pending")
	}
}

func TestATimeoutOutlastsAStall(t *testing.T) {
	m, c := newMachine()
	s := newScheduler(c)
	began := s.Now()
	ctx, cancel := s.WithTimeout(t.Context(), time.Second)
	defer cancel()
	derived, cancelDerived := context.WithCancel(ctx)
	defer cancelDerived()
	m.stall(3 * time.Second)
	if elapsed := s.Now().Sub(began); elapsed != maxStep || ctx.Err() != nil {
		t.Fatalf("after the stall: %v have passed, error %v", elapsed, ctx.Err())
	}
	m.Advance(time.Second)
	<-derived.Done()
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) || !errors.Is(derived.Err(), context.DeadlineExceeded) {
		t.Errorf("the timeout ends with %v, and a derived context with %v", ctx.Err(), derived.Err())
	}
}
