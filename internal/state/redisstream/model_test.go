package redisstream

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// world is a state with its model and its checkpoint.
type world struct {
	t    *testing.T
	rng  *rand.Rand
	s    *State
	log  *plainLog
	now  record.LogTime
	disk map[string]string
	// model holds the expected pending entries, by group and id.
	model map[string]map[record.EntryID]modelPendingEntry
}

type modelPendingEntry struct {
	consumer string
	at       record.LogTime
	count    int64
}

// plainLog is a log whose ids are those of idAt.
type plainLog struct {
	Start, End record.Offset
	markers    record.Offset // the number of offsets right below Start that held no entry
	holes      []record.Offset
	deleted    record.EntryID
}

func (l *plainLog) RemovedEnd() record.Offset { return l.Start - l.markers }

func (l *plainLog) Ends() Ends {
	return Ends{Start: l.Start, End: l.End, Len: int64(l.End - l.Start), Added: int64(l.End), LastID: idAt(l.End - 1), Deleted: l.deleted}
}

func (l *plainLog) Has(o record.Offset) bool {
	return o >= l.Start && o < l.End && !slices.Contains(l.holes, o)
}

func (l *plainLog) Skip(from record.Offset, n int64) record.Offset {
	for from += record.Offset(n); slices.Contains(l.holes, from); {
		from++
	}
	return min(from, l.End)
}
func (l *plainLog) Trim(to record.Offset) { l.Start = max(l.Start, to) }
func (l *plainLog) Delete(offsets []record.Offset, highest record.EntryID) {
	l.holes, l.deleted = append(l.holes, offsets...), highest
	l.Trim(l.Skip(l.Start, 0))
}

func idAt(o record.Offset) record.EntryID {
	return record.EntryID{Time: record.LogTime(o/7 + 1), Seq: uint64(o % 7)}
}

// apply encodes, decodes and applies a command.
func (w *world) apply(c Command) (any, error) {
	again, err := DecodeCommand(c.AppendTo(nil))
	if err != nil {
		w.t.Fatalf("%#v: %v", c, err)
	}
	return w.s.Apply(w.now, w.log, again)
}

func (w *world) read(in In, consumer string) {
	n := w.rng.IntN(40)
	g := w.s.Group(in.Partition, in.Group)
	if g == nil {
		return
	}
	from := g.Position().Next
	c := &Read{In: in, Consumer: consumer, After: g.Position().ID, Most: n}
	for o := max(from, w.log.Start); o < w.log.End && n > 0; o++ {
		c.Note(idAt(o), o)
		n--
	}
	if len(c.Entries) == 0 {
		return
	}
	if _, err := w.apply(c); err != nil {
		w.t.Fatal(err)
	}
	for _, r := range c.Entries {
		for i := range r.N {
			w.model[in.Group][idAt(r.Offset+record.Offset(i))] = modelPendingEntry{consumer, w.now, 1}
		}
	}
	if r, err := w.apply(c); err != nil || r.(Taken).N != 0 {
		w.t.Fatalf("the same delivery again: %v, %v", r, err)
	}
	c.After = g.Position().ID.Next()
	if _, err := w.apply(c); !errors.Is(err, ErrMoved) {
		w.t.Fatalf("a delivery that leaves a gap: %v", err)
	}
}

// reclaim checks that Reclaim takes the pending entries that have been idle longest.
func (w *world) reclaim(in In, consumer string) {
	c := &Reclaim{In: in, Consumer: consumer, MinIdle: int64(w.rng.IntN(200)), Most: 1 + w.rng.IntN(30)}
	pending := w.model[in.Group]
	var want, got []record.LogTime
	for id, l := range pending {
		if int64(w.now-l.at) >= c.MinIdle && id.Compare(idAt(w.log.Start)) >= 0 {
			want = append(want, l.at)
		}
	}
	slices.Sort(want)
	r, err := w.apply(c)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, l := range r.(Reclaimed).PendingEntries {
		got = append(got, pending[l.ID].at)
		pending[l.ID] = modelPendingEntry{consumer, w.now, pending[l.ID].count + 1}
	}
	want = want[:min(len(want), c.Most)]
	if !slices.Equal(got, want) {
		w.t.Fatalf("reclaimed deliveries of %v, want %v", got, want)
	}
}

