package store

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// pieces is the read cache for data files, shared by all catch-up readers. It holds a bounded
// number of pieces, which are file ranges of at most pieces.size bytes. One reader, or
// read-ahead, loads a piece while the other readers wait. Its bytes are then immutable, and
// each batch in it is verified once. A piece in use is never evicted. Readers bypass this cache
// (see readPiece) if it has no room, or if the range was already read twice; in the latter case
// they use the page cache.
//
// Pieces are aligned to their size. In files of long runs, each run instead forms its own
// pieces, so that no unneeded bytes are read when the readers of different partitions are far
// apart.
//
// In a WAL file of short runs, a reader needs only one of many interleaved partitions. Loading
// a whole piece is worthwhile only if the other partitions' readers are nearby, which is known
// only afterwards. So the cache measures which fraction of each evicted or declined piece was
// requested, and keeps the moving average in pieces.yield. While that average is low, readers
// bypass the cache.
type pieces struct {
	size int64        // piece size in bytes; a multiple of the page size
	max  int          // maximum number of pieces
	kept atomic.Int32 // pieces pinned by long-lived results; see pieces.keep

	mu    sync.Mutex
	mem   *memory // backs all pieces; allocated on first use
	byKey map[pieceKey]*piece
	free  []*piece // unused
	made  int
	clock uint64 // counts calls of acquire
	ahead int    // pieces that were read ahead and not used yet
	// pieces.asked is a ring buffer of the bytes recently requested from uncached pieces.
	asked   [askedPieces]asked
	askedAt int
	yield   float64 // average used fraction of a piece, 0 to 1

	resting bool   // the idle timer is armed
	rested  uint64 // pieces.clock at the last idle check

	aheadQueue chan extent // pieces waiting to be read ahead

	// pieces.cached is a ring buffer of the pieces recently prefetched into the page cache.
	cached   [askedCached]pieceKey
	cachedAt int
}

// pieceKey names the piece that begins at a position of a file.
type pieceKey struct {
	f  *file
	at int64
}

// extent is the file range that a piece holds: n bytes, or fewer at the end of the file.
type extent struct {
	pieceKey
	n   int64
	run bool // the extent is part of a long run
}

// asked is the number of bytes requested from an uncached piece.
type asked struct {
	key   pieceKey
	bytes int64
}

// piece is a cached part of a file. pieces.mu guards its fields unless noted.
type piece struct {
	owner *pieces
	extent
	users  int
	used   uint64 // pieces.clock at the last use
	wanted int64  // bytes requested by all users
	ahead  bool   // it was read ahead and is not used yet
	lost   bool   // it was removed from byKey

	loading sync.Mutex // held while the piece is read from disk
	failed  bool       // the read failed; guarded by piece.loading
	buf     []byte     // guarded by piece.loading, then immutable
	// piece.verified has one bit for each block of stride bytes, set if a verified batch starts
	// in that block. At most one batch starts in a block.
	verified []atomic.Uint64
}

const stride = 32

var _ [record.HeaderSize - stride - 1]struct{} // asserts that every batch is longer than stride

// newPieces scales the piece size to the WAL file size, so that the small files of
// tests also have several pieces.
func newPieces(fileSize int64) pieces {
	size := int64(pieceBytes)
	for size > 4*wal.PageSize && size > fileSize/8 {
		size /= 2
	}
	return pieces{
		size: size, max: maxPieces, yield: 1, byKey: map[pieceKey]*piece{}, aheadQueue: make(chan extent, maxPieces),
	}
}

// aligned returns the piece that holds position pos of a file of short runs.
func (c *pieces) aligned(f *file, pos int64) extent {
	return extent{pieceKey: pieceKey{f, pos &^ (c.size - 1)}, n: c.size}
}

// The method of returns the extent of the piece that holds file position pos of a run.
func (c *pieces) of(r *located, pos int64) extent {
	if !r.f.hasLongRuns(c.size / longShare) {
		return c.aligned(r.f, pos)
	}
	const page = wal.PageSize
	most := c.size - 2*page // leave room to align both ends to pages
	begin, end := int64(r.Pos), int64(r.Pos)+int64(r.Len)
	begin += (pos - begin) / most * most
	at := begin &^ (page - 1)
	return extent{pieceKey{r.f, at}, (min(end, begin+most)+page-1)&^(page-1) - at, true}
}

