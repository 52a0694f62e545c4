package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
	"github.com/polylog-mq/polylog/internal/store/mapped"
)

// Read adds whole batches of a partition to dst, in offset order across all priorities. It
// starts with the batch that holds offset from, or the next batch, and continues while batches
// end before limit and fit into maxBytes. With minOne the first batch is taken whatever its
// size. Batches have their base offsets and epochs set. Batches in memory are not copied unless
// they are small; sealed data is verified.
//
// dst.Next is the offset for the next read: after the last batch, or from if there was none.
// Errors: ErrNoPartition, ErrOffsetOutOfRange, ErrNotLocal, ErrDamaged; nothing is then added to
// dst.
func (s *Store) Read(dst *Result, p record.PartitionID, from, limit record.Offset, maxBytes int, minOne bool) error {
	part := s.partitions.get(p)
	if part == nil {
		return ErrNoPartition
	}
	m := dst.mark()
	for range maxRetries {
		err := s.readGuarded(dst, part, from, limit, maxBytes, minOne)
		if err == nil {
			s.noteRead(part, dst, from)
			return nil
		}
		dst.rewind(m)
		if !errors.Is(err, errGone) {
			return err
		}
	}
	return fmt.Errorf("reading partition %d at offset %d: %w too often", p, from, errGone)
}

// readGuarded is s.read. If a mapped page turns out to be unreadable, it reads again without
// mappings, which finds the cause.
func (s *Store) readGuarded(dst *Result, p *partition, from, limit record.Offset, maxBytes int, minOne bool) error {
	if !dst.Mapped {
		return s.read(dst, p, from, limit, maxBytes, minOne)
	}
	m := dst.mark()
	err := mapped.Guard(func() error { return s.read(dst, p, from, limit, maxBytes, minOne) })
	if !errors.Is(err, mapped.ErrFault) {
		return err
	}
	dst.rewind(m)
	dst.Mapped = false
	defer func() { dst.Mapped = true }()
	return s.read(dst, p, from, limit, maxBytes, minOne)
}

func (s *Store) read(dst *Result, p *partition, from, limit record.Offset, maxBytes int, minOne bool) error {
	asked := limit
	if err := dst.begin(s, p, from, &limit); err != nil {
		return err
	}
	defer dst.end()
	dst.More, dst.Oversize, dst.Damaged = false, 0, DamagedBatch{}
	w := walker{s: s, p: p, dst: dst, from: from, limit: limit, left: maxBytes, minOne: minOne, next: from}
	defer w.open(nil, nil, 0, nil)
	for !w.full && (w.left > 0 || w.minOne) {
		it, r, err := dst.first(w.left + dst.Ahead)
		if err == nil && r != nil && r.body == nil && dst.InMemory {
			err = ErrOnDisk
		}
		if err != nil && w.endsAt(err) {
			break
		}
		if err != nil {
			return err
		}
		if r != nil && r.Base >= limit && r.Base < asked && w.next == from && from < limit {
			return errGone // compaction removed everything below this read's limit
		}
		if r == nil || r.Base >= limit {
			break
		}
		if r.body == nil && w.enough(r, maxBytes) {
			w.full, dst.More = true, true
			break
		}
		before := dst.Size
		if r.body != nil {
			err = w.memory(r)
		} else {
			err = w.file(r, it)
		}
		if err != nil && !w.endsAt(err) {
			return err
		}
		dst.addRun(&r.Run, dst.Size-before)
		if dst.Oversize > 0 {
			dst.OversizeTime = r.LogTime
		}
		if err != nil {
			break
		}
		if !w.full {
			it.advance()
		}
	}
	dst.Next = w.next
	if w.full && !dst.own && w.marks == nil {
		w.ahead(max(dst.Ahead, min(maxBytes, aheadBytes)))
	}
	// The log start offset may have risen above the requested offset during the read. Records
	// at or above the log start offset never disappear.
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.readable(from, dst.Held)
}

// readable returns an error if the offset cannot be read; p.mu is held.
func (p *partition) readable(from record.Offset, held bool) error {
	if p.drop.dropped {
		return ErrNoPartition
	}
	if from < p.lowest(held) && !fault.On(fault.BelowLogStart) || from > p.next {
		return ErrOffsetOutOfRange
	}
	if from < p.localStart.now {
		return ErrNotLocal
	}
	return nil
}

