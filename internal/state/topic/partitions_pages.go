package topic

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// shardPage identifies a page of a shard's partitions. The encoded key is the kind, followed by
// the id (8 bytes, big endian) and the chunk number (8 bytes) if that kind of page has them.
type shardPage struct {
	kind  byte
	id    uint64
	chunk uint64
}

// The kinds of pages, which are part of the checkpoint's format.
const (
	pageShard      = 'r' // the revision, and the number of recoveries if there were any
	pageShardTopic = 't' // a topic's settings
	pagePartition  = 'p' // a partition without its sealed segments
	pageSegments   = 's' // up to segmentsPerPage sealed segments of a partition
	pageFencing    = 'g' // where the generations of a partition begin
	pageOpen       = 'o' // the transactions under way in a partition
	pageAborted    = 'a' // up to abortedPerPage aborted transactions of a partition
	pageHoles      = 'h' // the holes among holesPerChunk offsets of a partition
	pageMarks      = 'm' // the marks of a partition
	pageGaps       = 'x' // how far the gaps of a partition are logged
	pageGapOffsets = 'y' // the gaps among holesPerChunk offsets of a partition
	pageCopy       = 'f' // how far a mirror has copied a partition

	pageRecoveredEnds = 'e' // where the partitions continued after recoveries; its id is 0
	pageAccounting    = 'A' // exists after StartAccounting; its id is 0
	pageLedger        = 'R' // the removals of a partition
	pageTrailingGaps  = 'T' // the gaps at the ends of a partition's segments
	pageSeal          = 'S' // the deletion that a sealed partition waits for
)

func (k shardPage) appendKey(dst []byte) []byte {
	dst = append(dst, k.kind)
	if k.kind != pageShard {
		dst = binary.BigEndian.AppendUint64(dst, k.id)
	}
	if k.kind == pageSegments || k.kind == pageAborted || k.kind == pageHoles || k.kind == pageGapOffsets {
		dst = binary.BigEndian.AppendUint64(dst, k.chunk)
	}
	return dst
}

// Freeze captures the current state for a checkpoint.
func (s *Partitions) Freeze() {
	page.Freeze(s.pages)
	s.cut++
}

// EncodePages emits the pages captured by Freeze until more returns false or none are left, and
// reports whether all were emitted. A nil value means that the page was deleted.
func (s *Partitions) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for more() {
		if !page.Next(s.pages, func(k shardPage, value []byte) { emit(k.appendKey(nil), value) }) {
			return true
		}
	}
	return false
}

func (s *Partitions) encodePage(dst []byte, k shardPage) ([]byte, bool) {
	dst = append(dst, pageVersion)
	switch k.kind {
	case pageShard:
		dst = codec.AppendUvarint(dst, s.revision)
		if s.recoveries > 0 {
			dst = codec.AppendUvarint(dst, s.recoveries)
		}
		return dst, true
	case pageAccounting:
		return dst, s.accounting
	case pageRecoveredEnds:
		return s.recoveredEnds.encode(dst)
	case pageShardTopic:
		t := s.topics[ID(k.id)]
		if t == nil {
			return dst, false
		}
		return t.settings.appendTo(codec.AppendUvarint(dst, t.revision)), true
	}
	p := s.partitions[record.PartitionID(k.id)]
	if p == nil {
		return dst, false
	}
	switch k.kind {
	case pagePartition:
		return p.encode(dst), true
	case pageFencing:
		return p.fencing.encode(dst)
	case pageOpen:
		return p.encodeOpen(dst)
	case pageAborted:
		return p.encodeAborted(dst, k.chunk)
	case pageHoles:
		return p.holes.encode(dst, k.chunk, p.start)
	case pageGaps, pageGapOffsets:
		return p.encodeGaps(dst, k)
	case pageCopy:
		return p.copy.encode(dst)
	case pageLedger:
		if p.ledger == nil {
			return dst, false
		}
		return p.ledger.AppendTo(dst), true
	case pageTrailingGaps:
		return p.trailing.encode(dst)
	case pageMarks:
		return p.encodeMarks(dst)
	case pageSeal:
		if !p.Sealed() {
			return dst, false
		}
		return p.deletion.AppendFields(dst), true
	}
	return p.encodeSegments(dst, k.chunk)
}

