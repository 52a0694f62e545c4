package local

import "github.com/polylog-mq/polylog/internal/sql/store"

// changelog keeps a task's committed state, as a node does: in a copy in a local store. The copy is
// flushed at every commit, so the records themselves are not kept.
type changelog struct {
	database store.MemoryDatabase
	copy     *store.Copy
	end      int64
}

// open returns the state as of the last commit.
func (l *changelog) open(memory *store.Memory) (_ *store.State, err error) {
	if l.copy, err = store.OpenCopy(&l.database, store.CopyID{Kind: store.TaskCopy}, memory, store.Log{End: l.end}, 0); err != nil {
		return nil, err
	}
	return store.Open(memory, l.copy)
}

func (l *changelog) commit(state *store.State) error {
	committed, err := state.Commit(func(key, value []byte) {
		l.copy.Apply(l.end, key, value)
		l.end++
	})
	if err != nil {
		return err
	}
	state.Durable(committed.Number, l.end)
	if err := l.copy.Advance(l.end, l.end, 0); err != nil {
		return err
	}
	return l.copy.Flush(0)
}

func (l *changelog) close() {
	if l.copy != nil {
		l.copy.Close()
		l.copy = nil
	}
}
