package store

import (
	"cmp"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/store/segment"
)

// inspection finds out which spans of a damaged file cannot be read. It reads exactly what
// a rewrite of the file would read. Store.rewriting guards it.
type inspection struct {
	f     *file
	spans []chainSpan // still to check
	bad   []DamagedRange
	// Once inspection.begun is set, the remaining runs of spans[0] come from inspection.mem or
	// inspection.cur.
	begun bool
	mem   [][]memRun
	cur   *segment.Cursor
	buf   []byte
}

// chainSpan is a copy of a span, with the chain that it belongs to.
type chainSpan struct {
	key chainKey
	span
}

// spansIn returns the spans that lie in a file, sorted by partition, priority and offset. It
// does not read the file's index, which may be damaged.
func (s *Store) spansIn(f *file) (found []chainSpan) {
	s.partitions.mu.RLock()
	all := slices.Collect(maps.Values(s.partitions.byID))
	s.partitions.mu.RUnlock()
	slices.SortFunc(all, func(a, b *partition) int { return cmp.Compare(a.id, b.id) })
	for _, p := range all {
		p.mu.RLock()
		for _, c := range p.chains {
			for i := range c.spans {
				if c.spans[i].file == f {
					found = append(found, chainSpan{chainKey{p, c.level}, c.spans[i].detached()})
				}
			}
		}
		p.mu.RUnlock()
	}
	return found
}

// detached returns a copy of the span that can be used without its partition's lock.
func (s *span) detached() span {
	c := *s
	if c.mem != nil {
		c.mem = &runList{c.mem.snapshot()}
	}
	return c
}

// inspect checks about budget bytes of a damaged file, and reports whether there was one
// to inspect.
func (s *Store) inspect(budget int) bool {
	if s.inspection == nil {
		s.inspection = s.newInspection()
		if s.inspection == nil {
			return false
		}
	}
	in := s.inspection
	for len(in.spans) > 0 && budget > 0 {
		x := &in.spans[0]
		n, err := in.checkRun(s, x)
		if err != nil {
			in.bad = append(in.bad, DamagedRange{x.key.p.id, x.key.level, x.first, x.last, in.f})
		}
		budget -= max(n, gapBytes)
		if n == 0 || err != nil {
			in.spans, in.begun = in.spans[1:], false
		}
	}
	if len(in.spans) == 0 {
		s.inspection = nil
		s.damaged.mu.Lock()
		defer s.damaged.mu.Unlock()
		if d := s.damaged.find(in.f.id()); d != nil {
			d.Ranges, d.inspected = in.bad, true
		}
	}
	return true
}

// newInspection starts inspecting the first damaged file that needs it, or returns nil.
func (s *Store) newInspection() *inspection {
	for _, d := range s.damaged.list() {
		if f := s.files.get(d.id); f != nil && !d.inspected {
			f.mu.Lock()
			f.damaged = true
			f.mu.Unlock()
			return &inspection{f: f, spans: s.spansIn(f)}
		}
	}
	return nil
}

// checkRun verifies the next run of a span and returns its length, 0 after the last.
func (in *inspection) checkRun(s *Store, x *chainSpan) (int, error) {
	r, err := in.nextRun(s, x)
	if err != nil || r == nil {
		return 0, err
	}
	x.key.p.mu.RLock()
	deleted := r.Last < x.key.p.keptFrom(x.key.p.chain(x.key.level))
	x.key.p.mu.RUnlock()
	if deleted {
		return int(r.Len), nil
	}
	in.buf = slices.Grow(in.buf[:0], int(r.Len))[:r.Len]
	if err := s.readFile(in.f, in.buf, int64(r.Pos)); err != nil {
		return 0, err
	}
	return int(r.Len), verifyRun(r, in.buf)
}

// nextRun returns the next run of a span, or nil at its end.
func (in *inspection) nextRun(s *Store, x *chainSpan) (r *Run, err error) {
	if !in.begun {
		in.begun, in.mem, in.cur = true, nil, nil
		if x.mem != nil {
			in.mem = x.mem.pieces
		} else {
			at := segment.Span{Partition: x.key.p.id, Priority: x.key.level, First: x.first, Last: x.last, Block: x.block}
			if in.cur, err = s.reader.Scan(atomicptr.Load(&in.f.final), &at); err != nil {
				return nil, err
			}
		}
	}
	if in.cur != nil {
		return in.cur.Next()
	}
	if len(in.mem) > 0 {
		r = &in.mem[0][0].Run
		in.mem[0] = in.mem[0][1:]
		if len(in.mem[0]) == 0 {
			in.mem = in.mem[1:]
		}
	}
	return r, nil
}

// newEvacuation begins the rewrite of a damaged file whose remaining records are all intact,
// so that the file can be freed. It returns nil if there is none.
func (s *Store) newEvacuation() (*job, error) {
	for _, d := range s.damaged.list() {
		f := s.files.get(d.id)
		if f == nil || !f.isFinal() || !d.inspected || len(s.stillThere(d.Ranges)) > 0 {
			continue
		}
		spans := s.spansIn(f)
		if len(spans) == 0 || uint64(min(f.live.Load(), max(f.info.DataLen, s.o.WALFileSize))) > s.roomLeft(s.segmentDir())/2 {
			continue
		}
		j := &job{s: s, old: map[*file]bool{f: true}, many: map[chainKey]bool{}, moved: map[bodyKey]uint32{}}
		for i := range spans {
			j.keys = append(j.keys, spans[i].key)
			j.many[spans[i].key] = true // the index may be damaged, so assume that bodies are shared
		}
		j.keys = slices.Compact(j.keys)
		j.all = j.keys
		return j, j.begin()
	}
	return nil, nil
}