func (p *Partition) encode(dst []byte) []byte {
	dst = codec.AppendUvarint(dst, p.topic.id)
	dst = codec.AppendVarint(dst, p.epochBase)
	dst = codec.AppendVarint(dst, p.start)
	dst = codec.AppendVarint(dst, p.next)
	dst = codec.AppendVarint(dst, p.lastID.Time)
	dst = codec.AppendUvarint(dst, p.lastID.Seq)
	dst = codec.AppendVarint(dst, p.due) // 0: not due
	dst = codec.AppendUvarint(dst, p.firstSealed)
	dst = codec.AppendUvarint(dst, uint(len(p.sealed)))
	dst = p.active.appendTo(dst)
	dst = codec.AppendUvarint(dst, uint(len(p.epochs)))
	for _, r := range p.epochs {
		dst = codec.AppendVarint(dst, r.Epoch)
		dst = codec.AppendVarint(dst, r.Start)
	}
	if c := p.compaction; c != (Compaction{}) {
		dst = codec.AppendVarint(dst, c.Below)
		dst = codec.AppendVarint(dst, c.Overdue)
		dst = codec.AppendVarint(dst, c.At)
	}
	return dst
}

// encodeSegments appends the number of the page's first segment, then its
// segments.
func (p *Partition) encodeSegments(dst []byte, chunk uint64) ([]byte, bool) {
	from := max(chunk*segmentsPerPage, p.firstSealed)
	to := min((chunk+1)*segmentsPerPage, p.firstSealed+uint64(len(p.sealed)))
	if from >= to {
		return dst, false
	}
	dst = codec.AppendUvarint(dst, from)
	for _, seg := range p.sealed[from-p.firstSealed : to-p.firstSealed] {
		dst = seg.appendTo(dst)
	}
	return dst, true
}

func (g segment) appendTo(dst []byte) []byte {
	dst = codec.AppendVarint(dst, g.base)
	dst = codec.AppendVarint(dst, g.bytes)
	dst = codec.AppendVarint(dst, g.first)
	return codec.AppendVarint(dst, g.stamp)
}

func readSegment(r *codec.Reader) segment {
	return segment{
		base: readOffset(r), bytes: r.Varint(0, math.MaxInt64),
		first: r.Varint(0, math.MaxInt64), stamp: r.Varint(0, math.MaxInt64),
	}
}

func readOffset(r *codec.Reader) record.Offset { return record.Offset(r.Varint(0, math.MaxInt64)) }

// RestorePage takes one page of a checkpoint into an empty state, in any
// order. Key and value are not kept.
func (s *Partitions) RestorePage(key, value []byte) error {
	k, err := parseShardPage(key)
	if err != nil {
		return err
	}
	r := openPage(value)
	switch k.kind {
	case pageShard:
		s.revision = Revision(r.Uvarint(math.MaxUint64))
		if r.Len() > 0 {
			s.recoveries = uint32(r.Uvarint(math.MaxUint32))
		}
	case pageAccounting:
		s.accounting = true
	case pageLedger:
		s.restoringLedgers[record.PartitionID(k.id)] = removal.ReadLedger(&r)
	case pageTrailingGaps:
		s.restoringTrailing[record.PartitionID(k.id)] = readTrailingGaps(&r)
	case pageSeal:
		s.restoringSeals[k] = new(ReadDeleteSealed(&r))
	case pageRecoveredEnds:
		s.recoveredEnds = readRecoveredEnds(&r)
	case pageShardTopic:
		t := s.restoredTopic(ID(k.id))
		t.revision = Revision(r.Uvarint(math.MaxUint64))
		t.settings = readSettings(&r)
	case pagePartition:
		p := &Partition{id: record.PartitionID(k.id)}
		s.restorePartition(p, &r)
		s.partitions[p.id] = p
	case pageSegments:
		s.restoreSegments(k, &r)
	case pageFencing:
		s.restoringFencing[k] = readFencing(&r)
	case pageOpen:
		s.restoringOpen[record.PartitionID(k.id)] = readOpen(&r)
	case pageAborted:
		s.restoringAborted[k] = readAborted(k, &r)
	case pageHoles:
		s.restoringHoles[k] = readHoles(k.chunk, &r)
	case pageCopy:
		s.restoringCopies[record.PartitionID(k.id)] = readCopy(&r)
	case pageMarks:
		s.restoringMarks[record.PartitionID(k.id)] = readMarks(&r)
	case pageGaps:
		s.restoringGaps[record.PartitionID(k.id)] = readGaps(&r)
	case pageGapOffsets:
		s.restoringGapOffsets[k] = readHoles(k.chunk, &r)
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("page %q of a shard's partitions: %w", key, err)
	}
	return nil
}

