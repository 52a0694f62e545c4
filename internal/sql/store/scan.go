package store

import (
	"bytes"
	"encoding/binary"
)

// order is a heap of keys, from which scans of a Space take the next one. It holds every key in
// memory that is not deleted and not below floor, and maybe others. A heap is built in linear
// time, so the first scan of a large bucket does not have to wait for a sort.
type order struct {
	floor []byte
	heap  []orderItem
	keys  []byte
	live  int // the bytes of keys that heap refers to
}

type orderItem struct {
	head       uint64 // the key's first 8 bytes, which decide most comparisons
	start, end int
}

func keyHead(key []byte) uint64 {
	var head [8]byte
	copy(head[:], key)
	return binary.BigEndian.Uint64(head[:])
}

func newOrder(t *table, floor []byte) *order {
	o := &order{floor: bytes.Clone(floor), heap: make([]orderItem, 0, t.count)}
	for _, e := range t.all() {
		if !e.has(flagDeleted) && bytes.Compare(e.key(), floor) >= 0 {
			o.append(e.key())
		}
	}
	for i := len(o.heap)/2 - 1; i >= 0; i-- {
		o.down(i)
	}
	return o
}

func (o *order) bytes() int {
	if o == nil {
		return 0
	}
	return 24*cap(o.heap) + cap(o.keys)
}

func (o *order) key(i int) []byte { return o.keys[o.heap[i].start:o.heap[i].end] }

func (o *order) less(i, j int) bool {
	if a, b := o.heap[i].head, o.heap[j].head; a != b {
		return a < b
	}
	return bytes.Compare(o.key(i), o.key(j)) < 0
}

func (o *order) append(key []byte) {
	o.heap = append(o.heap, orderItem{keyHead(key), len(o.keys), len(o.keys) + len(key)})
	o.keys = append(o.keys, key...)
	o.live += len(key)
}

func (o *order) add(key []byte) {
	if bytes.Compare(key, o.floor) < 0 {
		return
	}
	o.append(key)
	for i := len(o.heap) - 1; i > 0 && o.less(i, (i-1)/2); i = (i - 1) / 2 {
		o.heap[i], o.heap[(i-1)/2] = o.heap[(i-1)/2], o.heap[i]
	}
}

func (o *order) down(i int) {
	for {
		child := 2*i + 1
		if child+1 < len(o.heap) && o.less(child+1, child) {
			child++
		}
		if child >= len(o.heap) || !o.less(child, i) {
			return
		}
		o.heap[i], o.heap[child], i = o.heap[child], o.heap[i], child
	}
}

// skipTo removes the keys below from.
func (o *order) skipTo(t *table, from []byte) {
	for len(o.heap) > 0 && bytes.Compare(o.key(0), from) < 0 {
		key := o.key(0)
		if _, e := t.find(key, t.hash(key)); e != nil && !e.has(flagDeleted) && bytes.Compare(key, o.floor) >= 0 {
			o.floor = successor(o.floor, key)
		}
		o.live -= len(key)
		last := len(o.heap) - 1
		o.heap[0], o.heap = o.heap[last], o.heap[:last]
		o.down(0)
	}
}

// stale reports whether the heap takes much more memory than a new one would.
func (o *order) stale(t *table) bool {
	return len(o.heap) > 2*t.count+minPage || len(o.keys) > 4*o.live+t.live+minChunk
}

// page is a run of entries that was read from a Copy.
type page struct {
	data    []byte
	entries []pageEntry
	last    bool // the range has no more entries
}

type pageEntry struct{ key, value, end int } // positions in page.data

// read replaces the page by up to limit entries in [from, to).
func (p *page) read(c *Copy, from, to []byte, limit int) error {
	p.data, p.entries, p.last = p.data[:0], p.entries[:0], true
	return c.Scan(from, to, func(key, value []byte) bool {
		start := len(p.data)
		p.data = append(append(p.data, key...), value...)
		p.entries = append(p.entries, pageEntry{start, start + len(key), len(p.data)})
		p.last = len(p.entries) < limit && len(p.data) < maxPageBytes
		return p.last
	})
}

func (p *page) at(i int) (key, value []byte) {
	e := p.entries[i]
	return p.data[e.key:e.value:e.value], p.data[e.value:e.end:e.end]
}

// copyCursor reads the entries of one Space from the Copy, a page at a time.
type copyCursor struct {
	page
	space *Space
	next  int
	limit int
}

// seek returns the first entry whose key is not below from, which must not decrease between calls.
func (c *copyCursor) seek(from []byte) (key, value []byte, found bool) {
	s := c.space
	for {
		for ; c.next < len(c.entries); c.next++ {
			key, value = c.at(c.next)
			if bytes.Compare(key[len(s.prefix):], from) >= 0 {
				return key[len(s.prefix):], value, true
			}
		}
		if c.last || s.state.err != nil {
			return nil, nil, false
		}
		c.page, c.next, c.limit = page{}, 0, min(max(4*c.limit, minPage), maxPage) // yielded values stay valid
		s.state.fail(c.read(s.state.copy, append(bytes.Clone(s.prefix), from...), PrefixEnd(s.prefix), c.limit))
	}
}

// Scan is Buckets.Scan for a Space. It merges the keys in memory with those in the Copy, where an entry in memory is
// the newer one.
func (s *Space) Scan(from []byte, yield func(key, value []byte) bool) (done bool) {
	s.touch()
	if s.order == nil || bytes.Compare(from, s.order.floor) < 0 {
		s.order = newOrder(&s.table, from)
	}
	o, cursor := s.order, &s.state.scanCursor
	*cursor = copyCursor{space: s, page: page{last: s.complete()}}
	next := append(s.state.scanKey[:0], from...)
	defer func() { s.state.scanKey, *cursor = next, copyCursor{} }()
	for {
		o.skipTo(&s.table, next)
		key, value, found := cursor.seek(next)
		if len(o.heap) > 0 && (!found || bytes.Compare(o.key(0), key) < 0) {
			key, found = o.key(0), false
		} else if !found {
			return true
		}
		if _, e := s.find(key, s.hash(key)); e != nil {
			value, found = e.value(), !e.has(flagDeleted)
		}
		if found && !yield(key, value) {
			return false
		}
		next = successor(next, key)
	}
}
