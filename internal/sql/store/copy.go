package store

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// What follows the CopyID in a key of the Database.
const (
	copyPosition = iota // nothing more; the value is the Copy's position
	copyEntry           // the key of a record
	copyEnd

	positionVersion = 1
)

// Log describes the log that a Copy follows.
type Log struct {
	// Start and End are the log start offset and the offset after the last committed record.
	Start, End int64
	// TombstoneRetention is the least time for which compaction keeps a tombstone; 0 if forever.
	TombstoneRetention time.Duration
}

// Copy holds the last value of each key of a log, as of some offset, in the local store. It
// gathers records in memory, and writes them in one sorted batch together with the offset.
//
// Get, Scan and Flushed see only what has been flushed, and are safe for concurrent use, also
// with the other methods. Those must be called by one goroutine at a time. Errors wrap ErrLost.
// Times are in ms since 1970.
type Copy struct {
	db        Database
	id        CopyID
	memory    *Memory
	retention int64 // of tombstones, in ms
	flushed   atomic.Int64

	gathered table
	reported int // the bytes that memory includes for gathered
	next     int64
	advanced int64 // next, as of the last call of Advance
	// current is a time at which the log had nothing that the Copy has not read by now. It
	// becomes targetTime once next reaches targetEnd.
	current, targetEnd, targetTime int64
	flushedAt, flushedCurrent      int64
}

// OpenCopy opens or creates a Copy. It empties a Copy that cannot continue: one that is ahead of
// the log, that is behind its start, or that may have missed a tombstone. An ID must not be open
// twice.
func OpenCopy(db Database, id CopyID, memory *Memory, log Log, now int64) (*Copy, error) {
	c := &Copy{
		db: db, id: id, memory: memory, retention: log.TombstoneRetention.Milliseconds(),
		gathered: newTable(maphash.MakeSeed()), targetEnd: log.End, targetTime: now, flushedAt: now,
	}
	position, found, err := db.Get(append(id.prefix(), copyPosition))
	if err != nil {
		return nil, fmt.Errorf("opening a copy: %w", err)
	}
	r := codec.NewReader(position)
	version := r.Byte()
	c.next, c.current = r.Varint(0, math.MaxInt64), r.Varint(math.MinInt64, math.MaxInt64)
	if fault.On(fault.FlushUncommitted) {
		c.next = min(c.next, log.End)
	}
	if c.next == log.End {
		c.current = now
	}
	if r.Close() != nil || version != positionVersion || c.next > log.End || c.next < log.Start || c.outdated(now) {
		if found {
			if err := Drop(db, id); err != nil {
				return nil, err
			}
		}
		c.next, c.current = log.Start, now
	}
	c.advanced, c.flushedCurrent = c.next, c.current
	c.flushed.Store(c.next)
	return c, nil
}

func (c *Copy) outdated(now int64) bool { return c.retention > 0 && now-c.current >= c.retention }

// Close releases the Copy's memory. Records that were not flushed will be read again.
func (c *Copy) Close() {
	c.gathered = newTable(c.gathered.seed)
	c.next = c.Flushed()
	c.report()
}

func (c *Copy) report() {
	if size := c.gathered.bytes() - 8*minSlots; size != c.reported {
		c.memory.used.Add(int64(size - c.reported))
		c.reported = size
	}
}

// Next returns the offset from which the caller should read the log.
func (c *Copy) Next() int64 { return c.next }

// Flushed returns the offset before which all records are in the local store.
func (c *Copy) Flushed() int64 { return c.flushed.Load() }

// Apply adds a committed record, and ignores one before Next. A nil value deletes the key. For a
// TaskCopy, key and value are those that State.Commit yielded; for a TableCopy, the caller chooses.
func (c *Copy) Apply(offset int64, key, value []byte) {
	if offset < c.next {
		return
	}
	c.next = offset + 1
	t := &c.gathered
	hash := t.hash(key)
	slot, e := t.find(key, hash)
	if e == nil {
		_, e = t.insert(key, value, hash)
	} else {
		e = t.overwrite(slot, e, value)
	}
	e[0] &^= flagDeleted
	if value == nil {
		e[0] |= flagDeleted
	}
}

// Advance reports that all records before next have been applied, and that the log ends at end
// now. Call it after each read of the log, and now and then while the log is idle. It fails if
// the Copy has fallen so far behind that it may have missed a tombstone.
func (c *Copy) Advance(next, end, now int64) error {
	if c.advanced < end && c.outdated(now) {
		c.Close()
		return fmt.Errorf("%w: a copy is older than the tombstones of its log", ErrLost)
	}
	c.next = max(c.next, next)
	c.advanced = c.next
	switch {
	case c.next >= end:
		c.current, c.targetEnd, c.targetTime = now, end, now
	case c.next >= c.targetEnd:
		c.current, c.targetEnd, c.targetTime = c.targetTime, end, now
	}
	c.report()
	return nil
}