// acquire pins the piece x until the caller releases it. The parameter want is how many of its
// bytes the caller needs. It returns nil if the piece is uncached and either demand is too low
// or the cache has no room. If the result load is true, the caller must read the piece and then
// call piece.loaded. The result next is true at the first sequential use of an aligned piece,
// which should trigger read-ahead.
func (c *pieces) acquire(x extent, want int64) (p *piece, load, next bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock++
	p = c.byKey[x.pieceKey]
	if p != nil {
		next = p.ahead && !p.run
		c.use(p, want)
		return p, false, next
	}
	if c.readBefore(x) {
		return nil, false, false
	}
	all, worth := want, want >= c.size/worthShare
	if !x.run {
		all, worth = c.worth(x.pieceKey, want)
	}
	if !worth {
		return nil, false, false
	}
	p = c.take(x)
	if p == nil {
		return nil, false, false
	}
	c.use(p, all)
	return p, true, !x.run && (x.at == 0 || c.byKey[pieceKey{x.f, x.at - c.size}] != nil)
}

// readBefore reports whether x has been read often enough to use the page cache from now
// on.
func (c *pieces) readBefore(x extent) bool {
	if x.f.level == 0 {
		return x.f.looked(x.at, x.n)
	}
	return x.f.pieced(x.at / c.size)
}

func (c *pieces) use(p *piece, want int64) {
	p.users++
	p.wanted += want
	p.used = c.clock
	if p.ahead {
		p.ahead = false
		c.ahead--
	}
}

// worth adds the given number of bytes to a piece's recent demand. It returns the total demand
// and whether that justifies loading the piece.
func (c *pieces) worth(k pieceKey, want int64) (all int64, worth bool) {
	at := -1
	for i := range c.asked {
		if c.asked[i].key == k {
			at = i
			break
		}
	}
	all = want
	if at >= 0 {
		all += c.asked[at].bytes
	}
	if least := c.size / worthShare; all >= c.size/2 || c.yield >= 0.5 && all >= least {
		if at >= 0 {
			c.asked[at] = asked{}
		}
		return all, true
	}
	if at < 0 {
		at = c.askedAt
		c.askedAt = (c.askedAt + 1) % len(c.asked)
		c.learn(c.asked[at].bytes)
	}
	c.asked[at] = asked{k, all}
	return all, false
}

// learn updates the moving average c.yield with the bytes requested from one piece. Demand too
// small to cause a load is ignored.
func (c *pieces) learn(wanted int64) {
	if wanted >= c.size/worthShare {
		c.yield += (min(float64(wanted)/float64(c.size), 1) - c.yield) / yieldSpan
	}
}

// spent reports whether a piece may be evicted: nearly all of it was read, or it has long been
// unused. Other pieces are kept for lagging readers, even if a reader far ahead then has to
// bypass the cache. Evicting the pieces that lagging readers need next would make them lag
// further.
func (c *pieces) spent(p *piece) bool {
	return p.wanted >= p.n-p.n/8 || c.clock-p.used > pieceMaxIdle
}

// take allocates a piece for x. If necessary it evicts the least recently used evictable piece
// (see pieces.spent). It returns the piece with piece.loading locked, or nil if there is no
// room.
func (c *pieces) take(x extent) *piece {
	var p *piece
	switch n := len(c.free); {
	case n > 0:
		p = c.free[n-1]
		c.free = c.free[:n-1]
	case c.made < c.max:
		if c.mem == nil {
			c.mem = newMemory(c.size * int64(c.max))
		}
		at := int64(c.made) * c.size
		c.made++
		p = &piece{owner: c, buf: c.mem.b[at : at+c.size : at+c.size], verified: make([]atomic.Uint64, (c.size/stride+63)/64)}
	default:
		for _, o := range c.byKey {
			if o.users == 0 && (p == nil || o.older(p)) && c.spent(o) {
				p = o
			}
		}
		if p == nil {
			return nil
		}
		if !p.run {
			c.learn(max(p.wanted, c.size/worthShare))
		}
		c.drop(p)
		c.free = c.free[:len(c.free)-1]
	}
	p.wanted = 0
	p.extent, p.lost, p.failed, p.buf = x, false, false, p.buf[:x.n]
	for i := range p.verified {
		p.verified[i].Store(0)
	}
	p.loading.Lock()
	c.byKey[x.pieceKey] = p
	if x.f.level == 0 {
		x.f.look(x.at, x.n)
	} else {
		x.f.setPieced(x.at / c.size)
	}
	return p
}

