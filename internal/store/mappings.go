package store

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/store/mapped"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// mappings serves sealed files from the page cache, to readers that set Result.Mapped (ADR 16). A
// read that it declines, or that fails here, goes through the pieces, which also report damage.
//
// A block holds the runs of many partitions, so loading it pays only if readers use much of it. That
// is known only afterwards. Each load therefore adds the block's size to a debt, and each byte that is
// used for the first time pays back twice its size. Above maxMappedDebt no block is loaded.
type mappings struct {
	unsupported atomic.Bool
	logged      atomic.Bool   // a failure to map a file has been logged
	debt        atomic.Int64  // in bytes
	ahead       chan blockRef // blocks waiting to be read ahead

	mu      sync.Mutex
	byFile  map[*file]*mapping
	bytes   int64  // the size of all mappings, including removed ones that are still in use
	clock   uint64 // counts uses
	rested  uint64 // mappings.clock at the last idle check
	resting bool   // the idle timer is armed
	closed  bool
}

// blockRef names a block of a file.
type blockRef struct {
	f     *file
	block int
}

// mapping is one mapped file. It keeps a WAL file from being reused.
type mapping struct {
	*mapped.File
	owner *mappings
	done  func() // releases the file's handle
	// paid marks the blocks that have been added to the debt, and are probably resident.
	paid []atomic.Bool

	// mappings.mu guards these.
	users   int
	used    uint64
	removed bool
}

// Mapped returns the bytes of the files that are mapped. Their resident pages count as the
// process's, but the kernel can reclaim them.
func (s *Store) Mapped() int64 {
	s.mappings.mu.Lock()
	defer s.mappings.mu.Unlock()
	return s.mappings.bytes
}

// acquireMapping returns a file's mapping, which the caller must release, or nil. Only with create
// is a new one made.
func (s *Store) acquireMapping(f *file, create bool) *mapping {
	c := &s.mappings
	if m := c.acquire(f); m != nil || !create || c.unsupported.Load() {
		return m
	}
	m := s.openMapping(f)
	if m == nil {
		return nil
	}
	c.mu.Lock()
	var unused *mapping
	if len(c.byFile) >= maxMappings {
		unused = c.removeOldest()
	}
	// Store.discard takes a file from the table before it removes its mapping.
	added := c.byFile[f] == nil && len(c.byFile) < maxMappings && !c.closed && s.files.get(f.id()) == f
	c.bytes += int64(len(m.Bytes()))
	if added {
		c.clock++
		c.byFile[f], m.used = m, c.clock
	}
	arm := !c.resting
	c.resting = true
	c.mu.Unlock()
	if unused != nil {
		unused.close()
	}
	if !added {
		m.close()
	}
	if arm {
		s.resting.later(s.o.Clock, timerMappings, mappingIdleTimeout, s.unmapIdle)
	}
	return c.acquire(f)
}

// openMapping maps a file, or returns nil.
func (s *Store) openMapping(f *file) *mapping {
	if f.level == 0 && wal.FileNum(f.num) >= s.wal.Active() {
		return nil
	}
	h, done, err := s.openSealed(f)
	if err != nil {
		return nil
	}
	m := &mapping{owner: &s.mappings, done: done}
	if h.Fd() == vfs.InvalidFd {
		err = errors.ErrUnsupported
	} else if info, statErr := h.Stat(); statErr == nil {
		m.File, err = mapped.Open(h.Fd(), info.Size())
		if err != nil && !s.mappings.logged.Swap(true) {
			s.o.Logger.Info("cannot map a data file: Kafka consumers replay it by ordinary reads, which take more CPU; this is logged once",
				"file", s.pathOf(f), "error", err)
		}
	}
	if m.File == nil {
		s.mappings.unsupported.Store(errors.Is(err, errors.ErrUnsupported))
		done()
		return nil
	}
	m.paid = make([]atomic.Bool, (len(m.Bytes())+mapped.BlockSize-1)/mapped.BlockSize)
	return m
}

// openSealed returns a handle of a file whose bytes stay the same until done is called.
func (s *Store) openSealed(f *file) (h vfs.File, done func(), err error) {
	if f.level == 0 {
		return s.wal.Pin(wal.FileNum(f.num))
	}
	h, err = s.o.FS.Open(f.path)
	return h, func() { _ = h.Close() }, err
}

func (c *mappings) acquire(f *file) *mapping {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.byFile[f]
	if m != nil {
		c.clock++
		m.users, m.used = m.users+1, c.clock
	}
	return m
}

// removeOldest removes and returns the least recently used mapping without users, or nil; c.mu is held.
func (c *mappings) removeOldest() (oldest *mapping) {
	var of *file
	for f, m := range c.byFile {
		if m.users == 0 && (oldest == nil || m.used < oldest.used) {
			of, oldest = f, m
		}
	}
	delete(c.byFile, of)
	return oldest
}

// remove removes the chosen mappings. Each is closed once its last user has released it.
func (c *mappings) remove(chosen func(*file, *mapping) bool) {
	var unused []*mapping
	c.mu.Lock()
	for f, m := range c.byFile {
		m.removed = chosen(f, m)
		if m.removed {
			delete(c.byFile, f)
			if m.users == 0 {
				unused = append(unused, m)
			}
		}
	}
	c.mu.Unlock()
	for _, m := range unused {
		m.close()
	}
}