// begin checks the bounds of a read and sets up an iterator per priority.
func (r *Result) begin(s *Store, p *partition, from record.Offset, limit *record.Offset) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if err := p.readable(from, r.Held); err != nil {
		return err
	}
	*limit = min(*limit, p.next)
	for _, c := range p.chains {
		if r.OnePriority && c.level != r.Priority {
			continue
		}
		i := len(r.iters)
		if i == cap(r.iters) {
			r.iters = append(r.iters, runIter{})
		}
		r.iters = r.iters[:i+1]
		r.iters[i].reset(s, p, c.level, max(from, c.logStart.now))
		r.iters[i].inMemory = r.InMemory
	}
	return nil
}

func (r *Result) end() {
	for i := range r.iters {
		r.iters[i].release()
	}
	r.iters = r.iters[:0]
}

// first returns the iterator with the lowest run, and that run.
func (r *Result) first(want int) (it *runIter, low *located, err error) {
	for i := range r.iters {
		l, err := r.iters[i].head(want)
		if err != nil {
			return nil, nil, err
		}
		if l != nil && (low == nil || l.Base < low.Base) {
			it, low = &r.iters[i], l
		}
	}
	return it, low, nil
}

// walker takes batches from runs until a read is full.
type walker struct {
	s           *Store
	p           *partition
	dst         *Result
	from, limit record.Offset
	left        int // bytes that may still be taken
	minOne      bool
	next        record.Offset
	full        bool
	missed      bool // some run was not in memory

	// The current window into a file: a private buffer, a shared piece or mapped blocks.
	chunk   []byte
	chunkAt int64
	chunkOf *file
	piece   *piece // set if the window is a piece
	pinned  bool   // the result pins the piece
	copies  bool   // copy instead of pinning, because little of the piece is needed
	untold  int64  // bytes taken from the piece minus bytes announced to acquire
	joined  int64  // file position where the last buffer's batch ends

	marks *mapped.Marks // set if the window is mapped
	fresh int64         // bytes of the mapped window that this read has verified

	// The read cache has declined to serve this read in the file w.toldOf, up to position
	// w.told.
	told   int64
	toldOf *file
}

// enough reports whether to leave an on-disk run for the next read: it does not fit
// whole, and the result is at least half full.
func (w *walker) enough(r *located, maxBytes int) bool {
	return !w.minOne && int(r.Len) > w.left && w.left <= maxBytes/2
}

// ahead requests read-ahead of the following long runs.
func (w *walker) ahead(bytes int) {
	for i := range w.dst.iters {
		it := &w.dst.iters[i]
		w.s.queueRuns(it.buf[it.pos:], int64(bytes))
	}
}

// open replaces the current window. It releases the old window's piece, unless the result has
// pinned that piece.
func (w *walker) open(chunk []byte, f *file, at int64, p *piece) {
	if w.piece != nil {
		if w.untold != 0 {
			w.piece.leave(w.untold)
		}
		if !w.pinned {
			w.piece.release()
		}
	}
	w.s.mappings.repay(mappedYield * w.fresh)
	w.untold, w.marks, w.fresh = 0, nil, 0
	w.chunk, w.chunkAt, w.chunkOf, w.piece, w.pinned, w.joined = chunk, at, f, p, false, -1
}

// want reports whether to take a batch of size bytes that ends at offset last. If not,
// the batch is skipped, or w.full is set.
func (w *walker) want(last record.Offset, size int) bool {
	if last < w.from {
		return false
	}
	if last >= w.limit || w.exceeds(size) {
		w.full, w.dst.More = true, last < w.limit
		return false
	}
	w.minOne = false
	w.left -= size
	w.next = last + 1
	return true
}

// exceeds reports whether a batch of size bytes is too large for this read.
func (w *walker) exceeds(size int) bool {
	if size <= w.left {
		return false
	}
	if w.minOne && w.dst.MaxBatch > 0 && size > w.dst.MaxBatch {
		w.dst.Oversize = size
		return true
	}
	return !w.minOne
}

// batchAt returns the size and last offset of the batch at the start of b, which must
// contain its header.
func batchAt(b []byte, base record.Offset) (size int, last record.Offset, err error) {
	if size, err = record.Size(b); err != nil {
		return 0, 0, err
	}
	if len(b) < record.HeaderSize {
		return 0, 0, record.ErrTruncated
	}
	delta := int32(binary.BigEndian.Uint32(b[23:]))
	if delta < 0 {
		return 0, 0, record.ErrInvalid
	}
	return size, base + record.Offset(delta), nil
}

