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
// earlier is cheap. With a small heap, collecting later saves work. GOGC, if set, takes
// precedence.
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
	live, scan := inUse()
	scan = max(scan, garbageBytes*uint64(runtime.GOMAXPROCS(0)/2)) // more cores make garbage faster
	if limit := pacedLimit.Load(); limit > 0 {
		scan = min(scan, limit/garbageDivisor)
	}
	p.adjust(percentFor(live, scan))
	if p.recheck != nil {
		p.recheck.Stop()
	}
	if delay <= lastPaceRecheck {
		p.recheck = time.AfterFunc(delay, func() { p.measure(2 * delay) })
	}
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

// inUse returns the bytes of the heap that the last collection found in use, and
// how many of them may hold pointers.
func inUse() (live, scan uint64) {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	metrics.Read(sample)
	for i, to := range []*uint64{&live, &scan} {
		if sample[i].Value.Kind() == metrics.KindUint64 {
			*to = sample[i].Value.Uint64()
		}
	}
	return live, scan
}
