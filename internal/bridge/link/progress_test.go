package link

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
)

// Each publish is counted once, in whatever order the confirms arrive.
func TestTally(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var y tally
		open, counted, sent := map[uint64]bool{}, uint64(0), uint64(0)
		for range 300 {
			if r.IntN(2) == 0 || len(open) == 0 {
				sent++
				open[sent] = true
				continue
			}
			number := 1 + r.Uint64N(sent)
			if !open[number] {
				continue
			}
			multiple, want := r.IntN(4) == 0, uint64(0)
			for o := range open {
				if o == number || multiple && o < number {
					delete(open, o)
					want++
				}
			}
			if got := y.answer(number, multiple); got != want {
				t.Fatalf("seed %d: the answer to %d (all before it: %t) is about %d, want %d", seed, number, multiple, got, want)
			}
			counted += want
		}
		counted += y.answer(sent, true)
		if counted != sent || len(y.above) != 0 {
			t.Fatalf("seed %d: %d of %d counted, %d kept", seed, counted, sent, len(y.above))
		}
	}
}

func TestProgress(t *testing.T) {
	var total atomic.Uint64
	p := newProgress(2, &total)
	for i, may := range []bool{true, true, false} {
		if p.take() != may {
			t.Errorf("there may be two, not %d", i+1)
		}
	}
	if p.settle(1, 1) || !p.pause() || p.pause() {
		t.Error("one was refused, and is to be moved yet")
	}
	if !p.wait() || !p.take() || !p.settle(1, 0) {
		t.Error("the other one ends it")
	}
	if done, moved := p.complete(); !done || moved != 2 || p.take() || p.wait() {
		t.Errorf("complete %t with %d", done, moved)
	}

	p = newProgress(Unlimited, &total)
	if !p.take() || p.stop() || p.take() || !p.settle(1, 0) || p.stop() {
		t.Error("who stops it waits for what is under way, and one is told of the end")
	}
	if done, moved := p.complete(); done || moved != 1 || total.Load() != 3 {
		t.Errorf("what was stopped is complete: %t, %d, %d in all", done, moved, total.Load())
	}

	p = newProgress(Unlimited, &total)
	p.fail()
	if p.take() || p.wait() {
		t.Error("after a failure there may be none")
	}
}
