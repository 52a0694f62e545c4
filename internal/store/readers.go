package store

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// This file lets the cache of recent records grow for readers that fall behind (ADR 16). Every
// protocol's consumers end in Store.Read, so the store learns their positions from their reads, on
// the node that serves them. It needs no group's offsets, which may be on another node.

// ReaderID tells a partition's readers apart, so that one that pauses is noticed while others
// continue. All readers with the zero value count as one.
type ReaderID uint64

var lastReaderID atomic.Uint64

// NewReaderID returns an id that is unique in this process.
func NewReaderID() ReaderID { return ReaderID(lastReaderID.Add(1)) }

// cursor is the furthest position of one reader in a partition.
type cursor struct {
	reader   ReaderID
	priority uint8 // or AllPriorities
	next     record.Offset
	// The reader has been reading from since to last, on the monotonic clock.
	since, last time.Duration
}

// expected reports whether the reader is likely to continue. A reader that stops may be paused or
// gone, so the store waits longer for one that has read for longer, and not at all after a single read.
func (c *cursor) expected(now time.Duration) bool {
	return now-c.last < min(readerPatience*(c.last-c.since), readerTimeout)
}

// cursors holds the positions of a partition's readers. Its lock is taken before partitionTable.mu.
type cursors struct {
	mu   sync.Mutex
	list []cursor
	// listed is set while the partition is in partitionTable.followed.
	listed bool
}

// noteRead records a successful read into dst that began at offset from.
func (s *Store) noteRead(p *partition, dst *Result, from record.Offset) {
	if dst.own || dst.Once || dst.Next <= from {
		return
	}
	now := s.o.Clock.Mono()
	read := cursor{reader: dst.Reader, priority: AllPriorities, next: dst.Next, since: now, last: now}
	if dst.OnePriority {
		read.priority = dst.Priority
	}
	cs := &p.cursors
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.advance(read, from) && !cs.listed {
		cs.listed = true
		s.partitions.follow(p, true)
	}
}

// advance moves a reader's cursor to the end of a read, and reports whether the reader has
// continued an earlier read. The caller holds cs.mu.
func (cs *cursors) advance(read cursor, from record.Offset) bool {
	i := slices.IndexFunc(cs.list, func(c cursor) bool { return c.reader == read.reader && c.priority == read.priority })
	if i < 0 {
		cs.add(read, from)
		return false
	}
	c := &cs.list[i]
	switch {
	case read.next <= c.next: // a redelivery or a look-up
		return false
	case read.reader == 0 && read.priority == AllPriorities && from > c.next:
		*c = read // without an id, only reading in sequence distinguishes a consumer from look-ups
		return false
	}
	c.next, c.last = read.next, read.last
	return true
}

// add adds the cursor of a new reader, if there is room. The caller holds cs.mu.
func (cs *cursors) add(read cursor, from record.Offset) {
	cs.list = slices.DeleteFunc(cs.list, func(c cursor) bool { return read.last-c.last >= readerTimeout })
	if len(cs.list) == maxCursors {
		return
	}
	// After a rebalance or a reconnection, a consumer continues under a new id, at or before its
	// old position. The readers that it may replace are expected again only once they read on.
	for i := range cs.list {
		if c := &cs.list[i]; read.reader != 0 && c.reader != 0 && from <= c.next {
			c.since = c.last
		}
	}
	cs.list = append(cs.list, read)
}

// follow adds a partition to t.followed, or removes it.
func (t *partitionTable) follow(p *partition, followed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if followed {
		t.followed[p.id] = p
	} else {
		delete(t.followed, p.id)
	}
}

// expectedReaders appends the cursors of a partition's expected readers to dst. If there are none,
// the partition is no longer followed.
func (s *Store) expectedReaders(dst []cursor, p *partition, now time.Duration) []cursor {
	cs, before := &p.cursors, len(dst)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.list {
		if c.expected(now) {
			dst = append(dst, c)
		}
	}
	if len(dst) == before {
		cs.listed = false
		s.partitions.follow(p, false)
	}
	return dst
}

// lag describes the records of one chain that a reader has not read, in bytes.
type lag struct {
	distance int64 // from the first of them to the end of the WAL
	unread   int64 // their approximate size
}

// KeepUnread raises the cache's budget so that the records which expected readers have yet to read
// are not evicted, even if allocating the memory is slow. Run does this in the background whenever
// the cache is nearly full.
func (s *Store) KeepUnread() {
	s.partitions.mu.RLock()
	followed := slices.Collect(maps.Values(s.partitions.followed))
	s.partitions.mu.RUnlock()
	now, end := s.o.Clock.Mono(), s.wal.End()
	var readers []cursor
	var lags []lag
	for _, p := range followed {
		readers = s.expectedReaders(readers[:0], p, now)
		lags = s.appendLags(lags, p, readers, end)
	}
	// The oldest records are evicted first, so keeping one means keeping all that were written
	// since. That is not worthwhile for a few records of a quiet partition.
	slices.SortFunc(lags, func(a, b lag) int { return cmp.Compare(a.distance, b.distance) })
	var unread int64
	for _, l := range lags {
		unread += l.unread
		if unread >= l.distance/unreadShare {
			s.cacheLast(l.distance + s.o.TailBytes/tailMargin)
		}
	}
}

// appendLags appends the lags of a partition's readers to dst, except those that the cache covers
// at its smallest size.
func (s *Store) appendLags(dst []lag, p *partition, readers []cursor, end wal.Position) []lag {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.drop.dropped {
		return dst
	}
	for _, r := range readers {
		for _, c := range p.chains {
			if r.priority != AllPriorities && r.priority != c.level {
				continue
			}
			next := max(r.next, p.readableFrom(c))
			spans := c.spans[c.find(next):]
			if len(spans) == 0 {
				continue
			}
			if d, ok := s.distance(spans[0].file, spans[0].position(next), end); ok && d > s.o.TailBytes/tailMargin {
				dst = append(dst, lag{d, bytesFrom(spans, next)})
			}
		}
	}
	return dst
}

// position returns the file position of the span's first run that ends at offset o or later, or 0
// if only the file's index has that.
func (s *span) position(o record.Offset) (pos int64) {
	if s.mem != nil {
		s.mem.from(o, func(r *memRun) bool {
			pos = int64(r.Pos)
			return false
		})
	}
	return pos
}

// bytesFrom estimates the size of the records from offset o on, which is in or before the first span.
func bytesFrom(spans []span, o record.Offset) int64 {
	s := &spans[0]
	bytes := int64(float64(s.bytes) * float64(s.last-max(o, s.first)+1) / float64(s.last-s.first+1))
	for i := range spans[1:] {
		bytes += int64(spans[i+1].bytes)
	}
	return bytes
}
