package store

import (
	"cmp"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// disk is the result of the last free-space check.
type disk struct {
	mu                sync.Mutex
	free, used, total uint64 // 0: unknown
	state             HealthState

	looked atomic.Int64 // monotonic time of Health's last check
	// staleAt is the value of Stats.Appended at which Health checks again, however recent the check is.
	staleAt atomic.Uint64
}

// LookAtDisk checks the free disk space. Health and Run call it periodically; a simulator calls
// it directly. If the WAL, the segments and the checkpoint are on different disks, the fullest
// disk determines the state.
func (s *Store) LookAtDisk() {
	d := &s.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.state
	d.free, d.total, d.state = 0, 0, Healthy
	var u vfs.DiskUsage
	for _, dir := range [...]string{s.walDir(), s.segmentDir(), s.stateDir()} {
		next, err := s.o.FS.GetDiskUsage(dir)
		if err != nil || next.TotalBytes == 0 {
			continue
		}
		if state := s.o.judge(next, before); d.total == 0 || state > d.state || state == d.state && next.AvailBytes < d.free {
			d.free, d.total, d.state, u = next.AvailBytes, next.TotalBytes, state, next
		}
	}
	d.staleAt.Store(s.stats.Appended.Load() + max(cmp.Or(d.free, roomUnknown)/staleShare, minStaleBytes))
	if d.used = u.UsedBytes; d.state != before {
		s.report(d.state, u)
		s.wakeRewriter() // the rewriter reclaims space
	}
}

// report logs a change of the disk's state.
func (s *Store) report(now HealthState, u vfs.DiskUsage) {
	log := s.o.Logger.With("free-bytes", u.AvailBytes, "total-bytes", u.TotalBytes)
	switch now {
	case DiskFull:
		log.Error("the disk is full: records are refused until there is room again; reads, commits and deletes go on")
	case DiskWarn:
		log.Warn("the disk is filling up")
	default:
		log.Info("the disk has room again")
	}
}

// judge classifies the disk's free space, with hysteresis so that the state does not
// flap.
func (o *Options) judge(u vfs.DiskUsage, before HealthState) HealthState {
	full := o.fullBelow(u.TotalBytes)
	warn := max(full, cmp.Or(o.WarnBelow, min(u.TotalBytes/warnShare, warnBytes)))
	if before == DiskFull {
		full += full / 4
	}
	if before >= DiskWarn {
		warn += warn / 8
	}
	switch {
	case u.AvailBytes < full:
		return DiskFull
	case u.AvailBytes < warn:
		return DiskWarn
	}
	return Healthy
}

// fullBelow returns the free space below which a disk of the given size counts as full.
func (o *Options) fullBelow(total uint64) uint64 {
	return cmp.Or(o.FullBelow, min(total/fullShare, fullBytes))
}

// HasRoom reports whether an entry of the given size can be appended. Small entries always can:
// the WAL has a reserve file, and Health reports a full disk early. An entry that may need its
// own WAL file requires free space of largeRoom times its size, on top of the threshold for a
// full disk.
func (s *Store) HasRoom(entryBytes int) bool {
	if int64(entryBytes) <= s.o.WALFileSize/2 {
		return true
	}
	u, err := s.o.FS.GetDiskUsage(s.walDir())
	return err != nil || u.TotalBytes == 0 || u.AvailBytes >= s.o.fullBelow(u.TotalBytes)+largeRoom*uint64(entryBytes)
}

// TakesEntries reports whether this node should accept replicated entries. It returns false in
// three cases: writes are failing for lack of space; the WAL has used half of the last file
// that it can allocate; or free space is below half the threshold for a full disk. Refusing is
// safer, because a follower can catch up later, but a blocked write would stall all groups.
func (s *Store) TakesEntries() bool {
	if sp := s.wal.Space(); s.short.Load() || sp.Full && sp.Pool+sp.Reserve == 0 && sp.Active < s.o.WALFileSize/2 {
		return false
	}
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	return s.disk.total == 0 || s.disk.free >= s.o.fullBelow(s.disk.total)/2
}

// Health returns the store's health. It is cheap. Its disk figures are refreshed every
// diskInterval even without writes, since other programs may fill the disk, and sooner if writes
// have used a part of the free space.
func (s *Store) Health() Health {
	if err := s.Err(); err != nil {
		return Health{State: Dead, Err: err}
	}
	now, looked := int64(s.o.Clock.Mono()), s.disk.looked.Load()
	stale := now-looked >= int64(diskInterval) || s.stats.Appended.Load() > s.disk.staleAt.Load()
	if stale && s.disk.looked.CompareAndSwap(looked, now) {
		s.LookAtDisk()
	}
	h := Health{State: s.room(), Debt: math.Float64frombits(s.debt.Load())}
	s.disk.mu.Lock()
	h.Free, h.Used, h.Total = s.disk.free, s.disk.used, s.disk.total
	s.disk.mu.Unlock()
	h.FullBelow = s.o.fullBelow(h.Total)
	h.Room = max(int64(h.Free)+s.wal.Space().Pool-int64(h.FullBelow)-marginFiles*s.o.WALFileSize, 0)
	for _, d := range s.Damage() {
		unreadable := d.Checkpoint || len(d.Ranges) > 0
		if h.Damaged++; h.Damaged == 1 || unreadable && !h.Unreadable {
			h.FirstDamaged, h.Unreadable = d.Path, unreadable
		}
	}
	return h
}

// room returns the disk state, based on the last check and on failed writes.
func (s *Store) room() HealthState {
	if sp := s.wal.Space(); sp.Full && sp.Pool == 0 || s.ballast.spent.Load() {
		return DiskFull // the remaining space is for entries already accepted
	}
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	return s.disk.state
}

// weigh recomputes the rewrite debt after the set of files has changed.
func (s *Store) weigh() {
	_, cs := s.candidates()
	s.debt.Store(math.Float64bits(s.o.Rewriting.debt(cs)))
}