func (w *world) ack(in In) {
	pending := w.model[in.Group]
	c := &Ack{In: in}
	want := 0
	for range w.rng.IntN(60) {
		id := idAt(record.Offset(w.rng.IntN(int(w.log.End) + 1)))
		c.IDs = append(c.IDs, id)
		if _, ok := pending[id]; ok {
			want++
			delete(pending, id)
		}
	}
	if got, err := w.apply(c); err != nil || got != want {
		w.t.Fatalf("acknowledged %v, %v; want %d", got, err, want)
	}
}

func (w *world) sweep(in In, consumer string) {
	c := &Sweep{In: in, Consumer: consumer, MinIdle: int64(w.rng.IntN(20)), Most: 1 + w.rng.IntN(30), Redelivery: Redelivery{Count: -1}}
	r, err := w.apply(c)
	if err != nil {
		w.t.Fatal(err)
	}
	swept := r.(*Swept)
	pending := w.model[in.Group]
	for _, id := range swept.Missing {
		delete(pending, id)
	}
	for _, l := range swept.Claimed {
		was := pending[l.ID]
		if int64(w.now-was.at) < c.MinIdle || l.Count != was.count+1 {
			w.t.Fatalf("claimed %+v, which was %+v", l, was)
		}
		pending[l.ID] = modelPendingEntry{consumer, w.now, l.Count}
	}
	if len(swept.Claimed)+len(swept.Missing) > c.Most {
		w.t.Fatalf("claimed %d and missed %d of %d", len(swept.Claimed), len(swept.Missing), c.Most)
	}
}

func (w *world) claim(in In, consumer string) {
	c := &Claim{In: in, Consumer: consumer, Redelivery: Redelivery{Count: 3}, Force: w.rng.IntN(2) == 0}
	o := record.Offset(w.rng.IntN(int(w.log.End) + 1))
	at := o
	if o >= w.log.End || o < w.log.Start {
		at = -1
	}
	c.Entries = []Run{{ID: idAt(o), Offset: at, N: 1}}
	r, err := w.apply(c)
	if err != nil {
		w.t.Fatal(err)
	}
	pending := w.model[in.Group]
	_, was := pending[idAt(o)]
	claimed := len(r.([]PendingEntry)) == 1
	switch {
	case claimed != (at >= 0 && (was || c.Force)):
		w.t.Fatalf("claiming %d of %+v: %v", o, w.log, claimed)
	case claimed:
		pending[idAt(o)] = modelPendingEntry{consumer, w.now, 3}
	case at < 0:
		delete(pending, idAt(o))
	}
}

// leave deletes a consumer.
func (w *world) leave(in In, consumer string) {
	if _, err := w.apply(&Join{In: in, Consumer: consumer, Leave: true}); err != nil {
		w.t.Fatal(err)
	}
	maps.DeleteFunc(w.model[in.Group], func(_ record.EntryID, l modelPendingEntry) bool { return l.consumer == consumer })
}

// check compares the state with the model.
func (w *world) check() {
	for name, pending := range w.model {
		g := w.s.Group(1, name)
		got := map[record.EntryID]modelPendingEntry{}
		var last record.EntryID
		for _, l := range g.List(Filter{}, MaxPendingEntries) {
			if l.ID.Compare(last) <= 0 {
				w.t.Fatalf("%v comes after %v", l.ID, last)
			}
			last = l.ID
			got[l.ID] = modelPendingEntry{g.Owner(&l), l.Delivered, l.Count}
		}
		if !maps.Equal(got, pending) || g.Pending() != len(pending) {
			w.t.Fatalf("group %s has %d pending entries, %d by its count; want %d", name, len(got), g.Pending(), len(pending))
		}
		sum := 0
		for _, c := range g.Consumers() {
			sum += c.Pending()
		}
		if sum != len(pending) {
			w.t.Fatalf("the consumers of %s have %d pending entries, want %d", name, sum, len(pending))
		}
	}
}

// save writes a checkpoint.
func (w *world) save() {
	w.s.Freeze()
	if !w.s.EncodePages(func(k, v []byte) {
		w.disk[string(k)] = string(v)
		if v == nil {
			delete(w.disk, string(k))
		}
	}, func() bool { return true }) {
		w.t.Fatal("not all pages were written")
	}
}

