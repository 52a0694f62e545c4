package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// watermark keeps the process from exhausting the machine's memory: above the limit records are
// refused, as when the disk is full. It counts resident memory, since the log's buffers are
// outside Go's heap. It releases all the memory it can before refusing any record.
//
// Memory that requests and responses have reserved does not count toward the limit. The memory
// budget already bounds it, and an admitted request frees its memory only when its records are
// accepted.
type watermark struct {
	readFile func(string) ([]byte, error)
	giveBack func()
	cached   func() int64 // reclaimable bytes, which do not count
	mapped   func() int64 // bytes of mapped data files, whose resident pages do not count either
	budget   *budget.Budget
	log      *slog.Logger
	total    uint64 // bytes of memory of the machine or container; 0 if unknown

	mu    sync.Mutex // held during w.look
	again time.Time  // the earliest time for the next giveBack
	last  atomic.Pointer[shard.Memory]
	waits int64     // the budget's wait count when the last overload ended
	quiet int       // consecutive checks that found the budget unused
	jobs  sheddable // nil until the node runs jobs
	// lowest is the least usage since afterAllocation last released memory. graceEnds is as in graceTime.
	lowest    uint64
	graceEnds time.Time
}

// sheddable is the part of job.Runtime through which jobs give way before producers are refused.
type sheddable interface {
	SetPressed(pressed bool)
	Suspendable() *job.Job
	Suspend(j *job.Job)
	ResumeOne()
}

// govern makes the checks apply to jobs.
func (w *watermark) govern(jobs sheddable) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.jobs = jobs
}

func newWatermark(readFile func(string) ([]byte, error), giveBack func(), cached func() int64, log *slog.Logger) *watermark {
	w := &watermark{
		readFile: readFile,
		giveBack: giveBack,
		cached:   cached,
		mapped:   func() int64 { return 0 },
		log:      log,
		total:    machineMemory(readFile),
	}
	if n := uint64(containerMemory(readFile)); n > 0 && (w.total == 0 || n < w.total) {
		w.total = n
	}
	w.last.Store(new(shard.Memory))
	w.budget = budget.New(budget.DefaultLimit, log)
	return w
}

// now returns the latest measurement. Safe from any goroutine.
func (w *watermark) now() shard.Memory { return *w.last.Load() }

// set changes the limit with immediate effect.
func (w *watermark) set(to config.Amount) error {
	limit, err := to.Of(w.total)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	m := w.now()
	m.Limit = limit
	w.last.Store(&m)
	pacedLimit.Store(w.planned(limit))
	w.budget.SetLimit(budget.LimitFor(w.planned(limit)))
	w.look()
	return nil
}

// planned returns the bytes that the budget is derived from: the lowest of the alarm's limit,
// the machine's memory and the collector's limit, or 0 if none is known.
func (w *watermark) planned(limit uint64) (least uint64) {
	for _, n := range [...]uint64{limit, w.total, uint64(debug.SetMemoryLimit(-1))} { // SetMemoryLimit(-1) only reads the limit
		if n > 1 && n < math.MaxInt64 && (least == 0 || n < least) { // a limit of 0% gives 1, and is meant only to block publishers
			least = n
		}
	}
	return least
}

// watch checks memory periodically until ctx is done.
func (w *watermark) watch(ctx context.Context) {
	t := time.NewTicker(memoryLooks)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			w.mu.Lock()
			if w.overloadEnded() {
				runtime.GC() // a sync.Pool is emptied by the second collection
				debug.FreeOSMemory()
			}
			w.look()
			w.mu.Unlock()
		}
	}
}

// overloadEnded returns true once after each overload: clients had to wait for the memory
// budget, and the budget has been unused since. The caller then forces a garbage collection,
// which an idle server would not run for minutes. The caller holds mu.
func (w *watermark) overloadEnded() bool {
	requests, answers := w.budget.Usage()
	waits := requests.Waits + answers.Waits
	w.quiet++
	if waits == w.waits || requests.Reserved+answers.Reserved > 0 {
		w.quiet = 0
	}
	if w.quiet < quietLooks {
		return false
	}
	w.waits = waits
	return true
}

// look measures memory and updates the alarm. The caller holds mu.
func (w *watermark) look() {
	m := w.now()
	m.Used, m.Cache = w.used()
	largest, suspends := w.jobToSuspend(m), false
	if began := time.Now(); (w.exceeded(m) || largest != nil) && !began.Before(w.again) {
		w.giveBack()
		w.again = began.Add(memoryRelief * time.Since(began))
		m.Used, m.Cache = w.used()
		suspends = largest != nil && w.above(m, suspendPercent) // only now is it known not to be garbage
	}
	w.lowest = min(w.lowest, m.Used)
	if largest != nil {
		w.graceEnds = time.Now().Add(graceTime)
	}
	was := m.Low
	m.Low = w.exceeded(m) && (was || !w.inGrace(m))
	if w.jobs != nil {
		w.jobs.SetPressed(w.above(m, pressedPercent))
		if suspends {
			w.jobs.Suspend(largest)
			w.again = time.Time{} // the next check must release the job's memory before it raises the alarm
		} else if !w.exceeded(m) && largest == nil {
			w.jobs.ResumeOne()
		}
	}
	w.last.Store(&m)
	switch {
	case m.Low && !was:
		w.log.Error("memory use is above the limit: records are refused until it falls, unless other nodes take the shards over; "+
			"reads, commits and deletes continue",
			"used-bytes", m.Used, "limit-bytes", m.Limit)
	case was && !m.Low:
		w.log.Info("memory use is below the limit: records are accepted again", "used-bytes", m.Used, "limit-bytes", m.Limit)
	}
}

