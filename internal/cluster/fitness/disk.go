package fitness

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// disk is the evidence on a node's disk (ADR 69).
type disk struct {
	// writes holds the samples of the last writeWindow that have a write time.
	writes []writeSample
	slow   probation
}

type writeSample struct {
	at   time.Time
	mean time.Duration
}

func (d *disk) judge(s *Sample) Verdict {
	d.writes = slices.DeleteFunc(d.writes, func(w writeSample) bool { return s.At.Sub(w.at).Abs() >= writeWindow })
	if s.WriteTime > 0 {
		d.writes = append(d.writes, writeSample{s.At, s.WriteTime})
		if d.slowerThan(s.Peers) {
			d.noteSlow(s.At)
		}
	}
	// If all disks hang, as during a pause of shared storage, the clients would fare no better elsewhere.
	works := func(p Peer) bool { return p.takesClients() && !p.Verdict.Has(StalledDisk) }
	hung := s.Stalled >= hungAfter && !s.OnlyVoter && slices.ContainsFunc(s.Peers, works)
	return SlowDisk.If(d.slow.lasts(s.At)) | StalledDisk.If(s.Stalled >= StallLimit) | HungDisk.If(hung)
}

func (d *disk) noteSlow(now time.Time) {
	w := slowed
	if fault.On(fault.SlowLeaderFlaps) {
		w.longest = w.first
	}
	d.slow.note(w, now)
}

// slowerThan reports whether the disk is steadily slower than those of the peers.
func (d *disk) slowerThan(peers []Peer) bool {
	own := d.writeTime()
	if own <= SlowWrite {
		return false
	}
	var others []time.Duration
	for _, p := range peers {
		if p.WriteTime > 0 {
			others = append(others, p.WriteTime)
		}
	}
	return len(others) > 0 && own > SlowFactor*lowerMedian(others)
}

// writeTime returns the typical time of a write, 0 if there were too few. It is a median, so that one
// stall or a paused process does not count.
func (d *disk) writeTime() time.Duration {
	if len(d.writes) < leastWriteSamples {
		return 0
	}
	means := make([]time.Duration, len(d.writes))
	for i, w := range d.writes {
		means[i] = w.mean
	}
	return lowerMedian(means)
}

// lowerMedian sorts its argument, which must not be empty.
func lowerMedian(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[(len(times)-1)/2]
}
