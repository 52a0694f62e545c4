package lease

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/bits"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// pageKey names a page: its key is the kind, the partition's id (8 bytes, big
// endian), and for some kinds the number of the chunk (8 bytes).
type pageKey struct {
	kind  byte
	id    record.PartitionID
	chunk uint64
}

// The kinds of pages, which are part of the checkpoint's format.
const (
	pageRoot          = 's' // a set's fields that are not on the pages below
	pageChunk         = 'c' // settled and held offsets and return counts of one chunk
	pageTTLs          = 't' // up to ttlsPerPage changes of the time to live
	pageArrivals      = 'm' // dead-letter arrivals at a partition without a set
	pageDeadLettering = 'd' // up to deadPerPage records that wait for their dead-letter target
	pageTimedLeases   = 'l' // the timed leases of timedLeasesPerPage offsets
	pageAnnotations   = 'n' // the annotations of one record; its number is the offset
	pageLedger        = 'r' // a set's removals
	pageAccounting    = 'a' // exists after StartAccounting; its id is 0
)

// numbered reports whether the key ends with a chunk's number.
func (k pageKey) numbered() bool {
	return k.kind != pageRoot && k.kind != pageArrivals && k.kind != pageLedger && k.kind != pageAccounting
}

func (k pageKey) appendKey(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, k.kind), uint64(k.id))
	if k.numbered() {
		dst = binary.BigEndian.AppendUint64(dst, k.chunk)
	}
	return dst
}

// touch must be called before every change to the fields on a set's root page. Only the first
// call after each Freeze costs a map lookup.
func (s *State) touch(set *Set) {
	if set.cut != s.cut {
		page.Touch(s.pages, pageKey{kind: pageRoot, id: set.id})
		set.cut = s.cut
	}
}

func (s *State) touchChunk(set *Set, k uint64, c *container) {
	if c.cut != s.cut {
		page.Touch(s.pages, pageKey{pageChunk, set.id, k})
		c.cut = s.cut
	}
}

// chunk returns a container for modification, creating it if needed.
func (s *State) chunk(set *Set, k uint64) *container {
	c := set.chunks[k]
	if c != nil {
		s.touchChunk(set, k, c)
		return c
	}
	page.Touch(s.pages, pageKey{pageChunk, set.id, k})
	c = &container{cut: s.cut}
	set.chunks[k] = c
	return c
}

// dropEmpty deletes an empty container, which must have been touched.
func (s *State) dropEmpty(set *Set, k uint64) {
	if set.chunks[k].empty() {
		delete(set.chunks, k)
	}
}

func (s *State) touchDeadLettering(set *Set, number uint64) {
	page.Touch(s.pages, pageKey{pageDeadLettering, set.id, number / deadPerPage})
}

// Durable tells the state that the latest checkpoint is durable, so that the full TTL pages in
// it can be evicted from memory.
func (s *State) Durable() { s.evictTTLs() }

// Freeze captures the current state for a checkpoint.
func (s *State) Freeze() {
	page.Freeze(s.pages)
	s.cut++
}

// EncodePages emits the pages captured by Freeze until more returns false or none are left, and
// reports whether all were emitted. A nil value means that the page was deleted.
func (s *State) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for more() {
		if !page.Next(s.pages, func(k pageKey, value []byte) { emit(k.appendKey(nil), value) }) {
			return true
		}
	}
	return false
}

func (s *State) encodePage(dst []byte, k pageKey) ([]byte, bool) {
	dst = append(dst, pageVersion)
	if a := s.logs[k.id]; k.kind == pageArrivals {
		return a.encode(dst), len(a) > 0
	}
	if k.kind == pageAccounting {
		return dst, s.accounting
	}
	set := s.sets[k.id]
	if set == nil {
		return dst, false
	}
	switch k.kind {
	case pageRoot:
		return set.encode(dst), true
	case pageChunk:
		if c := set.chunks[k.chunk]; c != nil {
			return c.encode(dst), true
		}
	case pageLedger:
		if set.ledger != nil {
			return set.ledger.AppendTo(dst), true
		}
	case pageAnnotations:
		if x := set.annotatedAt(record.Offset(k.chunk)); x != nil {
			return x.encode(dst), true
		}
	case pageTTLs:
		return set.ttls.encode(dst, k.chunk)
	case pageDeadLettering:
		return set.deadLettering.encode(dst, k.chunk)
	case pageTimedLeases:
		if p := set.timedLeases.pages[k.chunk]; p != nil {
			return p.encode(dst), true
		}
	}
	return dst, false
}

func (s *Set) encode(dst []byte) []byte {
	dst = codec.AppendBytes(dst, s.settings.AppendTo(nil))
	dst = codec.AppendVarint(dst, s.firstUnsettled)
	dst = codec.AppendVarint(dst, s.next)
	dst = codec.AppendVarint(dst, s.bytes)
	dst = codec.AppendUvarint(dst, s.deadLettering.next)
	dst = codec.AppendUvarint(dst, uint(len(s.marks)))
	for _, m := range s.marks {
		dst = codec.AppendVarint(append(dst, m.Priority), m.Below)
	}
	return s.arrived.encode(dst)
}

