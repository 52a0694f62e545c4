package replica

import "time"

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
			g.handOver(g.successor(func(MemberID) bool { return true }), func(error) {})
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
