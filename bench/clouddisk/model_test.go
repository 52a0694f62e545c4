package clouddisk

import (
	"testing"
	"time"
)

func TestRequestsShareBandwidthAndOverlapLatency(t *testing.T) {
	const ms, perMs = time.Millisecond, Bandwidth / 1000
	var q queue
	start := time.Unix(1, 0)
	for _, r := range []struct {
		name       string
		arrives    time.Duration
		bytes      int
		completion time.Duration
	}{
		{"on an idle disk", 0, 2 * perMs, 3 * ms},
		{"behind the first transfer, but not behind its latency", 0, perMs, 4 * ms},
		{"during the second request's latency", 3 * ms, perMs, 5 * ms},
		{"after a pause, which earns no burst", 100 * ms, 8 * perMs, 109 * ms},
	} {
		if got := q.admit(start.Add(r.arrives), r.bytes).Sub(start); got != r.completion {
			t.Errorf("%s: completes after %v, want %v", r.name, got, r.completion)
		}
	}
}
