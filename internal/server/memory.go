package server

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"
)

// limitMemory sets the garbage collector's memory limit from the container's limit, so that it
// collects harder before the kernel kills the process. GOMEMLIMIT, if set, takes precedence.
func limitMemory(readFile func(string) ([]byte, error), env string) {
	if n := containerMemory(readFile); n > 0 && env == "" {
		debug.SetMemoryLimit(int64(float64(n) * memoryShare))
	}
}

func limitMemoryOfContainer() { limitMemory(readKernelFile, os.Getenv("GOMEMLIMIT")) }

// pace tunes the garbage collector to allow about garbageBytes of garbage, or the size
// of the scannable heap if that is larger, instead of Go's default, the size of the
// live heap. Most of the live heap is buffers, which need no scanning, so collecting
// earlier is cheap. With a small heap, collecting later saves work. A large heap that is
// stable, like that of many idle clients, is seldom collected, and needs little room for
// garbage. GOGC, if set, takes precedence.
func pace(env string) {
	if env == "" {
		pacer()
	}
}

// pacer starts the tuning once per process.
var pacer = sync.OnceFunc(func() { afterCollection(&pacing{percent: 100}) })

// pacedLimit is the memory limit of the process's server in bytes, or 0. Garbage counts toward the alarm, so a
// heap full of pointers must not double between collections.
var pacedLimit atomic.Uint64

// pacing holds the current GC percentage.
type pacing struct {
	mu      sync.Mutex
	percent int
	recheck *time.Timer
	calm    calm
}

// calm follows whether the process allocates little.
type calm struct {
	since     time.Time
	allocated uint64 // bytes that the process had allocated then
	lasts     bool   // it has allocated little in the last whole period
}

// note takes the total of allocated bytes, and reports whether less than most bytes were added in the last calmTime.
func (c *calm) note(now time.Time, allocated, most uint64) bool {
	if busy := allocated-c.allocated >= most; busy || now.Sub(c.since) >= calmTime {
		*c = calm{since: now, allocated: allocated, lasts: !busy}
	}
	return c.lasts
}

// afterCollection adjusts the GC percentage after every collection, through the cleanup
// of an unreachable object that it allocates each time.
func afterCollection(p *pacing) {
	type mark struct{ _ [64]byte }
	runtime.AddCleanup(new(mark), func(p *pacing) {
		afterCollection(p)
		p.measure(firstPaceRecheck)
	}, p)
}

// measure adjusts the percentage to the live heap, now and after delays that double. An object that is allocated
// during a collection survives it, so afterCollection misses that one. If a large message has started it, the
// percentage of the small heap would allow twice the message's size in garbage.
func (p *pacing) measure(delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	live, scan, allocated := heapUse()
	least := garbageBytes * uint64(max(runtime.GOMAXPROCS(0)/2, 1)) // more cores make garbage faster
	large := scan > 2*least
	if p.calm.note(time.Now(), allocated, least) && large {
		if p.percent > stableGarbage {
			go debug.FreeOSMemory() // the runtime alone would keep much of what the last burst has left
		}
		p.adjust(stableGarbage)
	} else {
		p.adjust(percentFor(live, boundGarbage(max(scan, least), live, pacedLimit.Load())))
	}
	if p.recheck != nil {
		p.recheck.Stop()
	}
	if delay <= lastPaceRecheck {
		p.recheck = time.AfterFunc(delay, func() { p.measure(2 * delay) })
	} else if large {
		p.recheck = time.AfterFunc(lastPaceRecheck, func() { p.measure(delay) })
	}
}

// boundGarbage lowers the bytes of garbage to what a memory limit, if any, allows beside the live heap.
func boundGarbage(garbage, live, limit uint64) uint64 {
	if limit == 0 {
		return garbage
	}
	return min(garbage, max(limit/garbageDivisor, (limit-min(live, limit))/roomDivisor))
}

// adjust sets the percentage anew if it is off by more than an eighth.
func (p *pacing) adjust(want int) {
	if d := want - p.percent; max(d, -d) > p.percent/8 {
		p.percent = want
		debug.SetGCPercent(want)
	}
}

// percentFor returns the GC percentage for a heap with the given number of live bytes, of which
// scan bytes may hold pointers.
func percentFor(live, scan uint64) int {
	return int(min(max(100*max(garbageBytes, scan)/max(live, 1), leastGarbage), mostGarbage))
}

// heapUse returns the bytes of the heap that the last collection found in use, how many bytes may hold pointers, and
// how many the process has allocated since its start.
func heapUse() (live, scan, allocated uint64) {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	for i, to := range []*uint64{&live, &scan, &allocated} {
		if sample[i].Value.Kind() == metrics.KindUint64 {
			*to = sample[i].Value.Uint64()
		}
	}
	return live, scan, allocated
}
