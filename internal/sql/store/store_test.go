package store_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/testkit/storetest"
)

type memoryNode struct{ db *store.MemoryDatabase }

func (n *memoryNode) Open() (store.Database, error) { return n.db, nil }

func (n *memoryNode) Disturb(rng *rand.Rand) {
	if rng.IntN(2) == 0 {
		n.db.Sync()
	} else {
		n.db = n.db.Crash()
	}
}

func TestStateMatchesAMap(t *testing.T) {
	var coverage storetest.Coverage
	for seed := range uint64(36) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			storetest.Run(t, seed, 10_000, &memoryNode{new(store.MemoryDatabase)}, &coverage)
		})
	}
	coverage.Check(t)
}

// countingDatabase counts the reads of single keys.
type countingDatabase struct {
	store.MemoryDatabase
	gets int
}

func (d *countingDatabase) Get(key []byte) ([]byte, bool, error) {
	d.gets++
	return d.MemoryDatabase.Get(key)
}

// task is a State whose commits go straight to its Copy.
type task struct {
	*store.State
	t      testing.TB
	db     *countingDatabase
	memory *store.Memory
	copy   *store.Copy
	end    int64
}

var taskID = store.CopyID{Shard: 2, Kind: store.TaskCopy, Owner: 9, Part: 1}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newTask(t testing.TB, memory *store.Memory) *task {
	k := &task{t: t, db: new(countingDatabase), memory: memory}
	k.copy = must(store.OpenCopy(k.db, taskID, memory, store.Log{}, 0))
	k.State = must(store.Open(memory, k.copy))
	return k
}

// commit commits, flushes and maintains, and returns the records.
func (k *task) commit() (records []string, trim int64) {
	c := must(k.Commit(func(key, value []byte) {
		records = append(records, fmt.Sprintf("%x=%x", key, value))
		if value == nil {
			records[len(records)-1] += "tombstone"
		}
		k.copy.Apply(k.end, key, value)
		k.end++
	}))
	k.Durable(c.Number, k.end)
	if err := k.copy.Flush(0); err != nil {
		k.t.Fatal(err)
	}
	for must(k.Maintain()) {
	}
	return records, c.Trim
}

func name(i int) []byte { return fmt.Appendf(nil, "key %d", i) }

// The bytes are those of docs/format/sql-state.md, and must never change.
func TestFormat(t *testing.T) {
	k := newTask(t, store.NewMemory(1<<20))
	expect := func(wantTrim int64, want ...string) {
		t.Helper()
		if got, trim := k.commit(); !slices.Equal(got, want) || trim != wantTrim {
			t.Errorf("got %q and trim %d, want %q and %d", got, trim, want, wantTrim)
		}
	}
	k.Space(1).Put([]byte("a"), []byte("old"))
	k.Space(1).Put([]byte("a"), []byte("b"))
	k.Space(1).Put([]byte("c"), nil)
	k.Buckets(2).Put(5, []byte("d"), []byte("e"))
	expect(0, "0161=62", "0163=", "42800000000000000564=65")
	k.Space(1).Delete([]byte("c"))
	k.Buckets(2).Put(6, []byte("f"), []byte("g"))
	expect(0, "0163=tombstone", "42800000000000000666=67")
	k.Buckets(2).Expire(6)
	expect(3, "82=8000000000000006", "0161=62")
	k.Sets(4).Put([]byte("o"), []byte("m"), []byte("v"))
	expect(0, "0401016f00=6d", "0400016f=01", "0402016f6d=0076")

	var got []string
	k.db.Scan(nil, nil, func(key, value []byte) bool {
		got = append(got, strings.TrimPrefix(fmt.Sprintf("%x=%x", key, value), "0000000201000000000000000900000001"))
		return true
	})
	want := []string{
		"00=011400", "010161=62", "010400016f=01", "010401016f00=6d", "010402016f6d=0076", "0142800000000000000666=67", "0182=8000000000000006",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the local store has %q, want %q", got, want)
	}
}

func TestStateLargerThanMemory(t *testing.T) {
	const keys, limit = 30_000, 300 << 10
	memory := store.NewMemory(limit)
	k, value := newTask(t, memory), make([]byte, 100)
	for i := range keys {
		k.Space(0).Put(name(i), value)
		if i%500 == 499 {
			k.commit()
			if memory.Used() > limit {
				t.Fatalf("%d bytes are in use after %d keys", memory.Used(), i)
			}
		}
	}
	for _, when := range []string{"after eviction", "after a restart"} {
		k.db.gets = 0
		for i := range keys {
			k.Space(0).Get(name(keys + i))
		}
		if k.db.gets > keys/20 {
			t.Errorf("%s, %d of %d lookups of missing keys read the local store", when, k.db.gets, keys)
		}
		for i := range keys {
			if _, found := k.Space(0).Get(name(i)); !found {
				t.Fatalf("%s, key %d is missing", when, i)
			}
		}
		k.Close()
		k.State = must(store.Open(memory, k.copy))
		k.commit()
	}
}

func TestOnlyStoredEntriesAreEvicted(t *testing.T) {
	memory := store.NewMemory(10 << 10)
	k := newTask(t, memory)
	for i := range 1000 {
		k.Space(0).Put(name(i), name(i))
	}
	for must(k.Maintain()) {
	}
	if !k.Full() {
		t.Error("a State with nothing to evict is not full")
	}
	k.commit()
	if k.Full() || memory.Used() > memory.Limit() {
		t.Errorf("after the flush, Full is %v and %d bytes are in use", k.Full(), memory.Used())
	}
}

