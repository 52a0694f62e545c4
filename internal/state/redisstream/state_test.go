package redisstream

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func newWorld(t *testing.T, entries record.Offset) *world {
	w := &world{t: t, s: New(), log: &plainLog{End: entries}, now: 1, disk: map[string]string{}}
	w.must(&Create{In: In{1, "g"}})
	return w
}

func (w *world) must(c Command) any {
	w.t.Helper()
	r, err := w.apply(c)
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

// A million pending entries take a few bytes each, and can still be looked up.
func TestPendingEntriesArePacked(t *testing.T) {
	const entries = 1_000_000
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	w, before := newWorld(t, entries), heap()
	for o := record.Offset(0); o < entries; w.now++ {
		c := &Read{In: In{1, "g"}, Consumer: fmt.Sprint(w.now % 5), Most: 100}
		for range c.Most {
			c.Note(idAt(o), o)
			o++
		}
		w.must(c)
	}
	if used := heap() - before; used > 6*entries {
		t.Errorf("%d pending entries take %d bytes", entries, used)
	}
	ack := &Ack{In: In{1, "g"}}
	for o := record.Offset(0); o < entries; o += 1000 {
		ack.IDs = append(ack.IDs, idAt(o))
	}
	first := w.must(ack)
	w.restart()
	if again := w.must(ack); first != len(ack.IDs) || again != 0 || w.s.pendingEntries != entries-len(ack.IDs) {
		t.Errorf("acknowledged %d, then %d; %d are left", first, again, w.s.pendingEntries)
	}
}

// A Read delivers only the offered entries that other consumers have not taken.
func TestOfferedEntries(t *testing.T) {
	w := newWorld(t, 5)
	c := &Read{In: In{1, "g"}, Most: 2, Entries: []Run{{ID: idAt(0), N: 5}}}
	for _, want := range []Taken{{0, 2}, {2, 2}, {4, 1}, {5, 0}} {
		if got := w.must(c); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	}
}

func TestWindow(t *testing.T) {
	w := newWorld(t, 0)
	w.must(&Configure{In: In{Partition: 1}, Window: Window{Seconds: 10, Size: 2}})
	message := func(i int) *Message { return &Message{Key{1}, Key{byte(i)}} }
	for i := range 3 {
		w.s.Remember(record.LogTime(i*second), 1, message(i), idAt(record.Offset(i)))
	}
	for _, step := range []struct {
		now   record.LogTime
		first int // the first message still remembered
	}{{2 * second, 1}, {11 * second, 1}, {12 * second, 2}, {13 * second, 3}} {
		w.s.Tick(step.now)
		w.restart()
		for i := range 3 {
			if id, _ := w.s.Duplicate(1, message(i)); (id == idAt(record.Offset(i))) != (i >= step.first) {
				t.Errorf("at %d message %d is entry %v", step.now, i, id)
			}
		}
	}
	if got, want := w.s.Stream(1), (Stream{Window: Window{10, 2}, Added: 3, Duplicates: 5}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// TestExpiry: an expired stream is reported until it is dropped, and leaves no pages.
func TestExpiry(t *testing.T) {
	w := newWorld(t, 0)
	w.must(&Expire{In: In{Partition: 1}, At: 500})
	w.s.Remember(1, 1, &Message{Key: Key{1}}, idAt(0))
	for _, step := range [][2]int{{499, 0}, {500, 1}, {501, 0}, {1500, 1}} {
		w.restart()
		if len(w.s.Tick(record.LogTime(step[0]))) != step[1] {
			t.Errorf("at %d, %d streams should expire", step[0], step[1])
		}
	}
	if w.must(&Expire{In: In{Partition: 1}}) != 0 {
		t.Error("a stream that is being deleted is promised to stay")
	}
	w.s.Drop(1)
	w.save()
	if _, ok := w.s.NextDeadline(); ok || len(w.disk) != 1 {
		t.Errorf("a deadline: %v; pages: %q", ok, w.disk)
	}
}

// FuzzCommands: whatever decodes can be applied, and leaves a state that can be restored.
func FuzzCommands(f *testing.F) {
	in, some := In{1, "g"}, []Run{{ID: idAt(3), Offset: 3, N: 1}}
	for _, c := range []Command{
		&Create{In: in, Exists: true}, &Join{In: in, Leave: true}, &Read{In: in, Entries: some, Most: 1},
		&Claim{In: in, Entries: some, Force: true}, &Sweep{In: in, Most: 2}, &Repeat{In: in, Most: 2}, &Reclaim{In: in, Most: 2},
		&Release{In: in, Entries: some}, &Delete{In: in, Ack: true, Entries: some}, &Shorten{in, Trim{By: TrimByCount, Refs: OnlyAcked}},
		&Configure{In: in}, &Record{In: in, ID: idAt(1)}, &Expire{In: in, At: 9},
	} {
		f.Add(c.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, kind := range []byte{pageState, pageGroup, pageConsumer, pagePendingEntries, pageStream, pageProducer} {
			_ = New().RestorePage(pageKey{kind: kind}.append(nil), b)
		}
		if c, err := DecodeCommand(b); err == nil {
			w := newWorld(t, 20)
			w.must(&Read{In: in, Most: 5, Entries: []Run{{ID: idAt(0), N: 5}}})
			_, _ = w.apply(c)
			w.restart()
		}
	})
}