// inGrace reports whether the alarm should wait, because jobs are giving way. The local store and the log hold
// their large values for a while after they have stopped.
func (w *watermark) inGrace(m shard.Memory) bool {
	return time.Now().Before(w.graceEnds) && !w.above(m, gracePercent) &&
		(w.total == 0 || float64(m.Used+m.Cache) < float64(w.total)*memoryShare)
}

// afterAllocation implements job.MemoryLimits.Check. It costs a collection only if usage is high and has grown,
// so jobs keep their speed beside memory that is in steady use.
func (w *watermark) afterAllocation() {
	w.mu.Lock()
	defer w.mu.Unlock()
	m := w.now()
	m.Used, m.Cache = w.used()
	if m.Low || !w.above(m, collectPercent) || m.Used < w.lowest+m.Limit/memorySlack {
		return
	}
	w.giveBack()
	m.Used, m.Cache = w.used()
	w.lowest, w.graceEnds = m.Used, time.Now().Add(graceTime)
	if w.above(m, pressedPercent) {
		w.again = time.Time{}
		w.look()
	}
}

// jobToSuspend returns the job that must give way unless memory can be released otherwise, or nil. A limit of
// 0% is meant only to block publishers.
func (w *watermark) jobToSuspend(m shard.Memory) *job.Job {
	if w.jobs == nil || m.Limit == 1 || !w.above(m, suspendPercent) {
		return nil
	}
	return w.jobs.Suspendable()
}

// above reports whether usage is above a percentage of the limit.
func (w *watermark) above(m shard.Memory, percent uint64) bool {
	return m.Limit > 0 && w.unreserved(m) > m.Limit/100*percent
}

// exceeded reports whether usage is above the limit, with hysteresis against flapping.
func (w *watermark) exceeded(m shard.Memory) bool {
	limit := m.Limit
	if m.Low {
		limit -= limit / memorySlack
	}
	return m.Limit > 0 && w.unreserved(m) > limit
}

// unreserved returns the bytes that count toward the limit.
func (w *watermark) unreserved(m shard.Memory) uint64 {
	requests, answers := w.budget.Usage()
	reserved := min(uint64(max(requests.Reserved+answers.Reserved, 0)), m.Used/8*7) // reserved memory may not be allocated yet
	return m.Used - reserved
}

// used returns the process's resident bytes without the cache, and the size of the cache.
func (w *watermark) used() (used, cache uint64) {
	all := w.resident()
	cache = min(uint64(w.cached()), all)
	return all - cache, cache
}

// resident returns the process's resident bytes without mapped data files, or the Go runtime's share if the
// system does not report them.
func (w *watermark) resident() uint64 {
	if text, err := w.readFile("/proc/self/statm"); err == nil {
		var size, resident, ofFiles uint64 // in pages
		if n, _ := fmt.Sscan(string(text), &size, &resident, &ofFiles); n > 1 {
			page := uint64(os.Getpagesize())
			return resident*page - min(min(ofFiles, resident)*page, uint64(w.mapped()))
		}
	}
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64() - sample[1].Value.Uint64()
}

// machineMemory returns the machine's memory in bytes, or 0 if it is unknown.
func machineMemory(readFile func(string) ([]byte, error)) uint64 {
	text, err := readFile("/proc/meminfo")
	if err != nil {
		return installedMemory()
	}
	line, _, _ := strings.Cut(string(text), "\n")
	f := strings.Fields(line) // MemTotal: 16384 kB
	if len(f) < 2 || f[0] != "MemTotal:" {
		return 0
	}
	kib, _ := strconv.ParseUint(f[1], 10, 64)
	return kib << 10
}

// Budget returns the memory budget of requests and answers.
func (s *Server) Budget() *budget.Budget { return s.memory.budget }

// giveBack releases caches and garbage to the operating system.
func (s *Server) giveBack() {
	if st := s.Store(); st != nil {
		st.GiveBack()
	}
	debug.FreeOSMemory()
}

// cached returns the bytes of recent records in memory.
func (s *Server) cached() int64 {
	if st := s.Store(); st != nil {
		return st.Cached()
	}
	return 0
}

// mapped returns the bytes of the data files that are mapped.
func (s *Server) mapped() int64 {
	if st := s.Store(); st != nil {
		return st.Mapped()
	}
	return 0
}

// Set changes a setting until the server stops. Only memory.refuse-above can be changed.
func (s *Server) Set(key, value string) error {
	if err := config.CheckKey(key); err != nil {
		return err
	}
	if key != "memory.refuse-above" {
		return fmt.Errorf("%w: %s", ErrFixed, key)
	}
	if err := s.memory.set(config.Amount(value)); err != nil {
		return err
	}
	s.changed.Store(key, value)
	return nil
}

// Changed returns what Set has changed, by key.
func (s *Server) Changed() map[string]string {
	all := map[string]string{}
	s.changed.Range(func(key, value any) bool {
		all[key.(string)] = value.(string)
		return true
	})
	return all
}

// ErrFixed is returned for a setting that cannot be changed without a restart.
var ErrFixed = errors.New("this setting cannot be changed without a restart")