// older reports whether p was used less recently than o. Ties are broken by position to
// keep simulations deterministic.
func (p *piece) older(o *piece) bool {
	return cmp.Or(
		cmp.Compare(p.used, o.used), cmp.Compare(p.f.level, o.f.level), cmp.Compare(p.f.num, o.f.num), cmp.Compare(p.at, o.at),
	) < 0
}

// drop removes a piece from the cache's index.
func (c *pieces) drop(p *piece) {
	delete(c.byKey, p.pieceKey)
	p.lost = true
	if p.ahead {
		p.ahead = false
		c.ahead--
	}
	if p.users == 0 {
		c.free = append(c.free, p)
	}
}

// loaded ends the loading of a piece, of which n bytes were read.
func (p *piece) loaded(n int, err error) {
	p.failed = err != nil && n == 0
	if p.failed {
		p.owner.mu.Lock()
		if !p.lost {
			p.owner.drop(p)
		}
		p.owner.mu.Unlock()
	}
	p.buf = p.buf[:n]
	p.loading.Unlock()
}

// wait blocks until a pinned piece is loaded and reports whether the read succeeded.
func (p *piece) wait() bool {
	p.loading.Lock()
	defer p.loading.Unlock()
	return !p.failed
}

// keep reserves one pinned piece for a long-lived result (Result.Lasting). It reports false if
// the quota for such results is used up.
func (c *pieces) keep() bool {
	if int(c.kept.Add(1)) > c.max/keptShare {
		c.kept.Add(-1)
		return false
	}
	return true
}

// leave corrects a piece's demand when a reader is done with it. The argument is the bytes that
// the reader took minus the bytes that it announced to acquire.
func (p *piece) leave(more int64) {
	p.owner.mu.Lock()
	p.wanted += more
	p.owner.mu.Unlock()
}

// release unpins the piece.
func (p *piece) release() {
	c := p.owner
	c.mu.Lock()
	defer c.mu.Unlock()
	p.users--
	if p.users == 0 && p.lost {
		c.free = append(c.free, p)
	}
}

// forget drops the pieces of a removed file.
func (c *pieces) forget(f *file) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, p := range c.byKey {
		if k.f == f {
			c.drop(p)
		}
	}
	for i := range c.asked {
		if c.asked[i].key.f == f {
			c.asked[i] = asked{}
		}
	}
	for i := range c.cached {
		if c.cached[i].f == f {
			c.cached[i] = pieceKey{}
		}
	}
}

// armIdleCheck reports whether the caller must start the idle timer, which calls pieces.rest.
func (c *pieces) armIdleCheck() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	was := c.resting
	c.resting = true
	return !was
}

// rest frees the cache if it was unused since the last call, and reports whether the caller
// should schedule another call.
func (c *pieces) rest() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resting = c.clock != c.rested
	c.rested = c.clock
	if !c.resting {
		c.empty()
	}
	return c.resting
}

// empty drops all pieces and frees the memory of the unpinned ones.
func (c *pieces) empty() {
	for _, p := range c.byKey {
		c.drop(p)
	}
	for _, p := range c.free {
		c.mem.rest(p.buf[:cap(p.buf)])
	}
}

// isVerified reports whether the batch at byte i has been verified.
func (p *piece) isVerified(i int) bool {
	return p.verified[i/stride/64].Load()&(1<<(i/stride%64)) != 0
}

func (p *piece) setVerified(i int) { p.verified[i/stride/64].Or(1 << (i / stride % 64)) }

// queueAhead queues an uncached piece for read-ahead, which may fill at most half of the
// cache.
func (c *pieces) queueAhead(x extent) {
	c.mu.Lock()
	wanted := c.byKey[x.pieceKey] == nil && !c.readBefore(x) && c.ahead < c.max/2
	c.mu.Unlock()
	if wanted {
		select {
		case c.aheadQueue <- x:
		default:
		}
	}
}

// acquirePiece returns the piece x, loaded and pinned until release, or nil if the
// caller should bypass the cache. upTo is the file position at which read-ahead stops.
func (s *Store) acquirePiece(x extent, want, upTo int64) *piece {
	if !s.settled(x) {
		return nil
	}
	p, load, next := s.pieces.acquire(x, want)
	if p == nil {
		s.again(x, want, upTo)
		return nil
	}
	if next {
		s.queueFollowing(x, upTo)
	}
	if load {
		s.loadPiece(p)
	}
	if !p.wait() {
		p.release()
		return nil
	}
	return p
}