// memory takes batches from a run that is in memory.
func (w *walker) memory(r *located) error {
	base, skip := w.resume(r)
	body := r.body[skip:]
	size := w.dst.Size
	copies := w.s.cache.Lent() > maxLent
	for len(body) > 0 {
		n, last, err := batchAt(body, base)
		if err != nil || n > len(body) {
			return fmt.Errorf("%w: run %d-%d of partition %d is not made of batches", ErrDamaged, r.Base, r.Last, r.Partition)
		}
		if w.want(last, n) {
			if copies || w.dst.Lasting && !w.mayKeep(r.chunk, n) {
				w.dst.addCopy(body[:n:n], base, r.Epoch)
			} else if w.dst.addShared(body[:n:n], base, r.Epoch) {
				w.dst.keep(r.chunk)
			}
		} else if w.full {
			w.remember(r, base, len(r.body)-len(body))
			break
		}
		base, body = last+1, body[n:]
	}
	if !w.dst.own {
		w.s.stats.TailReads.Add(uint64(w.dst.Size - size))
	}
	return nil
}

// mayKeep reports whether a long-lived result may pin a cache chunk for a batch of n bytes. If
// so, it counts the chunk against the quota that all such results share.
func (w *walker) mayKeep(c *cache.Chunk, n int) bool {
	switch {
	case n < keptBytes:
		return false
	case w.dst.keeps(c):
		return true
	case w.s.keptChunks.Add(1) > maxKeptChunks:
		w.s.keptChunks.Add(-1)
		return false
	}
	w.dst.quota = &w.s.keptChunks
	return true
}

// file takes batches from the on-disk run at the iterator's head. Skipped batches are
// verified too, because later offsets depend on their headers.
func (w *walker) file(r *located, it *runIter) error {
	base, skip := w.resume(r)
	pos, end := int64(r.Pos)+int64(skip), int64(r.Pos)+int64(r.Len)
	size := w.dst.Size
	if !w.missed && !w.dst.own && !w.dst.Once {
		w.missed = true
		w.s.missed(r.f)
	}
	if w.dst.upload && r.f.level == 0 {
		w.s.missedByUpload(r.f.num)
	}
	for pos < end {
		head, err := w.view(it, pos, min(record.HeaderSize, end-pos))
		if err != nil {
			return err
		}
		n, last, err := batchAt(head, base)
		if err != nil || int64(n) > end-pos || last > r.Last {
			return w.s.damage(w.s.pathOf(r.f), pos, "there is no record batch where the run index names one")
		}
		w.full = last >= w.from && w.exceeds(n)
		if w.full {
			w.dst.More = true
		} else if err := w.take(r, it, pos, n, base); err != nil {
			if !w.dst.Salvage || base >= w.from {
				return err
			}
			var ok bool
			pos, base, ok = w.skipDamage(r, pos, base)
			if !ok {
				return err
			}
			continue
		}
		if w.full {
			w.remember(r, base, int(pos-int64(r.Pos)))
			break
		}
		base, pos = last+1, pos+int64(n)
	}
	if w.dst.own {
		w.s.stats.RewriteRead.Add(uint64(w.dst.Size - size))
	} else {
		w.s.stats.FileReads.Add(uint64(w.dst.Size - size))
	}
	if w.dst.Mapped && w.marks == nil {
		w.s.mappings.repay(int64(w.dst.Size-size) / worthShare) // so that mapping is tried again in time
	}
	return nil
}

// take verifies a batch, unless another reader of the window already has, and adds the batch to
// the result if it is in the requested range.
func (w *walker) take(r *located, it *runIter, pos int64, n int, base record.Offset) error {
	batch, err := w.view(it, pos, int64(n))
	if err != nil {
		return err
	}
	at := int(pos - w.chunkAt)
	if !w.isVerified(pos, n) {
		if _, err := record.Validate(batch, record.Checks{}); err != nil && !fault.On(fault.SkipChecksum) {
			if h, err := record.ParseHeader(batch); err == nil && base >= w.from {
				w.dst.Damaged = DamagedBatch{base, base + record.Offset(h.LastOffsetDelta), n, h.CRC}
			}
			return w.s.damage(w.s.pathOf(r.f), pos, err.Error())
		}
		w.setVerified(pos, n)
	}
	_, last, err := batchAt(batch, base)
	if err != nil || !w.want(last, n) {
		return err
	}
	w.untold += int64(n)
	switch {
	case w.marks != nil:
		w.dst.addShared(batch, base, r.Epoch)
	case w.piece == nil:
		patch(batch, base, r.Epoch)
		w.dst.addOwn(w.chunk, at, at+n, w.joined == pos)
		w.joined = pos + int64(n)
	case w.copies || !w.pin():
		w.dst.addCopy(batch, base, r.Epoch)
	default:
		w.dst.addShared(batch, base, r.Epoch)
	}
	return nil
}

// isVerified reports whether the window's batch of n bytes at file position pos has been verified.
func (w *walker) isVerified(pos int64, n int) bool {
	if w.marks != nil {
		return w.marks.Has(pos, n)
	}
	return w.piece != nil && w.piece.isVerified(int(pos-w.chunkAt))
}

