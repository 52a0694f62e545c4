package lease

import (
	"cmp"
	"container/heap"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Shares is the logged state of a data shard's share groups (KIP-932, ADR 28). It is not
// safe for concurrent use.
type Shares struct {
	// sets holds two lease sets per share: the delivered records under the share's id, and the
	// archived records under id+1.
	sets   *State
	fx     Effects
	bounds Bounds
	// removedEnd is as for NewShares.
	removedEnd func(record.PartitionID) record.Offset

	lastID      ShareID
	byID        map[ShareID]*Share
	byGroup     map[string]map[record.PartitionID]*Share
	byPartition map[record.PartitionID][]*Share // ascending by id

	// locking holds the shares that may have locks, ordered by their earliest possible lock
	// expiry.
	locking deadline.Queue[*Share]
	// retries is when records that wait for their next attempt may be acquired again.
	retries timedLeaseEnds

	pages *page.Set[pageKey]
}

// Bounds returns the first offset that a partition keeps and its high watermark, or
// false if the shard has no such partition.
type Bounds func(record.PartitionID) (start, end record.Offset, ok bool)

// ShareID numbers the shares of a shard. It is even and never reused, so a late command
// cannot reach a share that was reset.
type ShareID uint64

// ShareKey names a share as clients do.
type ShareKey struct {
	Group     string
	Partition record.PartitionID
}

// Share is the progress of one share group in one partition, which Kafka calls a
// share-partition. A record of its lease set is held while it is locked, waits for its next
// attempt or is being dead-lettered. Records beyond the set have never been delivered.
type Share struct {
	deadline.Place
	id  ShareID
	key ShareKey
	set *Set
	// archive holds the records that were rejected or reached the delivery limit, for a
	// redrive.
	archive *Set
	letters DeadLetterTopic

	locks  []lock // ascending, disjoint
	locked int64  // records in locks
	// x.check is a lower bound of the locks' expiry times.
	check   record.LogTime
	retryAt map[record.Offset]record.LogTime
	// x.ready is the offset at which the search for available records starts; no available
	// record lies below it.
	ready record.Offset
}

// NewShares returns the state of a shard without shares. removedEnd returns an offset, at most a partition's first one,
// from which on no committed record was removed.
func NewShares(bounds Bounds, removedEnd func(record.PartitionID) record.Offset) *Shares {
	s := &Shares{
		sets: New(nil), bounds: bounds, removedEnd: removedEnd, byID: map[ShareID]*Share{},
		byGroup: map[string]map[record.PartitionID]*Share{}, byPartition: map[record.PartitionID][]*Share{},
	}
	s.pages = page.New(s.encodePage)
	return s
}

// Lookup returns a share, nil if there is none.
func (s *Shares) Lookup(k ShareKey) *Share { return s.byGroup[k.Group][k.Partition] }

// All returns the shares in the order of their ids.
func (s *Shares) All() []*Share { return slices.SortedFunc(maps.Values(s.byID), compareShares) }

// OfGroup returns the shares of a group in the order of their ids.
func (s *Shares) OfGroup(group string) []*Share {
	return slices.SortedFunc(maps.Values(s.byGroup[group]), compareShares)
}

func compareShares(a, b *Share) int { return cmp.Compare(a.id, b.id) }

// ID returns the number by which commands name the share.
func (x *Share) ID() ShareID { return x.id }

// Key returns the share's group and partition.
func (x *Share) Key() ShareKey { return x.key }

// Set returns the share's lease set, which the caller must not modify.
func (x *Share) Set() *Set { return x.set }

// Settings returns the settings from the latest Exchange that carried any.
func (x *Share) Settings() ShareSettings { return ShareSettings{*x.set.settings, x.letters} }

// Locked returns how many records members have acquired and not acknowledged.
func (x *Share) Locked() int64 { return x.locked }

// Before implements deadline.Item.
func (x *Share) Before(y *Share) bool {
	return cmp.Or(cmp.Compare(x.check, y.check), compareShares(x, y)) < 0
}

// Progress describes how far a share group has consumed a partition. All counts are numbers of
// offsets.
type Progress struct {
	// Start is the first unsettled offset, and Lag is the number of unsettled offsets.
	Start record.Offset
	Lag   int64
	// Locked, Retrying and DeadLettering are parts of Lag: records acquired by members, waiting
	// for their next attempt, and waiting for the dead-letter topic.
	Locked, Retrying, DeadLettering int64
	// Archived counts the records that were rejected or reached the delivery limit, and can be
	// redriven.
	Archived int64
}

// Progress returns how far a share has come.
func (s *Shares) Progress(x *Share) Progress {
	start, end, _ := s.bounds(x.key.Partition)
	start = max(start, x.set.firstUnsettled)
	return Progress{
		Start: start, Lag: max(0, min(int64(end-start), int64(end-x.set.next)+x.set.Unsettled())),
		Locked: x.locked, Retrying: int64(len(x.retryAt)), DeadLettering: x.set.DeadLettering(), Archived: x.archive.held,
	}
}

// ShareResult is the result of a ShareCommand.
type ShareResult struct {
	// Err refuses the whole command: ErrUnknownShare, ErrTooManyShares, ErrLettersWait.
	Err error
	// AckErr is ErrNotAcquired if the acknowledgements were refused, all of them.
	AckErr   error
	Acquired []Acquired
	// Redriven is how many records a redrive has made available.
	Redriven int64
}

// Apply applies a command, and calls changed with every share that it created, changed or
// dropped.
func (s *Shares) Apply(now record.LogTime, c ShareCommand, changed func(*Share)) (r ShareResult) {
	s.sets.now = now
	switch c := c.(type) {
	case *OpenShare:
		r.Err = s.open(c, changed)
	case *SeekShare:
		r.Err = s.seek(c, changed)
	case *Exchange:
		r.Err = s.update(s.byID[c.Share], changed, func(x *Share) { r.Acquired, r.AckErr = s.exchange(now, x, c) })
	case *ReleaseLocks:
		r.Err = s.update(s.byID[c.Share], changed, func(x *Share) {
			s.releaseLocks(now, x, func(l *lock) bool { return c.Member == "" || l.member == c.Member })
		})
	case *SettleLetters:
		r.Err = s.update(s.byID[c.Share], changed, func(x *Share) { s.settleDead(now, x, c) })
	case *DropShares:
		s.dropGroup(c, changed)
	case *RedriveShares:
		for _, x := range s.OfGroup(c.Group) {
			_ = s.update(x, changed, func(x *Share) { r.Redriven += s.redrive(x) }) // x is not nil
		}
	}
	return r
}

// update applies change to a share, or returns ErrUnknownShare if x is nil. It also settles the
// records that retention has deleted, so that neither an append nor a trim has to visit shares.
func (s *Shares) update(x *Share, changed func(*Share), change func(*Share)) error {
	if x == nil {
		return ErrUnknownShare
	}
	s.touch(x)
	start, _, _ := s.bounds(x.key.Partition)
	s.sets.extend(x.set, start)
	removedEnd := s.removedEnd(x.key.Partition)
	s.sets.remove(x.set, Range{0, removedEnd - 1}, removal.Cause{Reason: removal.Retention})
	s.sets.remove(x.set, Range{removedEnd, start - 1}, removal.Cause{Reason: removal.NoMessage})
	oldest := max(start, x.set.firstUnsettled-maxRedriveDistance)
	s.sets.extend(x.archive, oldest)
	s.sets.settle(x.archive, 0, oldest-1)
	change(x)
	x.ready = x.firstAvailable(x.ready)
	changed(x)
	return nil
}

func (s *Shares) open(c *OpenShare, changed func(*Share)) error {
	start, end, ok := s.bounds(c.Partition)
	switch old := s.Lookup(c.ShareKey); {
	case !ok:
		return ErrUnknownShare
	case old != nil && !c.Reset:
		return nil
	case old != nil:
		s.drop(old, changed)
	case len(s.byID) >= maxShares:
		return ErrTooManyShares
	}
	page.Touch(s.pages, pageKey{kind: pageLastShare})
	s.lastID += 2
	x := &Share{id: s.lastID, key: c.ShareKey}
	s.touch(x)
	from, settings := min(max(c.From, start), end), DefaultSettings()
	x.set = s.sets.Define(record.PartitionID(x.id), from, &settings)
	x.archive = s.sets.define(record.PartitionID(x.id+1), from, &settings)
	s.index(x)
	changed(x)
	return nil
}

func (s *Shares) index(x *Share) {
	s.byID[x.id] = x
	if s.byGroup[x.key.Group] == nil {
		s.byGroup[x.key.Group] = map[record.PartitionID]*Share{}
	}
	s.byGroup[x.key.Group][x.key.Partition] = x
	s.byPartition[x.key.Partition] = append(s.byPartition[x.key.Partition], x)
}

func (s *Shares) dropGroup(c *DropShares, changed func(*Share)) {
	if len(c.Partitions) == 0 {
		for _, x := range s.OfGroup(c.Group) {
			s.drop(x, changed)
		}
	}
	for _, p := range c.Partitions {
		if x := s.Lookup(ShareKey{c.Group, p}); x != nil {
			s.drop(x, changed)
		}
	}
}

// DropPartition removes the shares of a deleted partition, and calls the callback with each of
// them.
func (s *Shares) DropPartition(p record.PartitionID, changed func(*Share)) {
	for _, x := range slices.Backward(s.byPartition[p]) {
		s.drop(x, changed)
	}
}

func (s *Shares) drop(x *Share, changed func(*Share)) {
	s.touch(x)
	for _, o := range slices.Sorted(maps.Keys(x.retryAt)) {
		s.touchRetry(x, o)
	}
	s.sets.Drop(x.set.id)
	s.sets.Drop(x.archive.id)
	deadline.Remove(&s.locking, x)
	delete(s.byID, x.id)
	delete(s.byGroup[x.key.Group], x.key.Partition)
	if len(s.byGroup[x.key.Group]) == 0 {
		delete(s.byGroup, x.key.Group)
	}
	list := s.byPartition[x.key.Partition]
	i, _ := slices.BinarySearchFunc(list, x, compareShares)
	s.byPartition[x.key.Partition] = slices.Delete(list, i, i+1)
	if len(list) == 1 {
		delete(s.byPartition, x.key.Partition)
	}
	changed(x)
}

// NextDeadline returns the log time at which Tick may have work to do.
func (s *Shares) NextDeadline() (record.LogTime, bool) {
	at := Never
	if deadline.Len(&s.locking) > 0 {
		at = deadline.First(&s.locking).check
	}
	if len(s.retries) > 0 {
		at = min(at, s.retries[0].at)
	}
	return at, at != Never
}

// Tick ends the expired locks and retry backoffs, and calls its callback as Apply does. One
// call handles a bounded number; NextDeadline stays in the past while more are due.
func (s *Shares) Tick(now record.LogTime, changed func(*Share)) {
	s.sets.now = now
	for deadline.Len(&s.locking) > 0 && deadline.First(&s.locking).check <= now {
		// x.check is only a lower bound, so no lock may have expired yet. In that case the
		// logged state must not change, because a replica restored from a checkpoint has the
		// exact time and does not visit the share now.
		x := deadline.First(&s.locking)
		s.watchLocks(x)
		if x.check <= now {
			_ = s.update(x, changed, func(x *Share) { // x is not nil
				s.releaseLocks(now, x, func(l *lock) bool { return l.until <= now })
			})
		}
	}
	for n := 0; n < endsPerTick && len(s.retries) > 0 && s.retries[0].at <= now; {
		end := heap.Pop(&s.retries).(timedLeaseEnd)
		err := s.update(s.byID[ShareID(end.set)], changed, func(x *Share) {
			s.touchRetry(x, end.offset)
			delete(x.retryAt, end.offset)
			s.sets.free(x.set, end.offset)
			x.ready = min(x.ready, end.offset)
		})
		// Entries of dropped shares must not count towards the limit per tick, because a
		// replica restored from a checkpoint does not have those entries.
		if err == nil {
			n++
		}
	}
}
