//go:build !linux || portable

package store

// memory is a block of the heap.
type memory struct{ b []byte }

func newMemory(n int64) *memory { return &memory{make([]byte, n)} }

func (m *memory) rest([]byte) {}
