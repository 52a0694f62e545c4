package topic

import (
	"fmt"
	"math"
	"math/bits"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Gaps are the offsets of a partition that hold a transaction marker or a record of an aborted
// transaction. Apply cannot find them, since it reads no records. A node therefore finds them
// in its store, and logs them with Exclude before it trims by count
// (docs/adr/0042-entries-and-names.md). A Gaps is immutable. A nil *Gaps means that no offsets
// have been examined yet.
type Gaps struct {
	offsets *Holes        // disjoint from the partition's deleted offsets (holes)
	start   record.Offset // g.offsets.Len() counts the gaps at or above this offset
	through record.Offset // all gaps below it are known; at most the last stable offset
	total   int64         // gaps ever found, including those below the log start offset
	// lastMarker is an upper bound of the offset of the newest transaction marker. It is
	// maintained only in the Gaps that Partition.Gaps returns.
	lastMarker record.Offset
}

// Through returns the offset below which all gaps are known.
func (g *Gaps) Through() record.Offset {
	if g == nil {
		return 0
	}
	return g.through
}

// With returns a copy of g that is complete up to the offset in the argument through. The first
// argument must list all gaps at or above g.Through(). Gaps below the given log start offset,
// and gaps that are also holes, are omitted.
func (g *Gaps) With(offsets []record.Offset, start, through record.Offset, holes *Holes) *Gaps {
	var next Gaps
	if g != nil {
		next = *g.From(start)
	}
	next.start = max(next.start, start)
	fresh := make([]record.Offset, 0, len(offsets))
	for _, o := range offsets {
		if o >= max(next.through, next.start) && o < through && !holes.Has(o) {
			fresh = append(fresh, o)
		}
	}
	if len(fresh) > 0 {
		next.offsets = next.offsets.with(fresh)
	}
	next.through, next.total = max(next.through, through), next.total+int64(len(fresh))
	return &next
}

// From returns g without the gaps below start, the log start offset.
func (g *Gaps) From(start record.Offset) *Gaps {
	if g == nil || start <= g.start || g.offsets.Len() == 0 {
		return g
	}
	next := *g
	next.offsets, next.start = g.offsets.cut(g.start, start), start
	return &next
}

// complete reports whether g includes all gaps of a log with the given start offset. Aborted
// records precede their marker, so that is the case if the newest marker lies below g.through
// or below the log start offset.
func (g *Gaps) complete(start record.Offset) bool { return g.lastMarker < max(g.through, start) }

// Entries describes which of the offsets [Start, End) of a partition hold an entry: a record
// that is committed and not deleted. It is an immutable snapshot.
type Entries struct {
	Start, End record.Offset
	// Gaps counts the markers and aborted records ever found below End.
	Gaps int64

	holes, gaps *Holes
}

// NewEntries returns the entries of a log. All gaps below the given end offset must be known.
func NewEntries(start, end record.Offset, holes *Holes, gaps *Gaps) Entries {
	e := Entries{Start: start, End: max(end, start, gaps.Through()), holes: holes}
	if gaps != nil {
		e.Start, e.Gaps, e.gaps = max(start, gaps.start), gaps.total, gaps.From(start).offsets
		e.End = max(e.End, e.Start)
	}
	return e
}

// Len returns the number of entries.
func (e *Entries) Len() int64 {
	return max(int64(e.End-e.Start)-e.holes.Len()+e.holes.From(e.End)-e.gaps.Len(), 0)
}

// From returns the number of entries at offset o and above.
func (e *Entries) From(o record.Offset) int64 {
	if o <= e.Start {
		return e.Len()
	}
	o = min(o, e.End)
	return max(int64(e.End-o)-e.holes.From(o)+e.holes.From(e.End)-e.gaps.From(o), 0)
}

// Skip returns the offset of the entry that follows the first n entries from an offset on,
// End if there is none.
func (e *Entries) Skip(from record.Offset, n int64) record.Offset {
	if e.gaps.Len() == 0 {
		return min(e.holes.Skip(from, n), e.End)
	}
	for from < e.End {
		number := uint64(from) / holesPerChunk
		holes, gaps := e.holes.chunk(number), e.gaps.chunk(number)
		for end := record.Offset(number+1) * holesPerChunk; from < end; from += 64 - from%64 {
			kept := ^(holes.word(from) | gaps.word(from)) >> (from % 64)
			if count := int64(bits.OnesCount64(kept)); count <= n {
				n -= count
				continue
			}
			return min(from+nthBit(kept, n), e.End)
		}
	}
	return e.End
}

// Exclusion returns the next Exclude command that extends a partition's logged gaps towards
// e.End, or nil if they are complete. The argument is nil if no gaps were logged yet.
func (e *Entries) Exclusion(logged *Gaps) *Exclude {
	if logged != nil && (logged.complete(e.Start) || logged.through >= e.End) {
		return nil
	}
	c := &Exclude{Through: e.End, Total: e.Gaps}
	for o := range e.gaps.all(max(logged.Through(), e.Start)) {
		if len(c.Offsets) == maxExcluded {
			c.Through, c.Total = o, e.Gaps-e.gaps.From(o)
			break
		}
		c.Offsets = append(c.Offsets, o)
	}
	return c
}

// Exclude extends the logged gaps of a partition. After the partition's first Exclude, trims by
// count no longer count markers and aborted records. It is idempotent.
// Errors: ErrUnknownPartition, ErrOffsetOutOfRange if Through is above the last stable
// offset.
type Exclude struct {
	Partition record.PartitionID
	// Offsets are the gaps below Through that are not logged yet, ascending.
	Offsets []record.Offset
	Through record.Offset
	// Total counts all gaps that the proposer has ever found below Through.
	Total int64
}

func (*Exclude) shard() {}

// AppendTo implements ShardCommand.
func (c *Exclude) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(dst, kindExclude), c.Partition)
	dst = codec.AppendVarint(codec.AppendVarint(dst, c.Through), c.Total)
	dst = codec.AppendUvarint(dst, uint(len(c.Offsets)))
	last := record.Offset(0)
	for _, o := range c.Offsets {
		dst, last = codec.AppendUvarint(dst, uint64(o-last)), o
	}
	return dst
}

