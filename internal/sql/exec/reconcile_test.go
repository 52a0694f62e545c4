package exec_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// reconciled is the owner of a Reconciler. It writes the differences to a table of its own, in the same commit.
type reconciled struct {
	*exec.Reconciler
	t        *testing.T
	memory   *store.Memory
	database store.MemoryDatabase
	copy     *store.Copy
	state    *store.State
	end      int64

	// table is as of the last commit. pending has the writes since then, with nil for a tombstone.
	table   map[string]string
	pending map[string]*string
	writes  int
}

func newReconciled(t *testing.T, memoryBytes int64) *reconciled {
	r := &reconciled{t: t, memory: store.NewMemory(memoryBytes), table: map[string]string{}}
	r.open()
	return r
}

func (r *reconciled) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *reconciled) open() {
	var err error
	r.copy, err = store.OpenCopy(&r.database, store.CopyID{Kind: store.TaskCopy}, r.memory, store.Log{End: r.end}, 0)
	r.check(err)
	r.state, err = store.Open(r.memory, r.copy)
	r.check(err)
	r.Reconciler, r.pending = exec.NewReconciler(r.state, store.Spaces-exec.ReconcilerSpaces), map[string]*string{}
}

func (r *reconciled) crash() {
	r.state.Close()
	r.copy.Close()
	r.open()
}

func (r *reconciled) commit() {
	committed, err := r.state.Commit(func(key, value []byte) {
		r.copy.Apply(r.end, key, value)
		r.end++
	})
	r.check(err)
	r.state.Durable(committed.Number, r.end)
	r.check(r.copy.Advance(r.end, r.end, 0))
	r.check(r.copy.Flush(0))
	_, err = r.state.Maintain()
	r.check(err)
	for key, row := range r.pending {
		delete(r.table, key)
		if row != nil {
			r.table[key] = *row
		}
	}
	r.writes += len(r.pending)
	clear(r.pending)
}

func (r *reconciled) put(key, row string) {
	if r.Put([]byte(key), []byte(row)) {
		r.pending[key] = &row
	}
}

// sweep calls Sweep once, and lets it remove at most the given number of keys.
func (r *reconciled) sweep(keys int) {
	r.Sweep(func(key, row []byte) bool {
		if old, found := r.table[string(key)]; !found || old != string(row) {
			r.t.Fatalf("the sweep removes %q=%q, but the table has %q", key, row, old)
		}
		r.pending[string(key)] = nil
		keys--
		return keys > 0
	})
}

// finish completes the sweep, and compares the table.
func (r *reconciled) finish(want map[string]string) {
	r.t.Helper()
	for r.commit(); r.Sweeping(); r.commit() {
		r.sweep(1)
	}
	if !maps.Equal(r.table, want) {
		r.t.Fatalf("the table is %.200v, want %.200v", r.table, want)
	}
}

func TestReconcilerReportsOnlyDifferences(t *testing.T) {
	r := newReconciled(t, 1<<20)
	for _, step := range []struct {
		key, row string
		differs  bool
	}{{"a", "1", true}, {"a", "1", false}, {"a", "", true}, {"a", "", false}, {"", "", true}, {"", "2", true}} {
		if got := r.Put([]byte(step.key), []byte(step.row)); got != step.differs {
			t.Errorf("Put(%q, %q) = %t", step.key, step.row, got)
		}
		if row, found := r.Row([]byte(step.key)); !found || string(row) != step.row {
			t.Errorf("Row(%q) = %q, %t, want %q", step.key, row, found, step.row)
		}
	}
	if !r.Delete([]byte("a")) || r.Delete([]byte("a")) {
		t.Error("only the first Delete must find a row")
	}
	if _, found := r.Row([]byte("a")); found {
		t.Error("a deleted key has a row")
	}
}

func TestReconcilerSweepsOnlyForCompleteGenerations(t *testing.T) {
	r := newReconciled(t, 1<<20)
	for _, key := range []string{"a", "b", "c", "d"} {
		r.put(key, "1")
	}
	r.Begin()
	r.put("a", "1")
	r.finish(map[string]string{"a": "1", "b": "1", "c": "1", "d": "1"})

	// The rows of an abandoned generation do not count for the next, but a change during the sweep does.
	r.Begin()
	r.put("b", "1")
	r.End()
	r.sweep(1)
	r.put("c", "2")
	r.Begin()
	r.finish(map[string]string{"b": "1", "c": "2"})

	r.End()
	r.finish(map[string]string{})
}

func TestReconcilerSweepsAStateLargerThanMemoryAcrossCrashes(t *testing.T) {
	const keys, memoryBytes = 12_000, 256 << 10
	r, random, want := newReconciled(t, memoryBytes), rand.New(rand.NewPCG(1, 2)), map[string]string{}
	row := strings.Repeat("x", 100)
	for generation := range 2 {
		r.Begin()
		clear(want)
		for i := range keys {
			if key := fmt.Sprint(i); generation == 0 || i%7 != 0 {
				r.put(key, row)
				want[key] = row
			}
			if i%500 == 0 {
				r.commit()
			}
		}
		r.End()
		r.commit()
		calls := 0
		for ; r.Sweeping(); calls++ {
			r.sweep(1 + random.IntN(400))
			if random.IntN(3) > 0 {
				r.commit()
			}
			r.crash()
		}
		if calls < 2 {
			t.Errorf("one call has swept %d keys", keys)
		}
		r.finish(want)
	}
	if tombstones := keys - len(want); r.writes != keys+tombstones {
		t.Errorf("%d records were written, want %d rows and %d tombstones", r.writes, keys, tombstones)
	}
}
