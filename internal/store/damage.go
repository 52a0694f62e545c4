package store

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// Damage is a file in which a reader, a rewrite, the scrubber or recovery has found damage.
// It is listed until the store no longer uses the file, or is closed.
type Damage struct {
	// Path, Offset (in bytes) and Reason describe the first finding.
	Path   string
	Offset int64
	Reason string
	// Ranges lists the records that cannot be read. It is empty until the file has been
	// inspected, and also if the damage affects only bytes that are no longer needed.
	Ranges []DamagedRange
	// Checkpoint is set for damage in the checkpoint's database, which cannot be repaired in place.
	Checkpoint bool
}

// DamagedRange is an offset range with unreadable records. It covers one priority of one
// partition within one file. It can be compared with ==.
type DamagedRange struct {
	Partition   record.PartitionID
	Priority    uint8
	First, Last record.Offset // inclusive
	file        *file
}

// damagedFiles lists the damaged files. No other lock is taken while its lock is held.
type damagedFiles struct {
	mu     sync.Mutex
	files  []*damagedFile // in the order in which they were found
	notify func()
	open   atomic.Bool // set once recovery is far enough along for the store to survive damage
}

// damagedFile is a damaged data file, or one with a damaged index. damagedFiles.mu guards
// the fields; Ranges is replaced, never modified.
type damagedFile struct {
	Damage
	id        checkpoint.FileID // zero for the checkpoint
	inspected bool              // Ranges is up to date
}

// OnDamage sets a function that is called, from any goroutine, whenever another file is
// found damaged. It must not block or call the store.
func (s *Store) OnDamage(notify func()) {
	s.damaged.mu.Lock()
	defer s.damaged.mu.Unlock()
	s.damaged.notify = notify
}

// Damage returns the damaged files, in the order in which they were found.
func (s *Store) Damage() []Damage {
	var all []Damage
	for _, d := range s.damaged.list() {
		d.Ranges = s.stillThere(d.Ranges)
		all = append(all, d.Damage)
	}
	return all
}

// list returns a copy of the table.
func (t *damagedFiles) list() (all []damagedFile) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.files {
		all = append(all, *d)
	}
	return all
}

// find returns a file's entry, or nil; t.mu is held.
func (t *damagedFiles) find(id checkpoint.FileID) *damagedFile {
	if i := slices.IndexFunc(t.files, func(d *damagedFile) bool { return d.id == id }); i >= 0 {
		return t.files[i]
	}
	return nil
}

// stillThere returns the ranges that have not been repaired or deleted.
func (s *Store) stillThere(ranges []DamagedRange) []DamagedRange {
	return slices.DeleteFunc(slices.Clone(ranges), func(r DamagedRange) bool {
		_, ok := s.spanOf(r)
		return !ok
	})
}

// spanOf returns the span that holds a damaged range now.
func (s *Store) spanOf(r DamagedRange) (span, bool) {
	p := s.partitions.get(r.Partition)
	if p == nil { // its group was dropped
		return span{}, false
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	c := p.chain(r.Priority)
	if c == nil { // and has returned
		return span{}, false
	}
	if i := c.find(r.Last); i < len(c.spans) && c.spans[i].file == r.file && c.spans[i].first <= r.Last {
		return c.spans[i], true
	}
	return span{}, false
}

// damage returns the error for damage at an offset of a file, and lists the file as damaged.
// All damage is reported through this method, so it is listed whichever reader finds it.
func (s *Store) damage(path string, off int64, reason string) error {
	if id, ok := s.fileAt(path); s.damaged.open.Load() && (ok && s.uses(id) || path == s.stateDir()) {
		s.noteDamage(id, Damage{Path: path, Offset: off, Reason: reason, Checkpoint: !ok})
	}
	return &DamageError{Path: path, Offset: off, Reason: reason, Hint: damageHint}
}

const damageHint = "a node of a cluster gets the data again from the other nodes; if it cannot, replace the node, or restore its whole data folder from a backup"

// fileAt returns the id of the data file that a path refers to. The path may name the data file
// or its index.
func (s *Store) fileAt(path string) (id checkpoint.FileID, ok bool) {
	digits, kind, _ := strings.Cut(s.o.FS.PathBase(path), ".")
	num, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return id, false
	}
	id.Num = num
	if strings.HasPrefix(kind, "seg") {
		id.Level = 1
	}
	return id, true
}

// uses reports whether runs point into a data file or recovery would read it.
func (s *Store) uses(id checkpoint.FileID) bool { return s.files.get(id) != nil || s.replays(id) }

// replays reports whether recovery would read a data file.
func (s *Store) replays(id checkpoint.FileID) bool {
	return id.Level == 0 && id.Num >= max(s.walFrom.Load(), 1)
}

// noteDamage lists and reports a file, unless it is listed already.
func (s *Store) noteDamage(id checkpoint.FileID, found Damage) {
	t := &s.damaged
	t.mu.Lock()
	known, notify := t.find(id), t.notify
	if known == nil {
		t.files = append(t.files, &damagedFile{Damage: found, id: id})
	} else if len(known.Ranges) == 0 {
		known.inspected = false // the damage may have reached records since the last inspection
	}
	t.mu.Unlock()
	if !found.Checkpoint {
		s.wakeRewriter() // the rewriter inspects the file
	}
	if known != nil {
		return
	}
	s.stats.DamageFound.Add(1)
	s.o.Logger.Error("stored data is damaged: check this node's disk, and see 'polylog manual operate/damage'",
		"file", found.Path, "offset", found.Offset, "reason", found.Reason)
	if notify != nil {
		notify()
	}
	if s.o.FoundDamage != nil {
		s.o.FoundDamage()
	}
}