func parseShardPage(key []byte) (k shardPage, err error) {
	length := map[byte]int{
		pageShard: 1, pageShardTopic: 9, pagePartition: 9, pageSegments: 17, pageFencing: 9, pageOpen: 9, pageAborted: 17,
		pageHoles: 17, pageMarks: 9, pageGaps: 9, pageGapOffsets: 17, pageCopy: 9, pageRecoveredEnds: 9,
		pageAccounting: 9, pageLedger: 9, pageTrailingGaps: 9, pageSeal: 9,
	}
	if len(key) == 0 || len(key) != length[key[0]] {
		return k, fmt.Errorf("%w: %q is not a page of a shard's partitions", codec.ErrMalformed, key)
	}
	k.kind = key[0]
	if len(key) > 1 {
		k.id = binary.BigEndian.Uint64(key[1:])
	}
	if len(key) > 9 {
		k.chunk = binary.BigEndian.Uint64(key[9:])
	}
	return k, nil
}

// restoredTopic returns the topic of this id; its own page may follow later.
func (s *Partitions) restoredTopic(id ID) *shardTopic {
	t := s.topics[id]
	if t == nil {
		t = &shardTopic{id: id}
		s.topics[id] = t
	}
	return t
}

func (s *Partitions) restorePartition(p *Partition, r *codec.Reader) {
	p.topic = s.restoredTopic(ID(r.Uvarint(math.MaxUint64)))
	p.topic.partitions++
	p.epochBase = record.Epoch(r.Varint(math.MinInt32, math.MaxInt32))
	p.start, p.next = readOffset(r), readOffset(r)
	p.lastID.Time = record.LogTime(r.Varint(math.MinInt64, math.MaxInt64)) // see record.EntryID
	p.lastID.Seq = r.Uvarint(math.MaxUint64)
	p.due = record.LogTime(r.Varint(0, math.MaxInt64))
	p.firstSealed = r.Uvarint(math.MaxUint64 - maxSegments)
	p.wantSealed = int(r.Uvarint(maxSegments))
	p.active = readSegment(r)
	p.epochs = make(Epochs, r.Count(maxEpochs, 2))
	for i := range p.epochs {
		p.epochs[i] = EpochStart{record.Epoch(r.Varint(0, math.MaxInt32)), readOffset(r)}
	}
	if r.Len() > 0 { // a partition that was never compacted ends here
		p.compaction = Compaction{readOffset(r), readOffset(r), record.LogTime(r.Varint(0, math.MaxInt64))}
	}
}

func (s *Partitions) restoreSegments(k shardPage, r *codec.Reader) {
	list := restoredSegments{first: r.Uvarint(math.MaxUint64)}
	if list.first/segmentsPerPage != k.chunk {
		r.Fail("segment %d is not part of this page", list.first)
	}
	for r.Len() > 0 && len(list.segments) < segmentsPerPage {
		list.segments = append(list.segments, readSegment(r))
	}
	s.restoring[k] = list
}

// restoredSegments is a page of segments, with the number of the first one.
type restoredSegments struct {
	first    uint64
	segments []segment
}