func (w *walker) setVerified(pos int64, n int) {
	switch {
	case w.marks != nil:
		w.marks.Add(pos, n)
		w.fresh += int64(n)
	case w.piece != nil:
		w.piece.setVerified(int(pos - w.chunkAt))
	}
}

// pin pins the current piece for the result and reports whether that was allowed.
func (w *walker) pin() bool {
	if !w.pinned && (!w.dst.Lasting || w.s.pieces.keep()) {
		w.pinned = true
		w.dst.pieces = append(w.dst.pieces, w.piece)
	}
	return w.pinned
}

// view returns n bytes at pos of the head run's file, from the current window, a mapping, the
// cache or a private read.
func (w *walker) view(it *runIter, pos, n int64) ([]byte, error) {
	f := it.buf[it.pos].f
	switch {
	case w.has(f, pos, n):
	case w.dst.Mapped && w.enterMapping(it, pos, n):
	case w.share(it, pos, n):
	default:
		size := max(n, min(it.reach()-pos, int64(w.left)+gapBytes, maxReadSize))
		b, from, err := w.s.readPiece(f, pos, size)
		w.dst.reads = append(w.dst.reads, b)
		if err != nil {
			return nil, err
		}
		w.open(*b, f, from, nil)
	}
	at := pos - w.chunkAt
	return w.chunk[at : at+n], nil
}

// has reports whether the current window contains the range.
func (w *walker) has(f *file, pos, n int64) bool {
	at := pos - w.chunkAt
	return f == w.chunkOf && at >= 0 && at+n <= int64(len(w.chunk))
}

// share moves the window to n bytes at pos using the cache, copying them if they span
// several pieces. It reports whether it succeeded.
func (w *walker) share(it *runIter, pos, n int64) bool {
	f := it.buf[it.pos].f
	if w.dst.own || n > maxJoined*w.s.pieces.size || f == w.toldOf && pos < w.told {
		return false
	}
	if !w.enter(it, pos) {
		return false
	}
	if w.has(f, pos, n) {
		return true
	}
	b := getRead(int(n))
	w.dst.reads = append(w.dst.reads, b)
	for got := int64(0); ; {
		copied := int64(copy((*b)[got:], w.chunk[pos+got-w.chunkAt:]))
		got += copied
		w.untold += copied
		if got == n {
			break
		}
		if pos+got != w.chunkAt+int64(len(w.chunk)) || !w.enter(it, pos+got) {
			return false
		}
	}
	w.open(*b, f, pos, nil)
	return true
}

// enter makes the piece containing pos the current window.
func (w *walker) enter(it *runIter, pos int64) bool {
	r := &it.buf[it.pos]
	f := r.f
	if w.piece != nil && w.has(f, pos, 1) {
		return true
	}
	x := w.s.pieces.of(r, pos)
	want, upTo := it.wanted(pos, x.at+x.n)
	want = min(want, int64(w.left))
	p := w.s.acquirePiece(x, want, it.extent())
	if p == nil {
		w.told, w.toldOf = upTo, f
		return false
	}
	w.open(p.buf, f, p.at, p)
	w.untold = -want
	w.copies = want < w.s.pieces.size/pinShare
	return w.has(f, pos, 1)
}

// resumes remembers where recent reads stopped inside long runs, so that the next read need not
// scan the run from its start.
type resumes struct {
	mu   sync.Mutex
	at   [4]resumePoint
	next int
}

// resumePoint locates a batch inside a run: the batch with offset base starts skip bytes into
// the body at position pos of file f. Compaction may give the same offsets a new body, but
// never at the same file position, so a stale resumePoint never matches.
type resumePoint struct {
	f    *file
	base record.Offset
	pos  uint32
	skip uint32
}

// resume returns the offset of the batch at which to start reading a run, and that batch's byte
// position within the run.
func (w *walker) resume(r *located) (record.Offset, int) {
	if w.from > r.Base {
		rs := &w.p.resumes
		rs.mu.Lock()
		defer rs.mu.Unlock()
		for i := range rs.at {
			if p := &rs.at[i]; p.f == r.f && p.pos == r.Pos && p.base == w.from && p.skip > 0 && p.skip < r.Len {
				return p.base, int(p.skip)
			}
		}
	}
	return r.Base, 0
}

func (w *walker) remember(r *located, base record.Offset, skip int) {
	if skip == 0 || base <= r.Base {
		return
	}
	rs := &w.p.resumes
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.at[rs.next] = resumePoint{r.f, base, r.Pos, uint32(skip)}
	rs.next = (rs.next + 1) % len(rs.at)
}
