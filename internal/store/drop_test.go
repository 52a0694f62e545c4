package store

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// In these tests group 7 has the partitions 2 and 3, and shares its files with group 0 and partition 1.
const movingGroup record.ShardID = 7

func ofMovingGroup(p record.PartitionID) bool { return p > 1 }

// mover writes the log of movingGroup. Every entry is one record of one partition.
type mover struct {
	*simple
	index record.Index
}

func (m *mover) write(p record.PartitionID, term record.Term) {
	m.tb.Helper()
	data := testBatch(m.tb, 1, 2000, 1)
	m.index++
	m.s.Append([]Append{{
		Group: movingGroup, Sync: true, HardState: &HardState{Term: term, Vote: 3, Commit: m.index},
		Entries: []Entry{{Index: m.index, Term: term, Data: data}},
	}}, nil)
	for m.s.Flush() {
	}
	m.s.AddRuns(movingGroup, m.index, []Run{{Partition: p, Base: m.next[p], Last: m.next[p], Epoch: 5, Len: uint32(len(data))}})
	m.next[p]++
}

func (m *mover) cut(term record.Term, pages ...Page) {
	m.tb.Helper()
	if err := m.s.Checkpoint([]GroupCut{
		{Applied: m.last, Term: 1, CompactTo: m.last},
		{Group: movingGroup, Applied: m.index, Term: term, Conf: []byte("old"), CompactTo: m.index - 1, Pages: pages},
	}); err != nil {
		m.tb.Fatal(err)
	}
}

// fill leaves records in level 1 files, in sealed WAL files and in the active one, some of them below
// a log start offset, and entries that no checkpoint covers.
func fill(t *testing.T, o Options) *mover {
	t.Helper()
	m := &mover{simple: openSimple(t, o)}
	for i := range 150 {
		m.put(1, 500, 1, 1)
		m.write(record.PartitionID(2+i%2), 4)
		switch i {
		case 100:
			m.cut(4)
			for more := true; more; {
				var err error
				if more, err = m.s.Rewrite(1 << 20); err != nil {
					t.Fatal(err)
				}
			}
		case 120:
			m.s.SetLogStart(movingGroup, m.index, 2, AllPriorities, 55)
		}
	}
	m.cut(4, Page{[]byte("k"), []byte("v")})
	m.write(3, 4)
	if m.s.stats.Rewrites.Load() == 0 {
		t.Fatal("no file was rewritten")
	}
	return m
}

func countPages(t *testing.T, s *Store) (n int) {
	t.Helper()
	if err := s.LoadPages(movingGroup, func(_, _ []byte) error { n++; return nil }); err != nil {
		t.Fatal(err)
	}
	return n
}

func checkEmpty(t *testing.T, s *Store, conf string) {
	t.Helper()
	applied, _, got, ok := s.Applied(movingGroup)
	l := s.Log(movingGroup)
	if !ok || applied != 0 || string(got) != conf || l.LastIndex() != 0 || l.HardState() != (HardState{}) || countPages(t, s) != 0 {
		t.Fatalf("applied %d, conf %q, log to %d, %+v, %d pages", applied, got, l.LastIndex(), l.HardState(), countPages(t, s))
	}
	if ids := s.Partitions(); !slices.Equal(ids, []record.PartitionID{1}) {
		t.Fatalf("the store has the partitions %v", ids)
	}
}

// comeBack gives the store a new replica with the same offsets, and checks it before and after a restart.
func comeBack(t *testing.T, s *Store, fs *crashfs.FS) {
	t.Helper()
	if s.Dropped(movingGroup) {
		if err := s.ReviveGroup(GroupCut{Group: movingGroup, Conf: []byte("new")}); err != nil {
			t.Fatal(err)
		}
	}
	checkEmpty(t, s, "new")
	m := &mover{simple: &simple{tb: t, s: s, last: 150, next: map[record.PartitionID]record.Offset{1: 150}}}
	for i := range 20 {
		m.write(record.PartitionID(2+i%2), 1)
	}
	m.cut(1)
	again := openSimple(t, Options{FS: fs.Crash(nil), WALFileSize: 64 << 10})
	defer again.s.Close()
	again.next = m.next
	for _, x := range []*simple{m.simple, again} {
		for p, want := range m.next {
			if first, next, err := x.s.Bounds(p); first != 0 || next != want || len(x.read(p, 0)) != int(want) {
				t.Fatalf("partition %d has %d to %d, want 0 to %d: %v", p, first, next, want, err)
			}
		}
		if l := x.s.Log(movingGroup); l.LastIndex() != 20 || l.HardState().Term != 1 {
			t.Fatalf("the new log ends at %d, %+v", l.LastIndex(), l.HardState())
		}
	}
}