// Restored ends a restore: it checks that the pages fit together and rebuilds
// what is derived.
func (s *Partitions) Restored() error {
	for _, k := range inOrder(s.restoring) {
		p := s.partitions[record.PartitionID(k.id)]
		if p == nil {
			return fmt.Errorf("restoring partitions: %w: segments of partition %d, which is not there", codec.ErrMalformed, k.id)
		}
		if err := p.adopt(s.restoring[k]); err != nil {
			return fmt.Errorf("restoring partitions: %w", err)
		}
	}
	clear(s.restoring)
	if err := s.adoptFencing(); err != nil {
		return fmt.Errorf("restoring partitions: %w", err)
	}
	if err := cmp.Or(s.restoredTransactions(), s.adoptCopies(), s.adoptLedgers(), s.adoptSeals()); err != nil {
		return fmt.Errorf("restoring partitions: %w", err)
	}
	s.adoptHoles()
	s.adoptGaps()
	s.adoptTrailing()
	for _, p := range s.All() {
		if err := p.restored(); err != nil {
			return fmt.Errorf("restoring partition %d: %w", p.id, err)
		}
		if due := p.due; due > 0 {
			s.reschedule(p, due)
		}
	}
	return nil
}

// inOrder returns the keys of pages, by partition and chunk.
func inOrder[V any](pages map[shardPage]V) []shardPage {
	return slices.SortedFunc(maps.Keys(pages), func(a, b shardPage) int {
		return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.chunk, b.chunk))
	})
}

// restoredTransactions attaches the restored transactions to their partitions.
func (s *Partitions) restoredTransactions() error {
	for _, id := range slices.Sorted(maps.Keys(s.restoringOpen)) {
		p := s.partitions[id]
		if p == nil {
			return fmt.Errorf("%w: transactions of partition %d, which is not there", codec.ErrMalformed, id)
		}
		if err := p.adoptOpen(s.restoringOpen[id]); err != nil {
			return err
		}
	}
	clear(s.restoringOpen)
	for _, k := range inOrder(s.restoringAborted) {
		p := s.partitions[record.PartitionID(k.id)]
		if p == nil {
			return fmt.Errorf("%w: transactions of partition %d, which is not there", codec.ErrMalformed, k.id)
		}
		if err := p.adoptAborted(s.restoringAborted[k]); err != nil {
			return err
		}
	}
	clear(s.restoringAborted)
	return nil
}

// adopt appends the next restored page of segments to the partition.
func (p *Partition) adopt(list restoredSegments) error {
	if list.first != p.firstSealed+uint64(len(p.sealed)) {
		return fmt.Errorf("%w: segment %d of partition %d does not follow", codec.ErrMalformed, list.first, p.id)
	}
	p.sealed = append(p.sealed, list.segments...)
	return nil
}

// restored validates a restored partition and computes its derived fields.
func (p *Partition) restored() error {
	if c := p.compaction; c.Below > p.next || c.Overdue > c.Below {
		return fmt.Errorf("%w: compacted below %d and %d of %d", codec.ErrMalformed, c.Below, c.Overdue, p.next)
	}
	if p.topic.settings == nil || len(p.sealed) != p.wantSealed || p.start > p.next || len(p.txns.aborted) != p.txns.wantAborted {
		return fmt.Errorf("%w: offsets [%d, %d), %d of %d segments", codec.ErrMalformed, p.start, p.next, len(p.sealed), p.wantSealed)
	}
	p.bytes = p.active.bytes
	last := record.Offset(-1)
	for _, g := range append(slices.Clip(p.sealed), p.active) {
		if g.base < last || g.base > p.next {
			return fmt.Errorf("%w: segments out of order", codec.ErrMalformed)
		}
		last = g.base
	}
	for _, g := range p.sealed {
		p.bytes += g.bytes
	}
	for i := 1; i < len(p.epochs); i++ {
		if p.epochs[i].Epoch <= p.epochs[i-1].Epoch || p.epochs[i].Start < p.epochs[i-1].Start {
			return fmt.Errorf("%w: leader epochs out of order", codec.ErrMalformed)
		}
	}
	return nil
}