func TestSpaceIsReclaimed(t *testing.T) {
	k := newTask(t, store.NewMemory(1<<30))
	k.db.gets = 0
	for i := range 20_000 {
		k.Space(0).Get(name(i))
		k.Space(0).Put(name(i), name(i))
		k.Space(0).Delete(name(i - 100))
		k.Space(1).Put(nil, make([]byte, i%1000))
		if i%100 == 0 {
			k.commit()
		}
	}
	if k.Bytes() > 64<<10 || k.db.gets > 0 {
		t.Errorf("100 small keys take %d bytes, and the local store was read %d times", k.Bytes(), k.db.gets)
	}
}

func TestClientStateFailsAtItsShare(t *testing.T) {
	memory := store.NewMemory(1 << 20)
	s := store.New(memory)
	var err error
	for i := 0; err == nil && i < 1<<20; i++ {
		s.Space(0).Put(name(i), nil)
		s.Space(0).Delete(name(i / 2 * 3))
		_, err = s.Maintain()
	}
	if !errors.Is(err, store.ErrMemory) || !strings.Contains(err.Error(), "sql.memory") || memory.Used() > memory.Limit() {
		t.Errorf("got %v with %d bytes in use", err, memory.Used())
	}
	s.Close()
	if memory.Used() != 0 {
		t.Errorf("%d bytes are in use after Close", memory.Used())
	}
}

func TestSetsMatchMaps(t *testing.T) {
	k, rng := newTask(t, store.NewMemory(1)), rand.New(rand.NewPCG(1, 2))
	sets, want := k.Sets(0), map[string]map[string]string{"": {}, "a": {}, "ab": {}}
	for i := range 3000 {
		owner, member := []string{"", "a", "ab"}[rng.IntN(3)], strings.Repeat("b", rng.IntN(12))
		if rng.IntN(2) == 0 {
			want[owner][member] = string(name(i))
			sets.Put([]byte(owner), []byte(member), name(i))
		} else {
			delete(want[owner], member)
			sets.Remove([]byte(owner), []byte(member))
		}
		got := map[string]string{}
		for position := range sets.Len([]byte(owner)) {
			member, value, _ := sets.At([]byte(owner), position)
			got[string(member)] = string(value)
		}
		if !maps.Equal(got, want[owner]) {
			t.Fatalf("step %d: the set %q is %q, want %q", i, owner, got, want[owner])
		}
		if i%10 == 0 {
			k.commit()
		}
	}
}

func TestCopyIsEmptiedIfItCannotContinue(t *testing.T) {
	const hour = 3_600_000
	for _, c := range []struct {
		name            string
		start, end, now int64
		next            int64
	}{
		{"behind the end", 0, 20, hour - 1, 10},
		{"at the start", 10, 20, 0, 10},
		{"old, but nothing was written", 0, 10, 9 * hour, 10},
		{"ahead of the log", 0, 9, 0, 0},
		{"behind the start", 11, 20, 0, 11},
		{"older than tombstones", 0, 11, hour, 0},
	} {
		db, memory := new(store.MemoryDatabase), store.NewMemory(1<<20)
		old := must(store.OpenCopy(db, taskID, memory, store.Log{End: 10}, 0))
		old.Apply(9, []byte{0}, []byte{1})
		old.Flush(0)
		got := must(store.OpenCopy(db, taskID, memory, store.Log{Start: c.start, End: c.end, TombstoneRetention: time.Hour}, c.now))
		if _, found, _ := got.Get([]byte{0}); got.Next() != c.next || found != (c.next == 10) {
			t.Errorf("%s: the Copy continues at %d, and has its key: %v", c.name, got.Next(), found)
		}
		if err := got.Advance(30, 30, c.now+hour); !errors.Is(err, store.ErrLost) {
			t.Errorf("%s: an hour later, Advance returns %v", c.name, err)
		}
	}
}

func TestTableCopies(t *testing.T) {
	db, memory := new(store.MemoryDatabase), store.NewMemory(1<<20)
	ids := []store.CopyID{{Shard: 1, Kind: store.TableCopy, Owner: 5}, {Shard: 1, Kind: store.TableCopy, Owner: 5, Part: 1}}
	var c *store.Copy
	for _, id := range ids {
		c = must(store.OpenCopy(db, id, memory, store.Log{}, 0))
		for i, key := range []string{"b2", "\x80", "a", "b1", "c", "b3"} {
			c.Apply(int64(i), []byte(key), []byte("8 bytes."))
		}
		c.Apply(6, []byte("b3"), nil)
		if c.Due(9_999) || !c.Due(10_000) {
			t.Error("the Copy is not due after 10 s exactly")
		}
		c.Flush(0)
	}
	store.Drop(db, ids[0])
	var got []string
	c.Scan([]byte("b"), store.PrefixEnd([]byte("b")), func(key, _ []byte) bool { got = append(got, string(key)); return true })
	if left := must(store.Copies(db)); !slices.Equal(got, []string{"b1", "b2"}) || !slices.Equal(left, ids[1:]) || c.Flushed() != 7 {
		t.Errorf("scanned %q; the copies are %v; flushed up to %d", got, left, c.Flushed())
	}
}
