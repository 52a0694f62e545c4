package shard

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

func TestBudgetRefusesAboveItsLimit(t *testing.T) {
	b := newBudget(2000, clock.NewVirtual(time.Unix(0, 0)), func() float64 { return 0 })
	if !b.acquire(5000) {
		t.Fatal("a single append larger than the limit must pass, or it never could")
	}
	if b.acquire(1) {
		t.Fatal("took more than the limit")
	}
	b.release(5000)
	if !b.acquire(2000) || b.acquire(1) {
		t.Fatal("the limit is not where it should be")
	}
}

func TestBudgetPausesAndResumes(t *testing.T) {
	b := newBudget(2000, clock.NewVirtual(time.Unix(0, 0)), func() float64 { return 0 })
	resumed := 0
	resume := func() { resumed++ }
	b.acquire(500)
	if !b.accepting(resume) {
		t.Fatal("paused at the threshold, not above it")
	}
	b.acquire(100)
	for range 2 {
		if b.accepting(resume) {
			t.Fatal("did not pause")
		}
	}
	b.release(300)
	if resumed != 0 {
		t.Fatal("resumed before half of the threshold was free")
	}
	b.release(50)
	if resumed != 2 {
		t.Fatalf("resumed %d of 2", resumed)
	}
	b.release(250)
	if resumed != 2 {
		t.Fatal("resumed twice")
	}
}

func TestBudgetFollowsTheDebtOfTheStore(t *testing.T) {
	c := clock.NewVirtual(time.Unix(0, 0))
	debt := 1.5
	b := newBudget(2000, c, func() float64 { return debt })
	resumed := 0
	if b.accepting(func() { resumed++ }) {
		t.Fatal("did not pause although the store must catch up")
	}
	c.Advance(time.Second)
	if resumed != 0 {
		t.Fatal("resumed while the debt stood")
	}
	debt = 0.75 // halfway from debtThreshold to the limit: the threshold halves
	c.Advance(time.Second)
	if resumed != 1 {
		t.Fatal("nobody noticed that the debt has fallen")
	}
	b.acquire(250)
	if !b.accepting(nil) {
		t.Fatal("paused below half of the threshold")
	}
	b.acquire(1)
	if b.accepting(func() {}) {
		t.Fatal("did not pause above half of the threshold")
	}
}

func TestBudgetDrains(t *testing.T) {
	b := newBudget(2000, clock.NewVirtual(time.Unix(0, 0)), func() float64 { return 0 })
	b.acquire(10)
	done := b.drained()
	select {
	case <-done:
		t.Fatal("drained while something was under way")
	default:
	}
	b.release(10)
	<-done
	<-b.drained()
}

func TestAnEmptyBudgetDoesNotEndThePauseForDebt(t *testing.T) {
	b := newBudget(2000, clock.NewVirtual(time.Unix(0, 0)), func() float64 { return 1 })
	b.acquire(10)
	if b.accepting(func() { t.Error("resumed while the debt stood") }) {
		t.Fatal("did not pause")
	}
	b.release(10)
}

func TestBudgetExemptsSmallConnections(t *testing.T) {
	for _, c := range []struct {
		used, inFlight int
		debt           float64
		exempt         bool
	}{
		{600, 100, 0, true}, {600, exemptBytes + 1, 0, false}, {750, 100, 0, false}, {300, 100, 0.75, false}, {0, 100, 1, false},
	} {
		b := newBudget(2000, clock.NewVirtual(time.Unix(0, 0)), func() float64 { return c.debt })
		b.acquire(c.used)
		if b.exempts(c.inFlight) != c.exempt {
			t.Errorf("%+v is not so", c)
		}
	}
}