// again prefetches a previously read piece, and the following pieces, into the page cache.
func (s *Store) again(x extent, want, upTo int64) {
	for range cachedAhead {
		if x.at >= upTo || !s.settled(x) {
			return
		}
		if s.pieces.uncached(x, want) {
			s.prefetch(x.f, x.at, x.n)
		}
		if x.run {
			return // queueRuns prefetches the following runs
		}
		x.at += x.n
	}
}

// uncached reports whether a read of the given size should prefetch x into the page cache, and
// if so records the prefetch.
func (c *pieces) uncached(x extent, want int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.readBefore(x) || want < c.size/2 && (c.yield < 0.5 || want < c.size/worthShare) || slices.Contains(c.cached[:], x.pieceKey) {
		return false
	}
	c.cached[c.cachedAt] = x.pieceKey
	c.cachedAt = (c.cachedAt + 1) % len(c.cached)
	return true
}

// settled reports whether x is completely written and thus immutable.
func (s *Store) settled(x extent) bool {
	if x.f.level > 0 {
		return true
	}
	end := s.wal.End()
	return wal.FileNum(x.f.num) < end.File || wal.FileNum(x.f.num) == end.File && x.at+x.n <= end.Offset
}

// loadPiece reads a newly allocated piece. WAL files use direct I/O, because filling
// the page cache takes more CPU time than all the rest of a fetch.
func (s *Store) loadPiece(p *piece) {
	if s.pieces.armIdleCheck() {
		s.resting.later(s.o.Clock, timerPieces, piecesIdleTimeout, s.evictIdlePieces)
	}
	f, n := p.f, 0
	var err error
	if f.level == 0 {
		n, err = s.wal.ReadDirect(wal.FileNum(f.num), p.buf, p.at)
	} else if size := min(p.n, f.info.DataLen-p.at); size <= 0 {
		err = errGone
	} else {
		s.prefetch(f, p.at, size)
		err = s.reader.ReadData(f.path, p.buf[:size], p.at)
		if err == nil {
			n = int(size)
		}
	}
	s.stats.PiecesRead.Add(uint64(n))
	p.loaded(n, err)
}

// queueFollowing queues the pieces after x for read-ahead, up to file position upTo. At the end
// of a WAL file, it continues with the next WAL file.
func (s *Store) queueFollowing(x extent, upTo int64) {
	for range aheadPieces {
		x.at += x.n
		if x.at >= upTo {
			if x.f.level > 0 {
				return
			}
			f := s.files.next(x.f)
			if f == nil {
				return
			}
			x = s.pieces.aligned(f, 0)
		}
		if !s.settled(x) {
			return
		}
		s.pieces.queueAhead(x)
	}
}

// queueRuns queues a partition's next long runs for read-ahead, up to the given bytes.
func (s *Store) queueRuns(next []located, bytes int64) {
	for i := range next {
		r := &next[i]
		if r.body != nil || bytes <= 0 {
			return
		}
		for pos, end := int64(r.Pos), int64(r.Pos)+int64(r.Len); pos < end && bytes > 0; {
			x := s.pieces.of(r, pos)
			if !x.run || !s.settled(x) {
				return
			}
			s.pieces.queueAhead(x)
			s.again(x, x.n, x.at+x.n)
			pos, bytes = x.at+x.n, bytes-x.n
		}
	}
}

// ReadAhead loads one queued piece and reports whether there was one. Run does this in
// the background.
func (s *Store) ReadAhead() bool {
	select {
	case x := <-s.pieces.aheadQueue:
		s.readAhead(x)
		return true
	default:
		return false
	}
}

func (s *Store) readAhead(x extent) {
	c := &s.pieces
	c.mu.Lock()
	if c.byKey[x.pieceKey] != nil || c.readBefore(x) || c.ahead >= c.max/2 {
		c.mu.Unlock()
		return
	}
	p := c.take(x)
	if p != nil {
		p.used, p.ahead = c.clock, true
		p.users++ // pin it while it loads
		c.ahead++
	}
	c.mu.Unlock()
	if p == nil {
		return
	}
	s.loadPiece(p)
	p.release()
}

// runReadAhead drives ReadAhead until ctx is done.
func (s *Store) runReadAhead(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case x := <-s.pieces.aheadQueue:
			s.readAhead(x)
		case ref := <-s.mappings.ahead:
			s.readBlockAhead(ref)
		}
	}
}
