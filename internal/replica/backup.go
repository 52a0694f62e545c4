package replica

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// Backup is what a host asks the node's backup. The methods are called from every loop, and must
// be cheap.
type Backup interface {
	// NeedsLogAfter returns the index after which the backup may still need a group's log. ok is
	// false if there is no backup.
	NeedsLogAfter(g record.ShardID) (i record.Index, ok bool)
	// HoldsExpiry reports whether new entries must have Entry.Hold set.
	HoldsExpiry() bool
}

// SetBackup connects the host to the node's backup. It must be called before the first step.
func (h *Host) SetBackup(b Backup) { h.backup = b }

// StartCheckpoint starts a checkpoint of all groups, unless one is in progress. Any goroutine
// may call it.
func (h *Host) StartCheckpoint() { h.startCut() }

// pausedAfterRestore reports whether the backup suspends expiry.
func (h *Host) pausedAfterRestore() bool { return h.backup != nil && h.backup.HoldsExpiry() }

// keepForBackup lowers the index up to which the log is to be compacted, so that the entries
// that are not in the bucket yet are kept. It keeps a bounded amount, and nothing on a full disk;
// a backup that has lost entries starts again with a new base.
func (g *Group) keepForBackup(to record.Index) record.Index {
	if g.host.backup == nil {
		return to
	}
	after, ok := g.host.backup.NeedsLogAfter(g.id)
	if !ok || after >= to {
		return to
	}
	return min(to, max(after, g.beyondBackupLimit(1)))
}

// beyondBackupLimit returns the last index that is too old to be kept for the backup, if the
// limits are divided by the given number. Any goroutine may call it.
func (g *Group) beyondBackupLimit(divisor int64) record.Index {
	st, applied := g.host.repairs.store, g.Applied()
	health := st.Health()
	if health.State >= store.DiskFull {
		return applied
	}
	bytes := int64(maxBackupLogBytes)
	if health.Total > 0 {
		bytes = min(bytes, int64(health.Total/backupDiskShare))
	}
	return max(st.CompactBeyond(g.id, bytes/divisor), applied-min(applied, record.Index(maxBackupLogEntries/divisor)))
}

// LogAtRisk reports whether the entries after an index have used up a quarter of what the group
// keeps for the backup, so that they should be uploaded now. Any goroutine may call it.
func (g *Group) LogAtRisk(after record.Index) bool { return g.beyondBackupLimit(4) > after }