// forget removes the mapping of a file that is about to be freed.
func (c *mappings) forget(gone *file) { c.remove(func(f *file, _ *mapping) bool { return f == gone }) }

func (c *mappings) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.remove(func(*file, *mapping) bool { return true })
}

// unmapIdle removes the mappings that were not used since the last call. Their pages stay in the
// page cache.
func (s *Store) unmapIdle() {
	c := &s.mappings
	c.remove(func(_ *file, m *mapping) bool { return m.used <= c.rested })
	c.mu.Lock()
	again := len(c.byFile) > 0
	c.rested, c.resting = c.clock, again
	c.mu.Unlock()
	if again {
		s.resting.later(s.o.Clock, timerMappings, mappingIdleTimeout, s.unmapIdle)
	} else {
		c.debt.Store(0)
	}
}

func (m *mapping) release() {
	m.owner.mu.Lock()
	m.users--
	last := m.users == 0 && m.removed
	m.owner.mu.Unlock()
	if last {
		m.close()
	}
}

func (m *mapping) close() {
	m.owner.mu.Lock()
	m.owner.bytes -= int64(len(m.Bytes()))
	m.owner.mu.Unlock()
	m.Close()
	m.done()
}

// mayLoad reports whether the debt allows loading more blocks.
func (c *mappings) mayLoad() bool { return c.debt.Load() < maxMappedDebt }

// repay lowers the debt by some bytes, but not below 0.
func (c *mappings) repay(bytes int64) {
	if bytes > 0 && c.debt.Add(-bytes) < 0 {
		c.debt.Store(0)
	}
}

// pay adds a block to the debt, and reports false if it was added before.
func (m *mapping) pay(block int) bool {
	if m.paid[block].Load() || m.paid[block].Swap(true) {
		return false
	}
	m.owner.debt.Add(mapped.BlockSize)
	return true
}

// load returns the marks for the blocks from first to last, or nil if they cannot be read.
func (m *mapping) load(first, last int) *mapped.Marks {
	for i := first; i <= last; i++ {
		m.pay(i)
	}
	marks, evicted, _ := m.Load(first, last) // the ordinary read that follows a failure reports the cause
	if evicted {
		for i := last + 1; i < len(m.paid); i++ {
			m.paid[i].Store(false) // these are probably gone too, and should be read ahead
		}
	}
	return marks
}

// queueBlocks queues the blocks after the given one for read-ahead, up to file position upTo. At the
// end of a WAL file, it continues with the next one.
func (s *Store) queueBlocks(f *file, m *mapping, block int, upTo int64) {
	for next := block + 1; next <= block+aheadBlocks && s.mappings.mayLoad(); next++ {
		ref := blockRef{f, next}
		switch {
		case next < len(m.paid) && int64(next)*mapped.BlockSize < upTo:
			if !m.pay(next) {
				continue
			}
		case f.level > 0 || next < len(m.paid):
			return
		default:
			ref = blockRef{s.files.next(f), next - len(m.paid)}
			if ref.f == nil {
				return
			}
		}
		select {
		case s.mappings.ahead <- ref:
		default:
		}
	}
}

func (s *Store) readBlockAhead(ref blockRef) {
	if m := s.acquireMapping(ref.f, true); m != nil {
		if ref.block < len(m.paid) {
			m.load(ref.block, ref.block)
		}
		m.release()
	}
}

// enterMapping moves the window to the mapped blocks that hold n bytes at pos of the head run's
// file. It reports whether it did.
func (w *walker) enterMapping(it *runIter, pos, n int64) bool {
	f, c := it.buf[it.pos].f, &w.s.mappings
	first, last := int(pos/mapped.BlockSize), int((pos+n-1)/mapped.BlockSize)
	from, to := int64(first)*mapped.BlockSize, int64(last+1)*mapped.BlockSize
	want, _ := it.wanted(pos, pos+mapped.BlockSize)
	dense := min(want, int64(w.left)) >= mapped.BlockSize/worthShare && c.mayLoad()
	m := w.dst.mappingOf(w.s, f, dense)
	if m == nil || pos+n > int64(len(m.Bytes())) || !dense && !m.paid[first].Load() {
		return false
	}
	marks := m.load(first, last)
	if marks == nil {
		return false
	}
	if dense {
		w.s.queueBlocks(f, m, last, it.extent())
	}
	w.open(m.Bytes()[from:min(to, int64(len(m.Bytes())))], f, from, nil)
	w.marks = marks
	return true
}

// heldMapping is a mapping that a result uses until it is released.
type heldMapping struct {
	f *file
	*mapping
}

// mappingOf returns a file's mapping, held until Release, or nil.
func (r *Result) mappingOf(s *Store, f *file, create bool) *mapping {
	if n := len(r.mappings); n > 0 && r.mappings[n-1].f == f {
		return r.mappings[n-1].mapping
	}
	m := s.acquireMapping(f, create)
	if m != nil {
		r.mappings = append(r.mappings, heldMapping{f, m})
	}
	return m
}
