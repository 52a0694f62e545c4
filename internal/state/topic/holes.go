package topic

import (
	"iter"
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Holes is a bitmap of a partition's individually deleted records, in chunks of 8,192 offsets.
// It is immutable: a deletion creates a new Holes. nil is empty.
type Holes struct {
	chunks []*holeChunk // by number
	n      int64        // number of holes at or above the log start
}

type holeChunk struct {
	number uint64
	bits   [holesPerChunk / 64]uint64
}

const holesPerChunk = 8192

// Len returns the number of holes at or above the log start offset.
func (h *Holes) Len() int64 {
	if h == nil {
		return 0
	}
	return h.n
}

// Has reports whether the record at an offset was deleted.
func (h *Holes) Has(o record.Offset) bool {
	if h == nil {
		return false
	}
	c := h.chunk(uint64(o) / holesPerChunk)
	i := uint64(o) % holesPerChunk
	return c != nil && c.bits[i/64]>>(i%64)&1 != 0
}

// Within reports whether the offsets [from, to) may contain holes.
func (h *Holes) Within(from, to record.Offset) bool {
	if h == nil {
		return false
	}
	list := h.chunks
	i := sort.Search(len(list), func(i int) bool { return list[i].number >= uint64(from)/holesPerChunk })
	return i < len(list) && list[i].number*holesPerChunk < uint64(to)
}

// From returns the number of holes at or above an offset.
func (h *Holes) From(o record.Offset) (n int64) {
	if h.Len() == 0 {
		return 0
	}
	list := h.chunks
	for i := len(list) - 1; i >= 0 && (list[i].number+1)*holesPerChunk > uint64(o); i-- {
		n += int64(list[i].count(o))
	}
	return n
}

// all yields the holes at or above the given offset, in ascending order.
func (h *Holes) all(from record.Offset) iter.Seq[record.Offset] {
	return func(yield func(record.Offset) bool) {
		if h == nil {
			return
		}
		first := sort.Search(len(h.chunks), func(i int) bool { return h.chunks[i].number >= uint64(from)/holesPerChunk })
		for _, c := range h.chunks[first:] {
			for i, word := range &c.bits {
				for ; word != 0; word &= word - 1 {
					o := record.Offset(c.number*holesPerChunk) + record.Offset(i*64+bits.TrailingZeros64(word))
					if o >= from && !yield(o) {
						return
					}
				}
			}
		}
	}
}

// word returns the bitmap word that contains the bit of offset o, which must lie in the chunk.
// It returns 0 for a nil chunk.
func (c *holeChunk) word(o record.Offset) uint64 {
	if c == nil {
		return 0
	}
	return c.bits[o%holesPerChunk/64]
}

// nthBit returns the position of the nth set bit of word, counting from 0.
func nthBit(word uint64, n int64) record.Offset {
	for range n {
		word &= word - 1
	}
	return record.Offset(bits.TrailingZeros64(word))
}

func (h *Holes) chunk(number uint64) *holeChunk {
	if h == nil {
		return nil
	}
	list := h.chunks
	i := sort.Search(len(list), func(i int) bool { return list[i].number >= number })
	if i == len(list) || list[i].number != number {
		return nil
	}
	return list[i]
}

// Skip returns the offset reached by skipping n undeleted records, starting at the given
// offset. It ignores the log end.
func (h *Holes) Skip(from record.Offset, n int64) record.Offset {
	if h.Len() == 0 {
		return from + record.Offset(n)
	}
	first := sort.Search(len(h.chunks), func(i int) bool { return h.chunks[i].number >= uint64(from)/holesPerChunk })
	for _, c := range h.chunks[first:] {
		base := record.Offset(c.number * holesPerChunk)
		if from+record.Offset(n) < base {
			break
		}
		if from < base {
			from, n = base, n-int64(base-from)
		}
		for ; from < base+holesPerChunk; from += 64 - from%64 {
			kept := ^c.bits[(from-base)/64] >> (from % 64)
			if count := int64(bits.OnesCount64(kept)); count <= n {
				n -= count
				continue
			}
			return from + nthBit(kept, n)
		}
	}
	return from + record.Offset(n)
}

// with returns a copy of h with the given offsets added.
func (h *Holes) with(offsets []record.Offset) *Holes {
	next := h.clone()
	for _, o := range offsets {
		next.add(h, o, 1)
	}
	return next
}

// withSpans is like with, for ranges of offsets.
func (h *Holes) withSpans(spans []Span) *Holes {
	next := h.clone()
	for _, s := range spans {
		for o := s.First; o <= s.Last; o += 64 - o%64 {
			next.add(h, o, min(s.Last-o+1, 64-o%64))
		}
	}
	return next
}

// clone returns a copy that shares its chunks with h.
func (h *Holes) clone() *Holes {
	if h == nil {
		return &Holes{}
	}
	return &Holes{slices.Clone(h.chunks), h.n}
}

// add adds n holes from o on to a clone of original. They lie in one word of the bitmap.
func (h *Holes) add(original *Holes, o, n record.Offset) {
	number, i := uint64(o)/holesPerChunk, uint64(o)%holesPerChunk
	at := sort.Search(len(h.chunks), func(i int) bool { return h.chunks[i].number >= number })
	if at == len(h.chunks) || h.chunks[at].number != number {
		h.chunks = slices.Insert(h.chunks, at, &holeChunk{number: number})
	} else if c := h.chunks[at]; original.chunk(number) == c { // shared with older snapshots: copy it
		own := *c
		h.chunks[at] = &own
	}
	word, mask := &h.chunks[at].bits[i/64], uint64(math.MaxUint64)>>(64-n)<<(i%64)
	h.n += int64(bits.OnesCount64(mask &^ *word))
	*word |= mask
}

// count returns how many holes a chunk has from an offset on.
func (c *holeChunk) count(from record.Offset) (n int) {
	first := max(int64(from)-int64(c.number*holesPerChunk), 0)
	for i := range c.bits {
		b := c.bits[i]
		if low := first - int64(i)*64; low >= 64 {
			continue
		} else if low > 0 {
			b = b >> low << low
		}
		n += bits.OnesCount64(b)
	}
	return n
}

// DeleteEntries deletes individual records, whose offsets must be distinct and lie within the log; highest is
// their highest entry id. Deleting the log's first records advances the log start offset.
func (s *Partitions) DeleteEntries(now record.LogTime, p *Partition, offsets []record.Offset, highest record.EntryID, fx *Effects) {
	s.deleteEntries(now, p, offsets, highest, removal.Request, fx)
}

func (s *Partitions) deleteEntries(
	now record.LogTime,
	p *Partition,
	offsets []record.Offset,
	highest record.EntryID,
	why removal.Reason,
	fx *Effects,
) {
	for _, o := range offsets {
		s.count(now, p, o, o+1, why)
		page.Touch(s.pages, shardPage{pageHoles, uint64(p.id), uint64(o) / holesPerChunk})
	}
	s.setHoles(now, p, p.holes.with(offsets), highest, why, fx)
}

// deleteMissing records the offsets that a mirror has copied without their records as deleted, so that they do not
// count as entries. It takes the first maxMissingOffsets of those in the log.
func (s *Partitions) deleteMissing(now record.LogTime, p *Partition, m Missing, fx *Effects) {
	var spans []Span
	left := record.Offset(maxMissingOffsets)
	for _, x := range m.Spans {
		x.First = max(x.First, p.start)
		n := min(x.Last-x.First+1, left)
		if n <= 0 {
			continue
		}
		x.Last, left = x.First+n-1, left-n
		for number := x.First / holesPerChunk; number <= x.Last/holesPerChunk; number++ {
			page.Touch(s.pages, shardPage{pageHoles, uint64(p.id), uint64(number)})
		}
		s.count(now, p, x.First, x.Last+1, removal.Mirrored)
		spans = append(spans, x)
	}
	if len(spans) > 0 {
		s.setHoles(now, p, p.holes.withSpans(spans), m.HighestID, removal.Mirrored, fx)
	}
}

// setHoles gives a partition more holes, whose pages the caller has touched.
func (s *Partitions) setHoles(now record.LogTime, p *Partition, holes *Holes, highest record.EntryID, why removal.Reason, fx *Effects) {
	s.touchMarks(p)
	if highest.Compare(p.marks.Deleted) > 0 {
		p.marks.Deleted = highest
	}
	p.holes = holes
	fx.HolesAdded = append(fx.HolesAdded, p)
	s.trim(now, p, p.holes.Skip(p.start, 0), why, fx)
}

// trimHoles drops the holes below the log start offset. The last argument is the previous log
// start offset.
func (s *Partitions) trimHoles(p *Partition, was record.Offset) {
	if p.holes.Len() == 0 {
		return
	}
	s.touchChunks(pageHoles, p, p.holes, p.start)
	p.holes = p.holes.cut(was, p.start)
}

// cut returns the holes that remain after the log start offset has moved from the first
// argument to the second.
func (h *Holes) cut(was, start record.Offset) *Holes {
	left := *h
	for len(left.chunks) > 0 && left.chunks[0].number*holesPerChunk < uint64(start) {
		c := left.chunks[0]
		left.n += int64(c.count(start) - c.count(was))
		if (c.number+1)*holesPerChunk > uint64(start) {
			break // part of the chunk is still needed
		}
		left.chunks = left.chunks[1:]
	}
	return &left
}

// touchChunks marks the pages of the chunks of h that begin below an offset.
func (s *Partitions) touchChunks(kind byte, p *Partition, h *Holes, below record.Offset) {
	for i := 0; h != nil && i < len(h.chunks) && h.chunks[i].number*holesPerChunk < uint64(below); i++ {
		page.Touch(s.pages, shardPage{kind, uint64(p.id), h.chunks[i].number})
	}
}

// Holes returns the records that were deleted one by one, nil if there never were any.
func (p *Partition) Holes() *Holes { return p.holes }

// Marks are stream metadata that Redis clients can set and read.
type Marks struct {
	// Deleted is the highest entry id that was deleted individually.
	Deleted record.EntryID
	// Added is the difference between the stream's count of records ever added and its log end
	// offset.
	Added int64
}

// Marks returns the partition's Marks.
func (p *Partition) Marks() Marks { return p.marks }

func (s *Partitions) touchMarks(p *Partition) {
	page.Touch(s.pages, shardPage{kind: pageMarks, id: uint64(p.id)})
}

// setID sets the last entry id of a partition, and its marks.
func (s *Partitions) setID(cmd *SetID) error {
	p := s.partitions[cmd.Partition]
	switch {
	case p == nil || p.Deleted():
		return ErrUnknownPartition
	case p.Refusal() != nil:
		return p.Refusal()
	case cmd.ID.Compare(cmd.Least) < 0, cmd.At != p.next:
		return ErrStale
	}
	s.touch(p)
	s.touchMarks(p)
	p.lastID = cmd.ID
	if cmd.Added >= 0 {
		p.marks.Added = cmd.Added - int64(p.next)
	}
	if cmd.Deleted != (record.EntryID{}) {
		p.marks.Deleted = cmd.Deleted
	}
	return nil
}

// encode appends the checkpoint page of a chunk. It returns false if the chunk has no holes at
// or above start.
func (h *Holes) encode(dst []byte, chunk uint64, start record.Offset) ([]byte, bool) {
	c := h.chunk(chunk)
	if c == nil || c.count(start) == 0 {
		return dst, false
	}
	// Most words are zero, so write only the nonzero ones, each with its index.
	for i := range c.bits {
		if b := c.bits[i]; b != 0 {
			dst = codec.AppendUvarint(append(dst, byte(i)), b)
		}
	}
	return dst, true
}

func readHoles(number uint64, r *codec.Reader) *holeChunk {
	c := &holeChunk{number: number}
	for r.Len() > 0 {
		i := r.Byte()
		if int(i) >= len(c.bits) {
			r.Fail("word %d of a page of deleted records", i)
			break
		}
		c.bits[i] = r.Uvarint(math.MaxUint64)
	}
	return c
}

func (p *Partition) encodeMarks(dst []byte) ([]byte, bool) {
	if p.marks == (Marks{}) {
		return dst, false
	}
	dst = codec.AppendUvarint(dst, uint64(p.marks.Deleted.Time))
	dst = codec.AppendUvarint(dst, p.marks.Deleted.Seq)
	return codec.AppendVarint(dst, p.marks.Added), true
}

func readMarks(r *codec.Reader) Marks {
	return Marks{
		Deleted: record.EntryID{Time: record.LogTime(r.Uvarint(math.MaxUint64)), Seq: r.Uvarint(math.MaxUint64)},
		Added:   r.Varint(math.MinInt64, math.MaxInt64),
	}
}

// adopt appends a chunk restored from a checkpoint. It modifies h in place, so h must not be
// shared yet.
func (h *Holes) adopt(c *holeChunk, start record.Offset) *Holes {
	if h == nil {
		h = &Holes{}
	}
	h.chunks, h.n = append(h.chunks, c), h.n+int64(c.count(start))
	return h
}

// adoptHoles attaches the restored holes and marks to their partitions.
func (s *Partitions) adoptHoles() {
	for _, k := range inOrder(s.restoringHoles) {
		if p := s.partitions[record.PartitionID(k.id)]; p != nil {
			p.holes = p.holes.adopt(s.restoringHoles[k], p.start)
		}
	}
	for id, m := range s.restoringMarks {
		if p := s.partitions[id]; p != nil {
			p.marks = m
		}
	}
	clear(s.restoringHoles)
	clear(s.restoringMarks)
}
