package store

import (
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
	"github.com/polylog-mq/polylog/internal/store/segment"
)

// located is a run together with the location of its body.
type located struct {
	Run
	f    *file
	body []byte // nil if it must be read from the file
	// located.chunk is the cache chunk that contains the body. The iterator holds the chunk
	// while the run is in the iterator's buffer.
	chunk *cache.Chunk
}

// runIter iterates over the runs of one priority of a partition in offset order. It looks up a
// few runs at a time under the partition's lock, and reads indexes without the lock.
type runIter struct {
	s     *Store
	p     *partition
	level uint8
	// runIter.from is the offset at which the next lookup starts.
	from record.Offset
	// runIter.inMemory is set if the iterator must not read files.
	inMemory bool

	buf []located // runs looked up and not yet taken
	// runIter.held lists the cache chunks of the in-memory runs in buf. Consecutive runs in the
	// same chunk share one reference.
	held []*cache.Chunk
	pos  int
	cur  *segment.Cursor // cursor of the current span, if its runs are on disk
	in   span
	end  bool
}

// reset positions the iterator at offset from.
func (it *runIter) reset(s *Store, p *partition, level uint8, from record.Offset) {
	*it = runIter{s: s, p: p, level: level, from: from, buf: it.buf[:0], held: it.held[:0]}
}

// release drops all of the iterator's references.
func (it *runIter) release() {
	clear(it.buf[:cap(it.buf)])
	it.drop()
	*it = runIter{buf: it.buf[:0], held: it.held}
}

// drop releases the held chunks.
func (it *runIter) drop() {
	for i, c := range it.held {
		c.Release()
		it.held[i] = nil
	}
	it.held = it.held[:0]
}

// memory finds the body of a run in memory, if it is there.
func (it *runIter) memory(l *located, e *entry) {
	c := atomicptr.Load(&e.chunk)
	if c == nil {
		return
	}
	if n := len(it.held); n == 0 || it.held[n-1] != c {
		if !c.Hold() {
			return
		}
		it.held = append(it.held, c)
	}
	l.body, l.chunk = c.Bytes(int64(l.Pos), int(l.Len)), c
}

// cached looks in the cache for the body of a run that came from an index.
func (it *runIter) cached(l *located) {
	file, pos, n := l.f.cached, int64(l.Pos), int(l.Len)
	if last := len(it.held) - 1; last < 0 || !it.held[last].Covers(file, pos, n) {
		c := it.s.cache.Find(file, pos, n)
		if c == nil {
			return
		}
		it.held = append(it.held, c)
	}
	l.chunk = it.held[len(it.held)-1]
	l.body = l.chunk.Bytes(pos, n)
}

// head returns the next run, or nil at the end. The parameter want limits how many bytes of run
// bodies the iterator looks up in advance.
func (it *runIter) head(want int) (*located, error) {
	for it.pos == len(it.buf) {
		if it.end {
			return nil, nil
		}
		if err := it.fill(want); err != nil {
			return nil, err
		}
	}
	return &it.buf[it.pos], nil
}

// advance consumes the run that head returned.
func (it *runIter) advance() { it.pos++ }

// reach returns the file position up to which one read should extend: the end of the next run,
// or of the runs that closely follow it.
func (it *runIter) reach() int64 {
	r := &it.buf[it.pos]
	end := int64(r.Pos) + int64(r.Len)
	for i := it.pos + 1; i < len(it.buf); i++ {
		n := &it.buf[i]
		if n.f != r.f || n.body != nil || int64(n.Pos) < end || int64(n.Pos) > end+gapBytes {
			break
		}
		end = int64(n.Pos) + int64(n.Len)
	}
	return end
}

// wanted returns how many bytes of the buffered runs lie in [pos, end) of the next run's file,
// and where the last of those runs ends. pos must be inside the next run.
func (it *runIter) wanted(pos, end int64) (bytes, upTo int64) {
	f := it.buf[it.pos].f
	for i := it.pos; i < len(it.buf); i++ {
		r := &it.buf[i]
		from := max(pos, int64(r.Pos))
		if r.f != f || r.body != nil || i > it.pos && int64(r.Pos) < upTo || from >= end {
			break
		}
		upTo = int64(r.Pos) + int64(r.Len)
		bytes += min(upTo, end) - from
	}
	return bytes, upTo
}

// extent returns the read-ahead limit in the next run's file. In a WAL file, where partitions
// interleave, that is the end of the file. In a level 1 file it is the estimated end of the
// partition's data.
func (it *runIter) extent() int64 {
	r := &it.buf[it.pos]
	if r.f.level == 0 || it.in.file == nil {
		return max(it.s.o.WALFileSize, int64(r.Pos)+int64(r.Len))
	}
	all, left := int64(it.in.last-it.in.first)+1, int64(it.in.last-r.Base)+1
	return int64(r.Pos) + int64(float64(it.in.bytes)*float64(left)/float64(all))
}

func (it *runIter) fill(want int) error {
	it.buf, it.pos = it.buf[:0], 0
	it.drop()
	if it.cur == nil {
		it.fillFromMemory(want)
		if it.cur == nil && it.in.file == nil {
			return nil
		}
		if it.inMemory {
			return ErrOnDisk
		}
		var err error
		s := segment.Span{Partition: it.p.id, Priority: it.level, First: it.in.first, Last: it.in.last, Block: it.in.block}
		if it.cur, err = it.s.reader.Seek(atomicptr.Load(&it.in.file.final), &s, it.from); err != nil {
			return it.s.indexError(it.in.file, atomicptr.Load(&it.in.file.final), err)
		}
	}
	for size := 0; len(it.buf) < fillRuns && (size < want || size == 0); {
		r, err := it.cur.Next()
		if err != nil {
			return it.s.indexError(it.in.file, atomicptr.Load(&it.in.file.final), err)
		}
		if r == nil {
			it.from, it.cur, it.in = it.in.last+1, nil, span{}
			return nil
		}
		l := located{Run: *r, f: it.in.file}
		if l.f.cached != (cache.File{}) {
			it.cached(&l)
		}
		it.buf = append(it.buf, l)
		size += int(r.Len)
	}
	return nil
}

// fillFromMemory looks up the span that holds offset it.from. If the span's runs are in memory,
// it adds them to it.buf. Otherwise it stores the span in it.in.
func (it *runIter) fillFromMemory(want int) {
	it.in = span{}
	it.p.mu.RLock()
	defer it.p.mu.RUnlock()
	c := it.p.chain(it.level)
	i := c.find(it.from)
	if i == len(c.spans) {
		it.end = true
		return
	}
	s := &c.spans[i]
	if s.mem == nil {
		it.in = *s
		return
	}
	size := 0
	s.mem.from(it.from, func(r *memRun) bool {
		if len(it.buf) == fillRuns || size >= want && size > 0 {
			return false
		}
		l := located{Run: r.Run, f: s.file}
		if r.e != nil {
			it.memory(&l, r.e)
		}
		it.buf = append(it.buf, l)
		size += int(r.Len)
		return true
	})
	it.from = it.buf[len(it.buf)-1].Last + 1
}
