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
	free, used, total uint64      // 0: unknown
	state             HealthState // according to the free space alone
	logged            HealthState // the last state that was logged, reserves included
	loggedResumeAt    uint64      // the Health.ResumeAt that was logged with it

	looked atomic.Int64 // monotonic time of Health's last check
	// staleAt is the value of Stats.Appended at which Health checks again, however recent the check is.
	staleAt atomic.Uint64
}

// LookAtDisk checks the free disk space. Health and Run call it periodically; a simulator calls
// it directly. If the WAL, the segments and the checkpoint are on different disks, the fullest
// disk determines the state.
func (s *Store) LookAtDisk() {
	d, needs := &s.disk, s.reservesNeed()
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
	d.used = u.UsedBytes
	if d.state != before {
		s.wakeRewriter() // the rewriter reclaims space
	}
	if now, resumeAt := d.stateWith(needs), s.resumeAt(needs); now != d.logged || resumeAt > d.loggedResumeAt {
		d.logged, d.loggedResumeAt = now, resumeAt
		s.report(now, u, resumeAt)
	}
}

// report logs a change of the disk's state, or a rise of the free space that a full disk needs.
func (s *Store) report(now HealthState, u vfs.DiskUsage, resumeAt uint64) {
	log := s.o.Logger.With("free-bytes", u.AvailBytes, "total-bytes", u.TotalBytes)
	switch now {
	case DiskFull:
		log.Error("the disk is full: records are refused until there is room again; reads, commits and deletes go on", "resume-at-free-bytes", resumeAt)
	case DiskWarn:
		log.Warn("the disk is filling up")
	default:
		log.Info("the disk has room again")
	}
}

// warnBelow returns the free bytes below which a disk of the given size counts as filling up.
func (o *Options) warnBelow(total uint64) uint64 {
	return max(o.fullBelow(total), cmp.Or(o.WarnBelow, min(total/warnShare, warnBytes)))
}

// judge classifies the disk's free space, with hysteresis so that the state does not
// flap.
func (o *Options) judge(u vfs.DiskUsage, before HealthState) HealthState {
	full := o.fullBelow(u.TotalBytes)
	warn := o.warnBelow(u.TotalBytes)
	if before == DiskFull {
		full = fullUntil(full)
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

// fullUntil returns the free space that ends the state DiskFull, given the threshold that starts it.
func fullUntil(fullBelow uint64) uint64 { return fullBelow + fullBelow/4 }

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

// TakesEntries reports whether this node should accept replicated entries. It returns false if
// TakesVitalEntries does, or if free space is below half the threshold for a full disk. Refusing is
// safer, because a follower can catch up later, but a blocked write would stall all groups.
func (s *Store) TakesEntries() bool {
	if !s.TakesVitalEntries() {
		return false
	}
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	least := s.o.fullBelow(s.disk.total) / 2
	if s.lacksBallast() { // its space is for the checkpoints that free files
		least += uint64(s.sizing.ballast)
	}
	return s.disk.total == 0 || s.disk.free >= least
}

// TakesVitalEntries is TakesEntries for the few entries that may use the disk's reserve. It returns
// false if writes are failing for lack of space, or if the WAL has used half of the last file that it
// can allocate.
func (s *Store) TakesVitalEntries() bool {
	if s.stats.Appended.Load() > s.disk.staleAt.Load() {
		s.LookAtDisk()
	}
	sp := s.wal.Space()
	return !s.short.Load() && (!sp.Full || sp.Pool+sp.Reserve > 0 || sp.Active >= s.o.WALFileSize/2)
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
	h := Health{Debt: math.Float64frombits(s.debt.Load())}
	needs, pool := s.reservesNeed(), s.wal.Space().Pool
	s.disk.mu.Lock()
	h.State, h.ResumeAt = s.disk.stateWith(needs), s.resumeAt(needs)
	h.Free, h.Used, h.Total = s.disk.free, s.disk.used, s.disk.total
	s.disk.mu.Unlock()
	h.WarnBelow, h.FullBelow = s.o.warnBelow(h.Total), s.o.fullBelow(h.Total)
	if s.sizing.small && h.Total < smallDiskBytes && h.State != DiskFull {
		h.Reusable = min(uint64(pool), h.Used)
	}
	h.Room = max(int64(h.Free)+pool-int64(h.FullBelow)-marginFiles*s.o.WALFileSize, 0)
	for _, d := range s.Damage() {
		unreadable := d.Checkpoint || len(d.Ranges) > 0
		h.Damaged++
		if h.Damaged == 1 || unreadable && !h.Unreadable {
			h.FirstDamaged, h.Unreadable = d.Path, unreadable
		}
	}
	return h
}

// room returns the disk state, based on the last check and on failed writes.
func (s *Store) room() HealthState {
	needs := s.reservesNeed()
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	return s.disk.stateWith(needs)
}

// reservesNeed returns the free bytes that it takes to replace the WAL's next file and the ballast,
// if they are missing for lack of space, and otherwise 0.
func (s *Store) reservesNeed() (bytes uint64) {
	if sp := s.wal.Space(); sp.Full {
		bytes = uint64(sp.Needs)
	}
	if s.ballast.spent.Load() {
		bytes += s.roomForBallast()
	}
	return bytes
}

// stateWith returns the disk's state, given the result of reservesNeed. The caller holds d.mu.
func (d *disk) stateWith(needs uint64) HealthState {
	if needs > 0 {
		return DiskFull // the remaining space is for entries already accepted
	}
	return d.state
}

// resumeAt returns Health.ResumeAt, given the result of reservesNeed. The caller holds s.disk.mu.
func (s *Store) resumeAt(needs uint64) uint64 {
	if s.disk.state != DiskFull {
		return needs
	}
	return max(needs, fullUntil(s.o.fullBelow(s.disk.total)))
}

// weigh recomputes the rewrite debt after the set of files has changed.
func (s *Store) weigh() {
	_, cs := s.candidates()
	s.debt.Store(math.Float64bits(s.o.Rewriting.debt(cs)))
}
