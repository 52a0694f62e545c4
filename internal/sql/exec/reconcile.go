package exec

import (
	"bytes"
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// ReconcilerSpaces is the number of key spaces that a Reconciler uses.
const ReconcilerSpaces = 2

// Reconciler keeps a table equal to another, of which it is shown changes and complete versions, called
// generations. It stores each key's row and the generation that last had it, so that its owner writes only differences:
//
//	Begin, Put for each row of the generation, End, Sweep until Sweeping is false
//
// Put and Delete may be called at any time, also during a sweep, and a Put counts for the latest generation. A
// generation that never ends deletes nothing.
//
// Keys and rows are opaque, and may be empty. Everything is in the State, so a commit may follow any call, and the
// owner needs no position. What is said about store.Space holds here too: errors appear in State.Err.
type Reconciler struct {
	// rows holds a generation and a row for each key, and progress the four fields below.
	rows, progress *store.Space
	// generation is the latest that has begun, and complete the latest that has ended.
	generation, complete uint64
	// If sweeping is set, the keys from cursor on may still have a generation below complete.
	sweeping bool
	cursor   []byte

	buffer []byte
}

// NewReconciler returns the Reconciler that a State holds in the key spaces from firstSpace on. At first it has no
// rows, and is in generation 0.
func NewReconciler(state *store.State, firstSpace int) *Reconciler {
	r := &Reconciler{rows: state.Space(firstSpace), progress: state.Space(firstSpace + 1)}
	stored, _ := r.progress.Get(nil)
	var numbers [3]uint64
	r.cursor = bytes.Clone(readNumbers(numbers[:], stored))
	r.generation, r.complete, r.sweeping = numbers[0], numbers[1], numbers[2] != 0
	return r
}

func (r *Reconciler) saveProgress() {
	var sweeping uint64
	if r.sweeping {
		sweeping = 1
	}
	r.buffer = append(appendNumbers(r.buffer[:0], r.generation, r.complete, sweeping), r.cursor...)
	r.progress.Put(nil, r.buffer)
}

// cutGeneration splits a value of Reconciler.rows.
func cutGeneration(stored []byte) (generation uint64, row []byte) {
	generation, n := binary.Uvarint(stored)
	return generation, stored[max(n, 0):]
}

// Row returns a key's stored row, which is read-only, and valid until the key is next put, deleted or swept.
func (r *Reconciler) Row(key []byte) (row []byte, found bool) {
	stored, found := r.rows.Get(key)
	_, row = cutGeneration(stored)
	return row, found
}

// Put stores a copy of a key's row, and reports whether the key had another row or none.
func (r *Reconciler) Put(key, row []byte) (differs bool) {
	stored, found := r.rows.Get(key)
	generation, old := cutGeneration(stored)
	differs = !found || !bytes.Equal(old, row)
	if differs || generation != r.generation {
		r.buffer = append(binary.AppendUvarint(r.buffer[:0], r.generation), row...)
		r.rows.Put(key, r.buffer)
	}
	return differs
}

// Delete removes a key, and reports whether it had a row.
func (r *Reconciler) Delete(key []byte) (existed bool) {
	_, existed = r.rows.Get(key)
	if existed {
		r.rows.Delete(key)
	}
	return existed
}

// Begin starts a generation. The sweep of an earlier one goes on.
func (r *Reconciler) Begin() {
	r.generation++
	r.saveProgress()
}

// End says that the latest generation is complete, and starts the sweep of the keys that it lacks.
func (r *Reconciler) End() {
	r.complete, r.sweeping, r.cursor = r.generation, true, nil
	r.saveProgress()
}

// Sweeping reports whether Sweep has work to do.
func (r *Reconciler) Sweeping() bool { return r.sweeping }

// Sweep continues the sweep by a bounded number of keys, and by at least one. It deletes each key that the complete
// generation lacks, after passing it to removed, which returns false to end the call early. The arguments of removed
// are valid during its call, and it must not use the Reconciler.
func (r *Reconciler) Sweep(removed func(key, row []byte) (more bool)) {
	if !r.sweeping {
		return
	}
	r.cursor, r.sweeping = scanSome(r.rows, r.cursor, func(key, stored []byte) (more bool) {
		generation, row := cutGeneration(stored)
		if generation >= r.complete {
			return true
		}
		more = envfault.On(envfault.SkipTombstones) || removed(key, row)
		r.rows.Delete(key)
		return more
	})
	r.saveProgress()
}

// scanSome visits the keys of a space from a key on, until visit returns false or one step's work is done. It returns
// the key at which to continue, and whether there is one.
func scanSome(space *store.Space, from []byte, visit func(key, value []byte) (more bool)) (next []byte, unfinished bool) {
	keys, size, more := 0, 0, true
	done := space.Scan(from, func(key, value []byte) bool {
		if !more {
			next = bytes.Clone(key)
			return false
		}
		keys, size = keys+1, size+len(key)+len(value)
		more = visit(key, value) && keys < silentWork && size < stepOutputBytes
		return true
	})
	return next, !done
}