func readExclude(r *codec.Reader) *Exclude {
	c := &Exclude{Partition: record.PartitionID(r.Uvarint(math.MaxUint64)), Through: readOffset(r), Total: r.Varint(0, math.MaxInt64)}
	c.Offsets = make([]record.Offset, r.Count(maxExcluded, 1))
	last := record.Offset(0)
	for i := range c.Offsets {
		last += record.Offset(r.Uvarint(uint64(math.MaxInt64 - last)))
		c.Offsets[i] = last
	}
	return c
}

func (s *Partitions) exclude(cmd *Exclude, fx *Effects) error {
	p := s.partitions[cmd.Partition]
	switch {
	case p == nil:
		return fmt.Errorf("%w: %d", ErrUnknownPartition, cmd.Partition)
	case cmd.Through > p.LastStable():
		return fmt.Errorf("%w: gaps below %d, the last stable offset is %d", ErrOffsetOutOfRange, cmd.Through, p.LastStable())
	}
	s.touchGaps(p)
	for _, o := range cmd.Offsets {
		page.Touch(s.pages, shardPage{pageGapOffsets, uint64(p.id), uint64(o) / holesPerChunk})
	}
	next := p.gaps.With(cmd.Offsets, p.start, cmd.Through, p.holes)
	next.total = max(next.total, cmd.Total)
	if p.gaps == nil {
		next.lastMarker = p.next - 1 // earlier markers were not tracked
	}
	p.gaps = next
	fx.HolesAdded = append(fx.HolesAdded, p)
	return nil
}

// Gaps returns the partition's logged gaps, nil before the first Exclude.
func (p *Partition) Gaps() *Gaps { return p.gaps }

// LastMarker returns an upper bound of the offset of the newest transaction marker.
func (p *Partition) LastMarker() record.Offset {
	if p.gaps == nil {
		return p.next - 1
	}
	return p.gaps.lastMarker
}

// Entries returns the partition's entries, up to the offset to which its gaps are known. That
// is the last stable offset, or only Gaps.Through if a transaction has ended since the last
// Exclude. p.Gaps() must not be nil.
func (p *Partition) Entries() Entries {
	end := p.gaps.through
	if p.gaps.complete(p.start) {
		end = p.LastStable()
	}
	return NewEntries(p.start, end, p.holes, p.gaps)
}

// noteMarker records that a marker was appended, if the partition's gaps are logged.
func (s *Partitions) noteMarker(p *Partition, marker record.Offset) {
	if p.gaps != nil {
		s.touchGaps(p)
		next := *p.gaps
		next.lastMarker = marker
		p.gaps = &next
	}
}

// cutGaps forgets the gaps below the log start offset.
func (s *Partitions) cutGaps(p *Partition) {
	if p.gaps != nil {
		s.touchChunks(pageGapOffsets, p, p.gaps.offsets, p.start)
		p.gaps = p.gaps.From(p.start)
	}
}

func (s *Partitions) touchGaps(p *Partition) {
	page.Touch(s.pages, shardPage{kind: pageGaps, id: uint64(p.id)})
}

// encodeGaps appends a page of the gaps: their counters, or a chunk of their offsets.
func (p *Partition) encodeGaps(dst []byte, k shardPage) ([]byte, bool) {
	switch {
	case p.gaps == nil:
		return dst, false
	case k.kind == pageGapOffsets:
		return p.gaps.offsets.encode(dst, k.chunk, p.start)
	}
	dst = codec.AppendVarint(codec.AppendVarint(dst, p.gaps.through), p.gaps.total)
	return codec.AppendVarint(dst, p.gaps.lastMarker), true
}

func readGaps(r *codec.Reader) *Gaps {
	return &Gaps{through: readOffset(r), total: r.Varint(0, math.MaxInt64), lastMarker: record.Offset(r.Varint(-1, math.MaxInt64))}
}

// adoptGaps attaches the restored gaps to the restored partitions.
func (s *Partitions) adoptGaps() {
	for id, g := range s.restoringGaps {
		if p := s.partitions[id]; p != nil {
			p.gaps, g.start = g, p.start
		}
	}
	for _, k := range inOrder(s.restoringGapOffsets) {
		if p := s.partitions[record.PartitionID(k.id)]; p != nil && p.gaps != nil {
			p.gaps.offsets = p.gaps.offsets.adopt(s.restoringGapOffsets[k], p.start)
		}
	}
	clear(s.restoringGaps)
	clear(s.restoringGapOffsets)
}
