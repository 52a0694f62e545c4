package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// Virtual is a clock for tests and the simulator. Time passes only in Advance, which
// runs due functions on its own goroutine, ordered by time and then by when they were
// set.
type Virtual struct {
	mu     sync.Mutex
	start  time.Time    // the wall time at which mono was 0, jumps included
	mono   atomic.Int64 // a time.Duration; written under mu
	timers timerHeap
	seq    uint64
}

// NewVirtual returns a clock set to the given wall time.
func NewVirtual(start time.Time) *Virtual { return &Virtual{start: start} }

// Now implements Clock.
func (v *Virtual) Now() time.Time {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.start.Add(v.Mono())
}

// Mono implements Clock.
func (v *Virtual) Mono() time.Duration { return time.Duration(v.mono.Load()) }

// AfterFunc implements Clock.
func (v *Virtual) AfterFunc(d time.Duration, f func()) Timer {
	t := &virtualTimer{clock: v, f: f, at: -1}
	t.Reset(d)
	return t
}

// Next returns the time until the next function is due, or 0 if one is overdue. It returns
// false if no function is scheduled.
func (v *Virtual) Next() (time.Duration, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.timers) == 0 {
		return 0, false
	}
	return max(0, v.timers[0].when-v.Mono()), true
}

// Advance moves wall and monotonic time forward by d and runs each due function at its
// scheduled time, including functions scheduled meanwhile.
func (v *Virtual) Advance(d time.Duration) {
	v.mu.Lock()
	end := v.Mono() + d
	for len(v.timers) > 0 && v.timers[0].when <= end {
		first := v.timers[0]
		v.timers.remove(0)
		v.passTo(first.when)
		v.mu.Unlock()
		first.timer.f()
		v.mu.Lock()
	}
	v.passTo(end)
	v.mu.Unlock()
}

func (v *Virtual) passTo(t time.Duration) {
	if t > v.Mono() {
		v.mono.Store(int64(t))
	}
}

// Jump moves the wall clock forward or back, as an operator or a time server would. It fires no
// timers.
func (v *Virtual) Jump(d time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.start = v.start.Add(d)
}

type virtualTimer struct {
	clock *Virtual
	f     func()
	at    int // heap index, -1 if not scheduled
}

// Stop implements Timer.
func (t *virtualTimer) Stop() bool {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	return t.stop()
}

func (t *virtualTimer) stop() bool {
	if t.at < 0 {
		return false
	}
	t.clock.timers.remove(t.at)
	return true
}

// Reset implements Timer.
func (t *virtualTimer) Reset(d time.Duration) bool {
	v := t.clock
	v.mu.Lock()
	defer v.mu.Unlock()
	waited := t.stop()
	v.seq++
	v.timers.push(deadline{v.Mono() + max(0, d), v.seq, t})
	return waited
}

// deadline is an entry of the heap. It holds its keys so that comparing follows no pointer.
type deadline struct {
	when  time.Duration // due time, on the scale of Virtual.mono
	seq   uint64
	timer *virtualTimer
}

func (d *deadline) before(o *deadline) bool {
	return d.when < o.when || d.when == o.when && d.seq < o.seq
}

// timerHeap is a binary min-heap. Every event of the simulator passes through it, so it
// avoids the dynamic calls of container/heap.
type timerHeap []deadline

func (h *timerHeap) push(d deadline) {
	*h = append(*h, deadline{})
	h.place(len(*h)-1, d)
}

func (h *timerHeap) remove(i int) {
	all, n := *h, len(*h)-1
	all[i].timer.at = -1
	last := all[n]
	all[n] = deadline{}
	*h = all[:n]
	if i < n {
		h.place(i, last)
	}
}

// place puts d into the vacant position i, then moves it up or down to where it belongs.
func (h *timerHeap) place(i int, d deadline) {
	all := *h
	for i > 0 && d.before(&all[(i-1)/2]) {
		all[i] = all[(i-1)/2]
		all[i].timer.at = i
		i = (i - 1) / 2
	}
	for child := 2*i + 1; child < len(all); child = 2*i + 1 {
		if child+1 < len(all) && all[child+1].before(&all[child]) {
			child++
		}
		if !all[child].before(&d) {
			break
		}
		all[i] = all[child]
		all[i].timer.at = i
		i = child
	}
	all[i], d.timer.at = d, i
}
