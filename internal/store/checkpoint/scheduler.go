package checkpoint

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// scheduler runs one Pebble compaction at a time. It runs none after the database has failed,
// because the failing compaction would be retried forever. Pebble's default scheduler polls ten
// times a second; this one acts only on requests and completions.
type scheduler struct {
	log *logger
	db  pebble.DBForCompaction // lock order: db's locks, then mu

	mu      sync.Mutex
	running bool // a compaction is running, or Done is starting one
	refused bool // a request was refused and must be retried
	closed  bool
	asking  int // number of calls into db in progress
	idle    *sync.Cond
}

func newScheduler(l *logger) *scheduler {
	s := &scheduler{log: l}
	s.idle = sync.NewCond(&s.mu)
	return s
}

// Register implements pebble.CompactionScheduler.
func (s *scheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

// Unregister waits until no call into the database is in progress.
func (s *scheduler) Unregister() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for s.asking > 0 {
		s.idle.Wait()
	}
}

// TrySchedule grants or refuses the database's request to compact.
func (s *scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running || s.over() {
		s.refused = true
		return false, nil
	}
	s.running = true
	return true, s
}

// over reports whether compactions have stopped permanently. s.mu is held.
func (s *scheduler) over() bool { return s.closed || s.log.hasFailed() }

// UpdateGetAllowedWithoutPermission does nothing: the concurrency limit never changes.
func (s *scheduler) UpdateGetAllowedWithoutPermission() {}

// Done ends a compaction and begins the next, if the database has one.
func (s *scheduler) Done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Loop, because the database does not repeat a request that was refused during the call of
	// s.begin.
	for s.refused = true; s.refused && !s.over(); {
		s.refused = false
		if s.begin() {
			return
		}
	}
	s.running = false
}

// begin asks the database to start a compaction and reports whether it did. s.mu is
// held, and released during the call.
func (s *scheduler) begin() bool {
	s.asking++
	s.mu.Unlock()
	waiting, _ := s.db.GetWaitingCompaction()
	begun := waiting && s.db.Schedule(s)
	s.mu.Lock()
	s.asking--
	s.idle.Broadcast()
	return begun
}

// Started does nothing; only schedulers that ration CPU time need it.
func (s *scheduler) Started() {}

// MeasureCPU does nothing, like Started.
func (s *scheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats does nothing, like Started.
func (s *scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
