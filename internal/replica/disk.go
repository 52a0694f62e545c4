package replica

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// A slow or hung disk must not stall groups whose other members are healthy. Loops with
// replicated groups never block on the disk (Host.Run), so heartbeats continue. If no write
// completes for a while, this node transfers its leaderships, which needs no local write. If
// the disk stays hung while the other members make progress, the process exits so that its
// supervisor notices.
//
// Time is counted in the loop's ticks, so that a paused process is not mistaken for a hung
// disk.

// waited records that writes have completed.
func (l *loop) waited(writes int) {
	l.writing -= writes
	l.stalled.Store(0)
}

// watchDisk checks for a stalled disk on every tick.
func (l *loop) watchDisk() {
	if l.writing == 0 {
		return
	}
	n := l.stalled.Add(1)
	if n < slowDiskTicks {
		return
	}
	if n == slowDiskTicks {
		l.host.logger.Warn("disk writes are stalled: transferring leadership to other nodes", "for", slowDiskTicks*tickInterval)
	}
	for _, g := range l.groups {
		if g.isLeader && g.handing == nil && !g.stopped {
			g.handOver(cmp.Or(g.successor(l.host.disk.mayLead), g.successor(func(MemberID) bool { return true })), func(error) {})
		}
	}
	if n >= hungDiskTicks && l.left() {
		l.host.fail(ErrDiskHangs)
	}
}

// left reports whether this node is left behind: some group has committed entries that this
// node could not write.
func (l *loop) left() bool {
	for _, g := range l.groups {
		if !g.stopped && g.node != nil && g.node.BasicStatus().GetCommit() > uint64(g.durable) {
			return true
		}
	}
	return false
}

// Stalled returns how long pending writes have made no progress, in steps of 100 ms; 0
// if healthy. It is tracked only while there are replicated groups. Any goroutine may
// call it.
func (h *Host) Stalled() time.Duration {
	var most int64
	for _, l := range h.loops {
		most = max(most, l.stalled.Load())
	}
	return time.Duration(most) * tickInterval
}

// diskWatch holds what a host knows about its own disk and the other nodes'. It is safe for concurrent use.
type diskWatch struct {
	mu sync.Mutex
	// writes counts the appends since TakeWriteTime, and total is the sum of their durations.
	writes  int
	total   time.Duration
	avoided []record.NodeID
}

func (d *diskWatch) wrote(took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writes++
	d.total += took
}

func (d *diskWatch) mayLead(m MemberID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.Contains(d.avoided, m.Node())
}

// TakeWriteTime returns the mean time from an append until it was durable, among the appends since the
// last call, or 0 if there were none. It is measured only while there are replicated groups.
func (h *Host) TakeWriteTime() time.Duration {
	d := &h.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	mean := d.total / time.Duration(max(d.writes, 1))
	d.writes, d.total = 0, 0
	return mean
}

// AvoidSuccessors names the nodes that get the leaderships of a stalled disk only if there is no other
// voter. It takes ownership of the slice. Any goroutine may call it.
func (h *Host) AvoidSuccessors(nodes []record.NodeID) {
	h.disk.mu.Lock()
	defer h.disk.mu.Unlock()
	h.disk.avoided = nodes
}