func (c *container) encode(dst []byte) []byte {
	dst = c.held.encode(c.settled.encode(dst))
	dst = codec.AppendUvarint(dst, uint(len(c.returns)))
	for _, t := range c.returns {
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, t.at), t.attempts)
	}
	return dst
}

// encode appends the spans, or a bitmap if there are many. The encoding depends only on the
// set's contents, not on its in-memory form.
func (s *offsets) encode(dst []byte) []byte {
	if s.count() > manySpans {
		full := *s
		if full.bits == nil {
			full.toBits()
		}
		var raw [chunkSize / 8]byte
		for i, w := range full.bits.words {
			binary.LittleEndian.PutUint64(raw[8*i:], w)
		}
		return codec.AppendBytes(codec.AppendUvarint(dst, uint(asBitmap)), raw[:])
	}
	dst = codec.AppendUvarint(dst, uint(s.count()))
	s.each(func(x span) { dst = codec.AppendUvarint(codec.AppendUvarint(dst, x.lo), x.hi-x.lo) })
	return dst
}

func (d *deadLettering) encode(dst []byte, chunk uint64) ([]byte, bool) {
	from, _ := d.find(chunk * deadPerPage)
	to, _ := d.find((chunk + 1) * deadPerPage)
	for _, x := range d.list[from:to] {
		dst = codec.AppendVarint(codec.AppendUvarint(dst, x.Number), x.Offset)
		dst = codec.AppendVarint(append(dst, byte(x.Reason)), x.Attempts)
	}
	return dst, from < to
}

// restoring holds a checkpoint's pages until the last one is read.
type restoring struct {
	chunks        map[pageKey]*container
	ttls          map[pageKey]ttlPage
	latest        map[pageKey]int64 // the TTL of each page's last change
	deadLettering map[record.PartitionID][]Dead
	timedLeases   map[pageKey]*timedLeasePage
	ledgers       map[record.PartitionID]*removal.Ledger
	annotated     map[pageKey]*Annotated
}

// RestorePage takes a page of a checkpoint, in any order, into a new State. It
// keeps no reference to the slices. Its error wraps codec.ErrMalformed.
func (s *State) RestorePage(key, value []byte) error {
	if s.restoring.chunks == nil {
		s.restoring = restoring{
			map[pageKey]*container{},
			map[pageKey]ttlPage{},
			map[pageKey]int64{},
			map[record.PartitionID][]Dead{},
			map[pageKey]*timedLeasePage{},
			map[record.PartitionID]*removal.Ledger{},
			map[pageKey]*Annotated{},
		}
	}
	r := &reader{codec.NewReader(value)}
	k, ok := parseKey(key)
	if v := r.Byte(); v != pageVersion || !ok {
		r.Fail("version %d of a page, or its key", v)
	}
	switch k.kind {
	case pageRoot:
		s.restoreRoot(k.id, r)
	case pageAccounting:
		s.accounting = true
	case pageLedger:
		s.restoring.ledgers[k.id] = removal.ReadLedger(&r.Reader)
	case pageAnnotations:
		s.restoring.annotated[k] = r.annotated(record.Offset(k.chunk))
	case pageArrivals:
		s.logs[k.id] = r.arrivals()
	case pageChunk:
		s.restoring.chunks[k] = r.container()
	case pageTTLs:
		s.restoring.ttls[k], s.restoring.latest[k] = s.restoreTTLs(k, r)
	case pageDeadLettering:
		for n := 0; r.Len() > 0 && n < deadPerPage; n++ {
			d := Dead{Number: r.Uvarint(math.MaxUint64), Offset: r.offset(), Reason: Reason(r.Byte())}
			d.Attempts = int32(r.Varint(0, math.MaxInt32))
			if d.Reason >= reasons {
				r.Fail("reason %d", d.Reason)
			}
			s.restoring.deadLettering[k.id] = append(s.restoring.deadLettering[k.id], d)
		}
	case pageTimedLeases:
		s.restoring.timedLeases[k] = r.timedLeasePage(k.chunk)
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("page %q of the lease sets: %w", key, err)
	}
	return nil
}

func parseKey(key []byte) (k pageKey, ok bool) {
	if len(key) == 0 {
		return k, false
	}
	k.kind = key[0]
	switch {
	case !k.numbered() && len(key) == 9:
	case (k.kind == pageChunk || k.kind == pageTTLs || k.kind == pageDeadLettering ||
		k.kind == pageTimedLeases || k.kind == pageAnnotations) &&
		len(key) == 17:
		k.chunk = binary.BigEndian.Uint64(key[9:])
	default:
		return k, false
	}
	k.id = record.PartitionID(binary.BigEndian.Uint64(key[1:]))
	return k, true
}

