package kafka

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// The buckets of a Latency: the first upper bound is firstBucket, and each following one
// doubles.
const (
	firstBucket    = 128 * time.Microsecond
	latencyBuckets = 19 // up to 34 s
)

// Latency is a histogram of the time from reading a request to encoding its answer. It
// may be used from any goroutine.
type Latency struct {
	counts [latencyBuckets + 1]atomic.Uint64 // the last has no upper bound
	micros atomic.Int64                      // total time in microseconds; nanoseconds would overflow with long polls
}

func (l *Latency) observe(d time.Duration) {
	l.counts[min(bits.Len64(uint64(max(d-1, 0)/firstBucket)), latencyBuckets)].Add(1)
	l.micros.Add(d.Microseconds())
}

// Read returns the number of requests, their total time in seconds, and the cumulative count
// for each upper bound in seconds.
func (l *Latency) Read() (count uint64, sum float64, buckets map[float64]uint64) {
	buckets = make(map[float64]uint64, latencyBuckets)
	for i := range latencyBuckets {
		count += l.counts[i].Load()
		buckets[float64((firstBucket<<i).Microseconds())/1e6] = count
	}
	return count + l.counts[latencyBuckets].Load(), float64(l.micros.Load()) / 1e6, buckets
}

// Latencies returns the histograms of Produce, which includes the sync, and of Fetch,
// which includes the wait that the client has asked for.
func (s *Server) Latencies() (produce, fetch *Latency) { return &s.produceTimes, &s.fetchTimes }