// reinspect schedules another inspection of a file, and reports whether the file is listed as
// damaged.
func (t *damagedFiles) reinspect(id checkpoint.FileID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.find(id)
	if d != nil {
		d.inspected = false
	}
	return d != nil
}

// forgetDamage unlists the files that a checkpoint has freed.
func (s *Store) forgetDamage() {
	for _, d := range s.damaged.list() {
		if d.Checkpoint || s.uses(d.id) {
			continue
		}
		s.damaged.mu.Lock()
		s.damaged.files = slices.DeleteFunc(s.damaged.files, func(o *damagedFile) bool { return o.id == d.id })
		s.damaged.mu.Unlock()
		s.o.Logger.Info("damage is repaired: the file is no longer in use", "file", d.Path)
		for _, p := range s.partitions.toCompact() {
			p.mu.Lock()
			p.compaction.broken = false
			p.mu.Unlock()
		}
	}
}

// RetireDamaged prepares damaged files for removal: it seals the active WAL file if that file
// is damaged. It reports whether a checkpoint is needed to make progress toward removing a
// damaged file. It may block on the disk.
func (s *Store) RetireDamaged() (checkpointDue bool) {
	for _, d := range s.damaged.list() {
		if d.Checkpoint {
			continue
		}
		if s.replays(d.id) && s.wal.Seal(wal.FileNum(d.id.Num)) != nil {
			continue // the disk is full or has failed, which is reported elsewhere
		}
		f := s.files.get(d.id)
		checkpointDue = checkpointDue || s.replays(d.id) || f == nil ||
			f.spans.Load() == 0 || slices.ContainsFunc(s.stillThere(d.Ranges), s.awaitsDrop)
	}
	return checkpointDue
}

// awaitsDrop reports whether a damaged range belongs to a deleted partition. No member can supply
// those records, and they keep their file in use until a checkpoint covers the deletion.
func (s *Store) awaitsDrop(r DamagedRange) bool {
	_, _, err := s.Bounds(r.Partition)
	return errors.Is(err, ErrNoPartition)
}

// CompactAtLeast returns the index up to which a group should compact its Raft log, even if
// another member still needs the entries. The caller must cap the result at its applied index.
//
// Recovery reads every WAL file from the oldest retained entry of any group onward, and none of
// those files can be freed. So no group may keep entries in or before a damaged file, or more
// than maxLogBytes (less on a small disk) before the end of the WAL. On a full disk that distance
// is one file, because the newest files hold the records that have filled it.
func (s *Store) CompactAtLeast(g record.ShardID) record.Index {
	if s.room() == DiskFull {
		return s.CompactBeyond(g, s.o.WALFileSize)
	}
	return s.CompactBeyond(g, s.sizing.log)
}

// CompactBeyond is CompactAtLeast with the given number of bytes in place of maxLogBytes.
func (s *Store) CompactBeyond(g record.ShardID, bytes int64) (to record.Index) {
	active := uint64(s.wal.Active())
	last := active - min(active, uint64(max(bytes/s.o.WALFileSize, 1))+1)
	for _, d := range s.damaged.list() {
		if d.id.Level == 0 {
			last = max(last, d.id.Num)
		}
	}
	if last < s.walFrom.Load() {
		return 0
	}
	for _, f := range s.wal.Sealed() {
		i, ok := slices.BinarySearchFunc(f.MaxIndex, g, func(m wal.GroupIndex, g record.ShardID) int { return cmp.Compare(m.Group, g) })
		if ok && uint64(f.Num) <= last {
			to = max(to, f.MaxIndex[i].Index)
		}
	}
	return to
}

// dispensable reports whether recovery can do without the data of an entry: the checkpoint
// covers it, and another member has its records.
func (s *Store) dispensable(g record.ShardID, i record.Index) bool {
	d, ok := s.durable[g]
	return ok && i <= d.Applied && s.o.Replicated != nil && s.o.Replicated(d.Conf)
}

// IsReported reports whether err is damage or a failure of the bucket. The store logs both
// itself, so readers need not log them with every attempt, and a later attempt may succeed.
func IsReported(err error) bool {
	_, ok := errors.AsType[*DamageError](err)
	return ok || errors.Is(err, ErrBucket)
}

// IsDamage reports whether err means that stored bytes are missing or differ from the bytes
// written.
func IsDamage(err error) bool {
	_, inLog := errors.AsType[*wal.CorruptionError](err)
	return inLog || errors.Is(err, ErrDamaged)
}

// CheckpointDamage returns the damage that was found in the checkpoint's database, or nil.
func (s *Store) CheckpointDamage() error {
	s.damaged.mu.Lock()
	defer s.damaged.mu.Unlock()
	if d := s.damaged.find(checkpoint.FileID{}); d != nil && d.Checkpoint {
		return &DamageError{Path: d.Path, Offset: d.Offset, Reason: d.Reason, Hint: damageHint}
	}
	return nil
}
