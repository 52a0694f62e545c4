package topic

import (
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// LogCopy is what a mirror takes from a partition of another Polylog besides its batches.
type LogCopy struct {
	start, end record.Offset
	lastID     record.EntryID
	marks      Marks
	holes      []record.Offset
	fencing    *fencing
}

// AppendCopy appends the form that DecodeLogCopy reads. It leaves out the holes beyond MaxCopiedHoles.
func (p *Partition) AppendCopy(dst []byte) []byte {
	dst = appendEntryID(codec.AppendVarint(codec.AppendVarint(dst, p.start), p.next), p.lastID)
	dst = codec.AppendVarint(appendEntryID(dst, p.marks.Deleted), p.marks.Added)
	left := min(p.holes.Len(), MaxCopiedHoles)
	dst = codec.AppendUvarint(dst, uint64(left))
	last := p.start
	for o := range p.holes.all(p.start) {
		left--
		if left < 0 {
			break
		}
		dst, last = codec.AppendVarint(dst, o-last), o
	}
	dst, _ = (&fencing{p.Boundaries(), p.LastUnfenced()}).encode(dst)
	return dst
}

// DecodeLogCopy reads a copy for a partition. Errors: codec.ErrMalformed, and ErrStale unless the partition
// copies for this job and has all records that the source had.
func (p *Partition) DecodeLogCopy(job uint64, b []byte) (*LogCopy, error) {
	c, err := decodeLogCopy(b)
	if err != nil {
		return nil, err
	}
	if c.end > p.next {
		return nil, fmt.Errorf("%w: the state is that of %d offsets, and partition %d has %d", ErrStale, c.end, p.id, p.next)
	}
	return c, p.checkCopies(job)
}

func decodeLogCopy(b []byte) (*LogCopy, error) {
	r := codec.NewReader(b)
	c := &LogCopy{start: readOffset(&r), end: readOffset(&r), lastID: readEntryID(&r)}
	c.marks = Marks{readEntryID(&r), r.Varint(math.MinInt64, math.MaxInt64)}
	c.holes = make([]record.Offset, r.Count(MaxCopiedHoles, 1))
	last := c.start
	for i := range c.holes {
		last += record.Offset(r.Varint(int64(min(i, 1)), int64(c.end-last-1)))
		c.holes[i] = last
	}
	c.fencing = readFencing(&r)
	if c.start > c.end {
		r.Fail("a log from %d to %d", c.start, c.end)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding the copy of a partition's state: %w", err)
	}
	return c, nil
}

// CompareDeleted takes two results of AppendCopy, and counts the entries that only the first and only the
// second has deleted, among the offsets that both have. Error: codec.ErrMalformed.
func CompareDeleted(first, second []byte) (onlyFirst, onlySecond int64, err error) {
	a, err := decodeLogCopy(first)
	if err != nil {
		return 0, 0, err
	}
	b, err := decodeLogCopy(second)
	if err != nil {
		return 0, 0, err
	}
	return b.has(a.holes), a.has(b.holes), nil
}

// has counts the offsets at which the partition has an entry.
func (c *LogCopy) has(offsets []record.Offset) (n int64) {
	for _, o := range offsets {
		if _, deleted := slices.BinarySearch(c.holes, o); !deleted && o >= c.start && o < c.end {
			n++
		}
	}
	return n
}

// CopyLogStart applies the command to its partition. Error: ErrStale unless the partition copies for the job.
func (s *Partitions) CopyLogStart(now record.LogTime, p *Partition, c *CopyLogStart, fx *Effects) error {
	err := p.checkCopies(c.Job)
	if err == nil && p.topic.settings.Mirror.followsSource() {
		s.trim(now, p, c.LogStart, removal.Mirrored, fx)
	}
	return err
}

// Merge gives a partition the deleted records, entry ids, Kinesis fencing and log start offset of a copy.
func (s *Partitions) Merge(now record.LogTime, p *Partition, c *LogCopy, fx *Effects) {
	if c.end == p.next {
		s.touch(p)
		p.lastID = c.lastID
	}
	if c.end < p.next && p.marks.Deleted.Compare(c.marks.Deleted) > 0 { // newer appends have named deleted entries
		c.marks.Deleted = p.marks.Deleted
	}
	if c.marks != p.marks {
		s.touchMarks(p)
		p.marks = c.marks
	}
	// A Define has begun the generation at the end that the copy had then, which may be too late.
	if b := c.fencing.boundaries; b != nil && b.Generation() == p.Boundaries().Generation() && b.list[len(b.list)-1].offset <= p.next {
		s.changeFencing(p).boundaries = b
	}
	if at := c.fencing.unfenced; at != p.LastUnfenced() && (p.fencing != nil || at != c.lastID.Time) { // most partitions need no fencing
		s.changeFencing(p).unfenced = at
	}
	if p.topic.settings.Mirror.followsSource() {
		s.trim(now, p, c.start, removal.Mirrored, fx)
	}
	var fresh []record.Offset
	for _, o := range c.holes {
		if o >= p.start && !p.holes.Has(o) {
			fresh = append(fresh, o)
		}
	}
	if len(fresh) > 0 {
		s.deleteEntries(now, p, fresh, c.marks.Deleted, removal.Mirrored, fx)
	}
}
