package store

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/store/segment"
)

// item is a run to be moved.
type item struct {
	run Run // run.Pos is the position in the old file
	f   *file
	cut bool
	buf int // offset of its body in the window, if not yet moved
	// item.records is the number of live records, and item.gone lists the offsets to drop.
	records int64
	gone    []offsetRange
}

// window holds the runs that one rewrite step moves.
type window struct {
	items []item
	own   bool // the output is a single-partition file
	ends  bool // this window completes that file
	bytes int
	buf   []byte
	order []int // items with bodies to read, in file order
	seen  map[bodyKey]bool
	chunk []byte
}

func (w *window) reset() {
	w.items, w.order = w.items[:0], w.order[:0]
	w.bytes, w.own, w.ends = 0, false, false
	clear(w.seen)
}

func (w *window) body(it *item) []byte { return w.buf[it.buf : it.buf+int(it.run.Len)] }

// add adds a run to the window. The parameter moved maps the shared bodies that are already in
// the output, which are not read again. Once that map is full, further shared bodies are copied
// for each partition.
func (w *window) add(it *item, moved map[bodyKey]uint32) {
	it.buf = w.bytes
	here := false
	if it.run.Flags&segment.Shared != 0 {
		key := bodyKey{it.f, it.run.Pos}
		_, here = moved[key]
		here = here || w.seen[key]
		switch {
		case here:
		case len(moved)+len(w.seen) < maxMoved:
			if w.seen == nil {
				w.seen = map[bodyKey]bool{}
			}
			w.seen[key] = true
		default:
			it.run.Flags &^= segment.Shared
		}
	}
	w.items = append(w.items, *it)
	if !here {
		w.order = append(w.order, len(w.items)-1)
		w.bytes += int(it.run.Len)
	}
}

// read gets the bodies from the cache, or from their files in file order, coalescing
// adjacent ones, and verifies them.
func (w *window) read(j *job) error {
	w.buf = slices.Grow(w.buf[:0], w.bytes)[:w.bytes]
	if j.cached {
		if err := w.readCached(j); err != nil {
			return err
		}
	}
	slices.SortFunc(w.order, func(a, b int) int {
		x, y := &w.items[a], &w.items[b]
		return cmp.Or(x.f.compare(y.f), cmp.Compare(x.run.Pos, y.run.Pos))
	})
	for n := 0; n < len(w.order); {
		first := &w.items[w.order[n]]
		start, end := int64(first.run.Pos), int64(first.run.Pos)+int64(first.run.Len)
		m := n + 1
		for ; m < len(w.order); m++ {
			it := &w.items[w.order[m]]
			if it.f != first.f || int64(it.run.Pos) > end+gapBytes || int64(it.run.Pos)+int64(it.run.Len)-start > rewriteChunk {
				break
			}
			end = max(end, int64(it.run.Pos)+int64(it.run.Len))
		}
		w.chunk = slices.Grow(w.chunk[:0], int(end-start))[:end-start]
		if err := j.s.readFile(first.f, w.chunk, start); err != nil {
			return j.markDamaged(first.f, err)
		}
		j.s.stats.RewriteRead.Add(uint64(end - start))
		for ; n < m; n++ {
			it := &w.items[w.order[n]]
			if err := w.set(j, it, w.chunk[int64(it.run.Pos)-start:]); err != nil {
				return err
			}
		}
	}
	return nil
}

// readCached gets the bodies that are in the cache, and leaves the others in w.order.
func (w *window) readCached(j *job) error {
	rest := w.order[:0]
	for _, i := range w.order {
		it := &w.items[i]
		pos, n := int64(it.run.Pos), int(it.run.Len)
		c := j.s.cache.Find(it.f.cached, pos, n)
		if c == nil {
			rest = append(rest, i)
			continue
		}
		err := w.set(j, it, c.Bytes(pos, n))
		c.Release()
		if err != nil {
			return err
		}
	}
	w.order = rest
	return nil
}

// set copies an item's body from the start of src, and verifies it.
func (w *window) set(j *job, it *item, src []byte) error {
	body := w.body(it)
	copy(body, src)
	if err := verifyRun(&it.run, body); err != nil {
		return j.markDamaged(it.f, j.s.damage(j.s.pathOf(it.f), int64(it.run.Pos), err.Error()))
	}
	return nil
}
