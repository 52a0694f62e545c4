package replica

import (
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/polylog-mq/polylog/internal/record"
)

// A snapshot transfers only the records above those that the receiving member already has. If
// compaction had removed a tombstone from the transferred records, that member would keep the
// deleted key forever. So no member removes a tombstone before all members have it (ADR 11).
// The leader determines the log time up to which all members have the log, and sends that time
// in its heartbeats' Index field, which Raft leaves unused.

// replicated tracks the part of the log that all members have.
type replicated struct {
	// r.until is a stamp (see header) such that every member has all entries before it.
	until record.LogTime
	// Once every member has the entry at r.index, the leader sets r.until to r.time.
	index record.Index
	time  record.LogTime
}

// resetReplicated sets replicated.until at a start or after a membership change. For a sole
// member it becomes unbounded; otherwise it is capped at the given limit.
func (g *Group) resetReplicated(limit record.LogTime) {
	g.replicated = replicated{until: min(g.replicated.until, limit)}
	if g.alone() {
		g.replicated.until = math.MaxInt64
	}
	g.keepTombstones()
}

// keepTombstones tells the store which tombstones to keep. While a base is being copied it keeps
// all of them, because the base may already hold the records that they delete.
func (g *Group) keepTombstones() {
	from := max(g.replicated.until-g.last.offset, 0) // the store compares it with log time
	if g.openBases > 0 {
		from = 0
	}
	g.log.log.KeepTombstones(from)
}

// raiseReplicated notes that every member has all entries before a log time.
func (g *Group) raiseReplicated(t record.LogTime) {
	if t > g.replicated.until {
		g.replicated.until = t
		g.keepTombstones()
	}
}

// checkReplicated advances replicated.until as far as the leader's view of the members' logs
// allows.
func (g *Group) checkReplicated() {
	r, all := &g.replicated, true
	g.node.WithProgress(func(_ uint64, _ raft.ProgressType, p tracker.Progress) {
		all = all && p.Match >= uint64(r.index)
	})
	if all {
		g.raiseReplicated(r.time)
		r.index, r.time = g.Applied(), g.last.stamp
	}
}