// After a crash at any step the replica is whole or gone, and the shard can come back.
func TestDropGroupAndCrash(t *testing.T) {
	fs, rng := crashfs.New(), rand.New(rand.NewPCG(1, 1))
	var crashes []*crashfs.FS
	var mu sync.Mutex // Pebble syncs in the background too
	cloning := false
	clone := func(on bool) { mu.Lock(); cloning = on; mu.Unlock() }
	m := fill(t, Options{WALFileSize: 64 << 10, TailBytes: 1, FS: errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if cloning && isSync(op) {
			crashes = append(crashes, fs.Crash(nil), fs.Crash(rng), fs.Kill())
		}
		return nil
	}))})
	defer m.s.Close()
	clone(true)
	if err := m.s.DropGroup(movingGroup, []byte("gone"), ofMovingGroup); err != nil {
		t.Fatal(err)
	}
	checkEmpty(t, m.s, "gone")
	if damaged := m.s.stillThere([]DamagedRange{{Partition: 2, Last: 70}}); len(damaged) > 0 {
		t.Errorf("a dropped partition is still damaged: %v", damaged)
	}
	if err := m.s.ReviveGroup(GroupCut{Group: movingGroup, Conf: []byte("new")}); err != nil {
		t.Fatal(err)
	}
	clone(false)
	crashes = append(crashes, fs.Crash(nil))
	comeBack(t, m.s, fs)

	seen := map[string]int{}
	for _, crashed := range crashes {
		x := openSimple(t, Options{FS: crashed, WALFileSize: 64 << 10})
		x.next = map[record.PartitionID]record.Offset{2: 75, 3: 75}
		_, _, conf, _ := x.s.Applied(movingGroup)
		seen[string(conf)]++
		if string(conf) == "old" {
			l := x.s.Log(movingGroup)
			if len(x.read(2, 55)) != 20 || len(x.read(3, 0)) != 75 || countPages(t, x.s) != 1 ||
				l.HardState() != (HardState{4, 3, 151}) || l.LastIndex() != 151 {
				t.Fatalf("the replica is not whole: log to %d, %+v", l.LastIndex(), l.HardState())
			}
			if err := x.s.DropGroup(movingGroup, []byte("gone"), ofMovingGroup); err != nil {
				t.Fatal(err)
			}
		} else {
			checkEmpty(t, x.s, string(conf))
		}
		comeBack(t, x.s, crashed)
		if err := x.s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if len(seen) != 3 {
		t.Fatalf("the crashes have left %v", seen)
	}
}

// A dropped group's entries and records hold no file, and a full disk leaves the replica whole.
func TestDropGroupFreesItsFiles(t *testing.T) {
	fs := crashfs.New()
	m := &mover{simple: openSimple(t, Options{FS: fs, WALFileSize: 64 << 10})}
	defer m.s.Close()
	for range 200 {
		m.write(2, 1)
	}
	fs.SetQuota(1)
	if err := m.s.DropGroup(movingGroup, nil, ofMovingGroup); err == nil || errors.Is(err, ErrDead) || len(m.read(2, 0)) != 200 {
		t.Fatalf("on a full disk: %v", err)
	}
	fs.SetQuota(1 << 40)
	if err := m.s.DropGroup(movingGroup, nil, ofMovingGroup); err != nil {
		t.Fatal(err)
	}
	if sealed := m.s.wal.Sealed(); len(sealed) > 0 {
		t.Errorf("%d WAL files are still in use", len(sealed))
	}
	if err := m.s.Checkpoint([]GroupCut{{Group: movingGroup}}); err == nil {
		t.Error("a dropped group has written a checkpoint")
	}
}

// A damaged index does not hold up a drop, and the records stay gone if the damage was transient.
func TestDropGroupWithDamagedIndexes(t *testing.T) {
	fs := crashfs.New()
	m := fill(t, Options{FS: fs, WALFileSize: 64 << 10, TailBytes: 1})
	defer m.s.Close()
	m.cut(4)
	intact := map[string][]byte{}
	for _, f := range m.s.files.all() {
		intact[f.index.Path] = readFile(t, fs, f.index.Path)
		flipAt(t, fs, f.index.Path, func(used int) int { return used - 1 })
	}
	if err := m.s.DropGroup(movingGroup, []byte("gone"), ofMovingGroup); err != nil || len(m.s.Damage()) == 0 {
		t.Fatalf("damage %+v: %v", m.s.Damage(), err)
	}
	for _, f := range m.s.files.all() {
		if b := intact[f.index.Path]; b != nil {
			overwrite(t, fs, f.index.Path, b)
		}
	}
	crashed := fs.Kill()
	x := openSimple(t, Options{FS: crashed, WALFileSize: 64 << 10})
	defer x.s.Close()
	checkEmpty(t, x.s, "gone")
	comeBack(t, x.s, crashed)
}