// restart replaces the state with one restored from a checkpoint.
func (w *world) restart() {
	w.save()
	s := New()
	for _, k := range slices.Sorted(maps.Keys(w.disk)) {
		if err := s.RestorePage([]byte(k), []byte(w.disk[k])); err != nil {
			w.t.Fatal(err)
		}
	}
	if err := s.Restored(); err != nil {
		w.t.Fatal(err)
	}
	w.s = s
	before := maps.Clone(w.disk)
	for _, g := range s.All { // rewriting every page must produce the same bytes
		g.touch()
		for _, c := range g.consumers {
			g.touchConsumer(c)
		}
		for _, p := range g.pendingEntries.pages {
			g.pendingEntries.touch(p.number)
		}
	}
	w.save()
	if !maps.Equal(before, w.disk) {
		w.t.Fatal("a restart changes the pages")
	}
}

func TestGroupsKeepTheirPendingEntries(t *testing.T) {
	for seed := range uint64(12) {
		w := &world{
			t: t, rng: rand.New(rand.NewPCG(seed, 1)), s: New(), log: &plainLog{}, now: 1, disk: map[string]string{},
			model: map[string]map[record.EntryID]modelPendingEntry{},
		}
		for _, name := range []string{"a", "b"} {
			if _, err := w.apply(&Create{In: In{1, name}, At: Position{Read: -1}}); err != nil {
				t.Fatal(err)
			}
			w.model[name] = map[record.EntryID]modelPendingEntry{}
		}
		for range 400 {
			w.now += record.LogTime(w.rng.IntN(5))
			in := In{1, []string{"a", "b"}[w.rng.IntN(2)]}
			consumer := fmt.Sprint("c", w.rng.IntN(4))
			switch w.rng.IntN(13) {
			case 0:
				w.log.End += record.Offset(w.rng.IntN(900))
			case 1:
				w.log.Start += record.Offset(w.rng.IntN(int(w.log.End-w.log.Start)/8 + 1))
			case 2, 3, 4, 5:
				w.read(in, consumer)
			case 6, 7:
				w.ack(in)
			case 8:
				w.sweep(in, consumer)
			case 9:
				w.claim(in, consumer)
			case 10:
				if w.rng.IntN(8) == 0 {
					w.leave(in, consumer)
				}
			case 11:
				w.restart()
			case 12:
				w.reclaim(in, consumer)
			}
		}
		w.check()
		w.restart()
		w.rewind(w.now / 2)
		w.restart()
		w.check()
	}
}

func (w *world) rewind(to record.LogTime) {
	w.now = to
	w.s.RewindTime(to)
	for _, entries := range w.model {
		for id, e := range entries {
			e.at = min(e.at, to)
			entries[id] = e
		}
	}
}

func TestGroupsComeAndGo(t *testing.T) {
	s := New()
	in := In{Partition: 3, Group: "g"}
	log := &plainLog{End: 5}
	step := func(c Command, want any, fails error) {
		t.Helper()
		if got, err := s.Apply(7, log, c); got != want || !errors.Is(err, fails) {
			t.Errorf("%T: %v, %v; want %v, %v", c, got, err, want, fails)
		}
	}
	step(&Create{In: in, Exists: true}, nil, ErrUnknown)
	step(&Create{In: in, End: true, At: Position{Read: -1}}, nil, nil)
	if p := s.Group(3, "g").Position(); p != (Position{idAt(4), 5, -1}) {
		t.Errorf("it begins at %+v", p)
	}
	step(&Create{In: in}, nil, ErrExists)
	step(&Join{In: in, Consumer: "c"}, 1, nil)
	step(&Join{In: in, Consumer: "c"}, 0, nil)
	step(&Join{In: in, Consumer: "d", Leave: true}, 0, nil)
	step(&Destroy{In: in}, 1, nil)
	step(&Destroy{In: in}, 0, ErrUnknown)
	step(&Ack{In: in}, 0, ErrUnknown)
	step(&Create{In: in}, nil, nil)
	s.Drop(3)
	if len(s.groups) != 0 || len(s.byPartition) != 0 {
		t.Error("a group outlives its partition")
	}
}
