package store

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// This file frees idle caches: the read cache (pieces) when no file is read, and the cache of
// recent records (the tail) when no record is written or read. An idle server thus shrinks,
// whatever its earlier load.

// resting holds the timers that free idle caches.
type resting struct {
	watched atomic.Bool // evictIdleTail is scheduled
	// The end of the WAL and the count of bytes read from memory, as of the last call of
	// evictIdleTail. Only that method accesses these fields.
	end  wal.Position
	read uint64
	idle time.Duration // for how long neither has changed

	mu     sync.Mutex
	timers [3]clock.Timer // timers for evictIdleTail, evictIdlePieces and unmapIdle
	closed bool
}

const (
	timerTail = iota
	timerPieces
	timerMappings
)

// later runs f after d. Closing the store stops the timer, which would otherwise keep
// the store's memory reachable.
func (r *resting) later(c clock.Clock, timer int, d time.Duration, f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.timers[timer] = c.AfterFunc(d, f)
	}
}

func (r *resting) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, t := range r.timers {
		if t != nil {
			t.Stop()
		}
	}
}

// watchTail arms the tail's idle timer. It is called after each write.
func (s *Store) watchTail() {
	if !s.resting.watched.Load() && s.resting.watched.CompareAndSwap(false, true) {
		s.resting.later(s.o.Clock, timerTail, tailIdleTimeout, s.evictIdleTail)
	}
}

// evictIdleTail evicts the tail if it was neither written nor read since the last call. A backlog stays for longer.
func (s *Store) evictIdleTail() {
	end, read := s.wal.End(), s.stats.TailReads.Load()
	if end != s.resting.end || read != s.resting.read {
		s.resting.end, s.resting.read, s.resting.idle = end, read, 0
		s.resting.later(s.o.Clock, timerTail, tailIdleTimeout, s.evictIdleTail)
		return
	}
	s.resting.idle += tailIdleTimeout
	if s.resting.idle < backlogIdleTimeout && s.cache.Usage().Chunks > 2*s.o.TailBytes {
		s.cache.FreeSpare()
		s.resting.later(s.o.Clock, timerTail, tailIdleTimeout, s.evictIdleTail)
		return
	}
	s.resting.watched.Store(false)
	s.wal.ClearCache()
}

// evictIdlePieces frees the piece cache if it is idle, and otherwise rearms its timer.
func (s *Store) evictIdlePieces() {
	if s.pieces.rest() {
		s.resting.later(s.o.Clock, timerPieces, piecesIdleTimeout, s.evictIdlePieces)
	}
}

// GiveBack frees the read caches. They refill as records are written and read.
func (s *Store) GiveBack() {
	s.wal.ClearCache()
	s.pieces.mu.Lock()
	defer s.pieces.mu.Unlock()
	s.pieces.empty()
}