// Due reports whether it is time to call Flush.
func (c *Copy) Due(now int64) bool {
	if c.next == c.Flushed() {
		return c.retention > 0 && c.current-c.flushedCurrent > c.retention/4
	}
	size := c.gathered.bytes()
	return now-c.flushedAt >= flushInterval.Milliseconds() || size >= maxGatheredBytes ||
		size >= minGatheredBytes && c.memory.short()
}

// Flush writes the gathered records to the local store, which takes some µs for each key.
func (c *Copy) Flush(now int64) error {
	if c.next == c.Flushed() && !c.Due(now) {
		return nil
	}
	writes, expiry, err := c.expiryWrites()
	if err == nil {
		position := codec.AppendVarint(codec.AppendVarint([]byte{positionVersion}, c.next), c.current)
		writes = append(writes, Write{Key: append(c.id.prefix(), copyPosition), Value: position})
		err = c.db.Write(c.appendGathered(writes, expiry))
	}
	if err != nil {
		return fmt.Errorf("writing a copy: %w", err)
	}
	c.flushed.Store(c.next)
	c.flushedAt, c.flushedCurrent = now, c.current
	c.Close()
	return nil
}

// expiryWrites returns the range deletions for the buckets that the gathered records expire, and
// the new expiry of those key spaces by their number.
func (c *Copy) expiryWrites() (writes []Write, expiry map[int]int64, err error) {
	if c.id.Kind != TaskCopy {
		return nil, nil, nil
	}
	expiry = map[int]int64{}
	for number := range Spaces {
		key := []byte{byte(kindExpiry + number)}
		_, e := c.gathered.find(key, c.gathered.hash(key))
		if e == nil || e.valueLen() != timeBytes {
			continue
		}
		from, to := int64(noExpiry), ReadTime(e.value())
		old, _, err := c.Get(key)
		if err != nil {
			return nil, nil, err
		}
		if len(old) == timeBytes { // ranges that overlap would slow every read down
			from = ReadTime(old)
		}
		expiry[number] = to
		if from < to {
			writes = append(writes, Write{Key: c.key(bucketPrefix(number, from)), End: c.key(bucketPrefix(number, to))})
		}
	}
	return writes, expiry, nil
}

// appendGathered appends the gathered records in the order of their keys, without the expired ones.
func (c *Copy) appendGathered(writes []Write, expiry map[int]int64) []Write {
	type item struct {
		head [3]uint64 // the key's first bytes, which reach past a bucket's time and spare most lookups
		ref  ref
	}
	t, size := &c.gathered, 0
	items := make([]item, 0, t.count)
	for r, e := range t.all() {
		if kind, number, time, _ := splitKey(e.key()); kind == kindBucket {
			if before, ok := expiry[number]; ok && time < before {
				continue
			}
		}
		var head [24]byte
		copy(head[:], e.key())
		items = append(items, item{[3]uint64{keyHead(head[:8]), keyHead(head[8:16]), keyHead(head[16:])}, r})
		size += copyIDBytes + 1 + e.keyLen()
	}
	slices.SortFunc(items, func(a, b item) int {
		for i := range a.head {
			if a.head[i] != b.head[i] {
				return cmp.Compare(a.head[i], b.head[i])
			}
		}
		return bytes.Compare(t.entry(a.ref).key(), t.entry(b.ref).key())
	})
	prefix, keys := c.key(nil), make([]byte, 0, size)
	writes = slices.Grow(writes, len(items))
	for _, it := range items {
		e, start := t.entry(it.ref), len(keys)
		keys = append(append(keys, prefix...), e.key()...)
		writes = append(writes, Write{Key: keys[start:], Value: e.logged()})
	}
	return writes
}

// key returns the key that a record has in the Database.
func (c *Copy) key(key []byte) []byte {
	return slices.Concat(c.id.prefix(), []byte{copyEntry}, key)
}

// Get returns a key's value, which belongs to the caller.
func (c *Copy) Get(key []byte) (value []byte, found bool, err error) {
	if value, found, err = c.db.Get(c.key(key)); err != nil {
		return nil, false, fmt.Errorf("reading a copy: %w", err)
	}
	return value, found, nil
}

// Scan calls yield for the keys in [from, to) in the order of their bytes, until it returns false.
// A nil to has no bound; PrefixEnd gives the bound for a prefix. The slices are valid during the call.
func (c *Copy) Scan(from, to []byte, yield func(key, value []byte) bool) error {
	end := append(c.id.prefix(), copyEnd)
	if to != nil {
		if bytes.Compare(from, to) >= 0 {
			return nil
		}
		end = c.key(to)
	}
	err := c.db.Scan(c.key(from), end, func(key, value []byte) bool { return yield(key[copyIDBytes+1:], value) })
	if err != nil {
		return fmt.Errorf("scanning a copy: %w", err)
	}
	return nil
}
