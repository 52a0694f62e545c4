package kafka

import (
	"testing"
	"time"
)

func TestLatencyBuckets(t *testing.T) {
	var l Latency
	for _, d := range []time.Duration{0, firstBucket, firstBucket + 1, 2 * firstBucket, 3 * firstBucket, time.Hour} {
		l.observe(d)
	}
	count, sum, buckets := l.Read()
	if count != 6 || int(sum) != 3600 {
		t.Errorf("%d requests in %v s", count, sum)
	}
	for bound, want := range map[float64]uint64{0.000128: 2, 0.000256: 4, 0.000512: 5, 33.554432: 5} {
		if buckets[bound] != want {
			t.Errorf("%d took at most %v s, want %d", buckets[bound], bound, want)
		}
	}
}
