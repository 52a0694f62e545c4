package membership

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestWhichDiskIsSlow(t *testing.T) {
	const ms = time.Millisecond
	type times = []time.Duration
	for _, c := range []struct {
		name        string
		own, others times // own repeats each second; 0 is a second without writes
		want        bool
	}{
		{"steadily slow", times{900 * ms}, times{ms, 2 * ms}, true},
		{"one of two slow disks", times{900 * ms}, times{900 * ms, ms}, true},
		{"slower, but fast enough", times{90 * ms}, times{ms, ms}, false},
		{"all are slow", times{900 * ms}, times{300 * ms, 400 * ms}, false},
		{"single stalls", times{ms, ms, 9000 * ms}, times{ms, ms}, false},
		{"too few writes", times{0, 0, 0, 900 * ms}, times{ms, ms}, false},
		{"nothing to compare with", times{900 * ms}, nil, false},
	} {
		d, now := slowness{}, time.Unix(1e9, 0)
		for i := range 60 {
			now = now.Add(time.Second)
			d.add(c.own[i%len(c.own)], now)
			d.judge(c.others, now)
		}
		if d.slow(now) != c.want {
			t.Errorf("%s: slow is %v", c.name, !c.want)
		}
	}
}

func TestRelapsesLengthenTheWait(t *testing.T) {
	d, now := slowness{}, time.Unix(1e9, 0)
	for _, minutes := range []struct{ pause, wait int }{{0, 1}, {2, 2}, {1, 2}, {3, 4}, {5, 8}, {9, 16}, {17, 30}, {31, 30}, {61, 1}} {
		now = now.Add(time.Duration(minutes.pause) * time.Minute)
		for range leastWriteSamples {
			d.add(time.Second, now)
		}
		d.judge([]time.Duration{time.Millisecond}, now)
		if end := now.Add(time.Duration(minutes.wait) * time.Minute); !d.slow(end.Add(-time.Second)) || d.slow(end) {
			t.Fatalf("after a pause of %d minutes the wait is %v", minutes.pause, d.wait)
		}
	}
}

func TestMajorityFull(t *testing.T) {
	// Each letter is a voter: r has room, f is full, and - is silent.
	reports := map[byte]*report{'r': {}, 'f': {condition: condition{Full: true}}}
	for voters, want := range map[string]bool{"rrr": false, "rrf": false, "r--": false, "rff": true, "rf-": true, "fff": true} {
		if got := majorityFull(nodeIDs{1, 2, 3}, func(n record.NodeID) *report { return reports[voters[n-1]] }); got != want {
			t.Errorf("%s: %v", voters, got)
		}
	}
}
