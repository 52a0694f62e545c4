package redisstream

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestMissedEntries(t *testing.T) {
	w, in := newWorld(t, 100), In{1, "g"}
	read := func(first record.Offset, n int) {
		c := &Read{In: in, Most: n, Settled: true}
		for o := first; o < first+record.Offset(n); o++ {
			c.Note(idAt(o), o)
		}
		w.must(c)
	}
	want := func(why string, count int64) {
		t.Helper()
		w.restart()
		if w.s.Group(1, "g").Missed().Count != count {
			t.Fatalf("%s: %+v, want %d", why, w.s.Group(1, "g").Missed(), count)
		}
	}
	w.log.Trim(5)
	read(5, 5)
	want("nothing is stored before CountMissed", 0)
	w.must(&CountMissed{})
	w.log.Trim(30)
	read(10, 5)
	want("entries that were offered before the trim are delivered", 0)
	read(30, 10)
	want("a read skips the removed entries", 15)
	w.log.Trim(50)
	w.must(&Create{In: in, Exists: true})
	want("setting the id skips them too", 25)
	read(50, 1)
	want("entries that were removed before the id was set do not count", 25)
	w.must(&Create{In: in, Exists: true, At: Position{ID: idAt(1000), Next: 51}})
	w.log.Trim(90)
	w.must(&Create{In: in, Exists: true, End: true})
	want("a group beyond the last id misses nothing", 25)
	w.must(&Create{In: in, Exists: true, At: Position{ID: idAt(89), Next: 90}})
	w.log.Trim(92)
	w.log.markers = 2
	read(92, 1)
	want("markers after the last delivered entry do not count", 25)
	w.log.Trim(96)
	read(96, 1)
	want("nor do those after a missed entry", 26)
	w.must(&Destroy{in})
	w.must(&Create{In: in, End: true})
	want("a new group starts at zero", 0)
}

// lossWorld has a group that counts losses, and has the first five of 100 entries pending.
func lossWorld(t *testing.T) (w *world, want func(why string, count int64)) {
	w = newWorld(t, 100)
	w.must(&CountLosses{})
	w.must(&Read{In: In{1, "g"}, Consumer: "dead", Most: 5, Entries: []Run{{ID: idAt(0), N: 5}}})
	return w, func(why string, count int64) {
		t.Helper()
		w.restart()
		g, e := w.s.Group(1, "g"), w.log.Ends()
		ahead := max(e.Start-max(g.Position().Unread(&e), g.Missed().CountedTo), 0)
		if got := g.Missed().Count + int64(ahead); got != count {
			t.Fatalf("%s: %d missed (%+v), want %d", why, got, g.Missed(), count)
		}
	}
}

func entryAt(o record.Offset) []Run { return []Run{{ID: idAt(o), Offset: o, N: 1}} }

func TestTrimmedPendingEntries(t *testing.T) {
	in := In{1, "g"}
	w, want := lossWorld(t)
	w.must(&Delete{In: in, Entries: entryAt(0)})
	w.log.Trim(5)
	w.must(&Ack{In: in, IDs: []record.EntryID{idAt(4)}})
	want("its consumer acknowledges a trimmed entry", 0)
	w.must(&Claim{In: in, Entries: entryAt(3), MinIdle: 1000})
	want("an entry that is not idle is still in work", 0)
	w.must(&Claim{In: in, Entries: entryAt(2)})
	want("a claim comes too late", 1)
	for range 2 {
		w.must(&Repeat{In: in, Consumer: "dead", Most: 10})
		want("a restarted consumer reads a deleted and a trimmed entry", 2)
	}
	w.must(&Read{In: in, Consumer: "dead", Most: 3, Entries: []Run{{ID: idAt(5), Offset: 5, N: 3}}})
	w.log.Trim(8)
	w.must(&Sweep{In: in, Most: 10})
	want("a sweep counts the others", 5)
}

func TestDeletedEntriesAreNotMissed(t *testing.T) {
	in := In{1, "g"}
	w, want := lossWorld(t)
	w.log.Trim(5)
	w.must(&Delete{In: in, Entries: entryAt(5)})
	want("the next entry is deleted", 0)
	w.must(&Delete{In: in, Entries: entryAt(7)})
	w.must(&Read{In: in, Most: 1, Entries: entryAt(6)})
	w.log.Trim(8)
	want("a later entry is deleted", 0)
	w.log.Trim(10)
	w.must(&Delete{In: in, Entries: entryAt(10)})
	want("a deletion follows a loss", 2)
	w.must(&Read{In: in, Most: 1, Entries: entryAt(11)})
	w.must(&Delete{In: in, Entries: entryAt(12)})
	w.must(&Create{In: in, Exists: true, At: Position{ID: idAt(10), Next: 11}})
	w.log.Trim(12)
	want("the group is set back before a deleted entry", 3)
}