func (s *State) restoreRoot(id record.PartitionID, r *reader) {
	set := &Set{id: id, chunks: map[uint64]*container{}}
	set.settings = r.settings()
	set.firstUnsettled, set.next, set.bytes = r.offset(), r.offset(), r.Varint(0, math.MaxInt64)
	set.deadLettering.next = r.Uvarint(math.MaxUint64)
	set.marks = make([]Mark, r.Count(256, 2))
	for i := range set.marks {
		set.marks[i] = Mark{Priority: r.Byte(), Below: r.offset()}
		if i > 0 && set.marks[i].Priority <= set.marks[i-1].Priority {
			r.Fail("marks out of order")
		}
	}
	set.arrived = r.arrivals()
	if set.firstUnsettled > set.next {
		r.Fail("first unsettled offset %d, next offset %d", set.firstUnsettled, set.next)
	}
	s.sets[id] = set
}

// container reads what encode wrote.
func (r *reader) container() *container {
	c := &container{}
	c.settled, c.held = r.offsets(), r.offsets()
	c.returns = make([]returnCount, r.Count(chunkSize, 2))
	for i := range c.returns {
		c.returns[i] = returnCount{uint16(r.Uvarint(chunkMask)), uint16(r.Uvarint(maxAttempts))}
		if i > 0 && c.returns[i].at <= c.returns[i-1].at {
			r.Fail("returns out of order")
		}
	}
	return c
}

// offsets reads what encode wrote.
func (r *reader) offsets() (s offsets) {
	n := r.Uvarint(asBitmap)
	if n == asBitmap {
		raw := r.Bytes(chunkSize / 8)
		if len(raw) != chunkSize/8 {
			r.Fail("a bitmap of %d bytes", len(raw))
			return s
		}
		s.bits = &bitmap{}
		for i := range s.bits.words {
			s.bits.words[i] = binary.LittleEndian.Uint64(raw[8*i:])
			s.bits.size += bits.OnesCount64(s.bits.words[i])
		}
		s.bits.spans = s.bits.begins(0, len(s.bits.words)-1)
		return s
	}
	if n > uint64(r.Len()/2) {
		r.Fail("%d spans", n)
		return s
	}
	last := -2
	for range n {
		lo := int(r.Uvarint(chunkMask))
		hi := lo + int(r.Uvarint(uint64(chunkMask-lo)))
		if lo <= last+1 {
			r.Fail("spans out of order")
		}
		s.list, last = append(s.list, span{uint16(lo), uint16(hi)}), hi
	}
	return s
}

// Restored completes a restore and checks that the pages are consistent with each other.
func (s *State) Restored() error {
	r := &s.restoring
	for id := range s.logs {
		if s.sets[id] != nil {
			return fmt.Errorf("restoring the lease sets: %w: partition %d with and without one", codec.ErrMalformed, id)
		}
	}
	for k, c := range r.chunks {
		set := s.sets[k.id]
		if set == nil || k.chunk < chunkOf(set.firstUnsettled) || k.chunk > chunkOf(set.next) {
			return fmt.Errorf("restoring the lease sets: %w: a chunk of partition %d", codec.ErrMalformed, k.id)
		}
		set.chunks[k.chunk] = c
		set.settled += c.settled.size()
		set.held += c.held.size()
	}
	for _, k := range sortedPages(r.ttls) {
		set := s.sets[k.id]
		if set == nil || !set.ttls.restore(r.ttls[k], r.latest[k]) {
			return fmt.Errorf("restoring the lease sets: %w: times of partition %d", codec.ErrMalformed, k.id)
		}
	}
	for id, list := range r.deadLettering {
		set := s.sets[id]
		if set == nil {
			return fmt.Errorf("restoring the lease sets: %w: dead letters of partition %d", codec.ErrMalformed, id)
		}
		set.deadLettering.restore(list)
	}
	for _, k := range sortedPages(r.timedLeases) {
		set := s.sets[k.id]
		if set == nil {
			return fmt.Errorf("restoring the lease sets: %w: timed leases of partition %d", codec.ErrMalformed, k.id)
		}
		set.restoreTimedLeases(k.chunk, r.timedLeases[k])
		for i := range r.timedLeases[k].list {
			s.watchTimedLease(set, &r.timedLeases[k].list[i])
		}
	}
	for id, ledger := range r.ledgers {
		set := s.sets[id]
		if set == nil {
			return fmt.Errorf("restoring the lease sets: %w: removals of partition %d", codec.ErrMalformed, id)
		}
		set.ledger = ledger
	}
	err := s.restoreAnnotations()
	s.restoring = restoring{}
	return err
}

func sortedPages[V any](m map[pageKey]V) []pageKey {
	return slices.SortedFunc(maps.Keys(m), func(a, b pageKey) int {
		return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.chunk, b.chunk))
	})
}
