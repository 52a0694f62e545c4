package store

import (
	"errors"
	"fmt"
	"sync/atomic"
)

// ErrMemory reports that a query needs more memory than it may have.
var ErrMemory = errors.New("the query needs more memory than the setting sql.memory leaves it")

// Memory is the limit that all queries of a node share. It is safe for concurrent use.
//
// Memory that cannot be evicted, such as that of clients' queries, may take half of the limit.
// While the total is above the limit, each State that has more than an equal share evicts.
type Memory struct {
	limit   int64
	used    atomic.Int64 // includes pinned
	pinned  atomic.Int64
	states  atomic.Int64 // the open States that can evict
	pressed atomic.Bool
}

// NewMemory returns a limit of the given number of bytes.
func NewMemory(limit int64) *Memory { return &Memory{limit: limit} }

// Limit returns the limit in bytes.
func (m *Memory) Limit() int64 { return m.limit }

// Used returns the bytes in use.
func (m *Memory) Used() int64 { return m.used.Load() }

// Pin counts bytes that cannot be evicted, or releases them if the number is negative. It
// returns an error that wraps ErrMemory if they exceed the limit; they are counted even then.
func (m *Memory) Pin(bytes int64) error {
	m.used.Add(bytes)
	if m.pinned.Add(bytes) > m.limit/2 && bytes > 0 {
		return fmt.Errorf("%w (%d bytes for all queries that clients wait for): narrow the query, or raise the setting",
			ErrMemory, m.limit/2)
	}
	return nil
}

// SetPressed says whether the node is short of memory. While it is, the States that can evict get a quarter of
// their usual room.
func (m *Memory) SetPressed(pressed bool) { m.pressed.Store(pressed) }

// room returns the bytes for all that can be evicted or flushed, and the pinned bytes that are within their limit.
func (m *Memory) room() (evictable, pinned int64) {
	pinned = min(m.pinned.Load(), m.limit/2)
	if m.pressed.Load() {
		return (m.limit - pinned) / 4, pinned
	}
	return m.limit - pinned, pinned
}

func (m *Memory) short() bool {
	evictable, pinned := m.room()
	return m.used.Load() > evictable+pinned
}

// share returns the bytes that each State may keep while memory is short. A quarter of what is
// not pinned is left for the changes that Copies gather.
func (m *Memory) share() int64 {
	evictable, _ := m.room()
	return evictable / 4 * 3 / max(m.states.Load(), 1)
}
