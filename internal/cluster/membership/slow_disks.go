package membership

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// slowness decides whether this node's disk is steadily slower than the other nodes' (ADR 69). The zero
// value is ready to use.
type slowness struct {
	// samples holds the mean write times of the last writeWindow, one for each reportEvery with writes.
	samples   []writeSample
	sampledAt time.Time
	// The disk counts as slow for the time in wait after slowAt, when it was last measured as slow.
	slowAt time.Time
	wait   time.Duration
}

type writeSample struct {
	at   time.Time
	mean time.Duration
}

// add records the mean time of the writes since the last call, 0 if there were none.
func (d *slowness) add(mean time.Duration, now time.Time) {
	d.samples = slices.DeleteFunc(d.samples, func(s writeSample) bool { return now.Sub(s.at).Abs() >= writeWindow })
	d.sampledAt = now
	if mean > 0 {
		d.samples = append(d.samples, writeSample{now, mean})
	}
}

// writeTime returns the typical time of a write, 0 if there were too few. It is a median, so that one
// stall or a paused process does not count.
func (d *slowness) writeTime() time.Duration {
	if len(d.samples) < leastWriteSamples {
		return 0
	}
	means := make([]time.Duration, len(d.samples))
	for i, s := range d.samples {
		means[i] = s.mean
	}
	return lowerMedian(means)
}

// lowerMedian sorts its argument, which must not be empty.
func lowerMedian(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[(len(times)-1)/2]
}

// judge compares the disk with the other nodes' write times. A disk may be fast only because its node
// has stopped leading, so each relapse doubles the wait.
func (d *slowness) judge(others []time.Duration, now time.Time) {
	if own := d.writeTime(); own <= slowWrite || len(others) == 0 || own <= slowFactor*lowerMedian(others) {
		return
	}
	switch {
	case d.slow(now):
	case d.wait == 0 || now.Sub(d.slowAt) > d.wait+maxSlowWait || fault.On(fault.SlowLeaderFlaps):
		d.wait = minSlowWait
	default:
		d.wait = min(2*d.wait, maxSlowWait)
	}
	d.slowAt = now
}

func (d *slowness) slow(now time.Time) bool { return now.Sub(d.slowAt).Abs() < d.wait }

// diskSlow measures this node's disk if that is due, and reports whether it counts as slow.
func (m *Manager) diskSlow(s *member.Snapshot) bool {
	d, now := &m.slowness, m.env.Now()
	if now.Sub(d.sampledAt).Abs() >= reportEvery && !s.IsGateway(m.broker.NodeID()) {
		var others []time.Duration
		for _, id := range m.peerIDs {
			if r := m.reports.get(id); r != nil && r.WriteTime > 0 {
				others = append(others, r.WriteTime)
			}
		}
		d.add(m.host.TakeWriteTime(), now)
		d.judge(others, now)
	}
	return d.slow(now)
}

// slowDiskWarning names the first node with a steadily slow disk, and is "" if there is none.
func (s *Status) slowDiskWarning() string {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Slow {
			return fmt.Sprintf("the disk of node %d is slow: its writes have lately taken over %v, and %d times as long as the other nodes', "+
				"so it leads only shards that no other node can; check the disk", n.ID, slowWrite, slowFactor)
		}
	}
	return ""
}
