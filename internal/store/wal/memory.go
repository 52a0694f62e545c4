package wal

import "sync"

// Memory is where a lane's chunks come from.
type Memory interface {
	// Take returns n bytes of arbitrary content, a multiple of pages that begins
	// on a page boundary.
	Take(n int) []byte
	// Give frees a buffer from Take, sliced to its used length.
	Give(b []byte)
	// Spare limits the freed bytes kept for reuse and returns how many are kept.
	Spare(most int64) int64
	// Rest releases all memory kept for reuse.
	Rest()
}

// heapMemory allocates chunks on the Go heap, mainly for tests and simulators: freed
// chunks are poisoned to expose use after free, and an abandoned lane does not leak.
type heapMemory struct {
	mu    sync.Mutex
	spare []byte
}

// poison is what heapMemory overwrites with: no valid frame, batch or length.
const poison = 0xDB

func (m *heapMemory) Take(n int) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	if b := m.spare; len(b) == n {
		m.spare = nil
		return b
	}
	return aligned(n)
}

func (m *heapMemory) Give(b []byte) {
	for i := range b {
		b[i] = poison
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spare = b[:cap(b)]
}

func (m *heapMemory) Spare(int64) int64 { return 0 } // one piece, whatever its size

func (m *heapMemory) Rest() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spare = nil
}

// Mapped allocates chunks outside the Go heap. Recent records are most of a busy
// server's memory, and the garbage collector would let the heap grow to twice that.
// Freed chunks are kept for reuse up to the Spare limit, and at least a few, because on
// a virtual machine fresh memory can cost more than all other work on a record. The
// rest is unmapped, so use after free crashes the process.
type Mapped struct {
	mu   sync.Mutex
	free [][]byte
	size int64 // of free, in bytes
	most int64 // limit on size
}

// Take implements Memory.
func (m *Mapped) Take(n int) []byte {
	m.mu.Lock()
	for i, b := range m.free {
		if len(b) == n {
			last := len(m.free) - 1
			m.free[i], m.free[last] = m.free[last], nil
			m.free = m.free[:last]
			m.size -= int64(n)
			m.mu.Unlock()
			return b
		}
	}
	m.mu.Unlock()
	return mapMemory(n)
}

// Give implements Memory.
func (m *Mapped) Give(b []byte) {
	b = b[:cap(b)]
	m.mu.Lock()
	if len(b) <= chunkBytes && m.size+int64(len(b)) <= max(m.most, spareChunks*chunkBytes) {
		m.free = append(m.free, b)
		m.size += int64(len(b))
		m.mu.Unlock()
		return
	}
	m.mu.Unlock()
	unmapMemory(b)
}

// Spare implements Memory.
func (m *Mapped) Spare(most int64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.most = most
	for most = max(most, spareChunks*chunkBytes); m.size > most; {
		last := len(m.free) - 1
		b := m.free[last]
		m.free[last], m.free = nil, m.free[:last]
		m.size -= int64(len(b))
		unmapMemory(b)
	}
	return m.size
}

// Rest implements Memory.
func (m *Mapped) Rest() {
	m.mu.Lock()
	free := m.free
	m.free, m.size = nil, 0
	m.mu.Unlock()
	for _, b := range free {
		unmapMemory(b)
	}
}
