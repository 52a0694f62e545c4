package lease

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// A mirror copies lease sets and shares from another cluster (ADR 57). A copy only ever settles
// records and raises their return counts, so an outdated or repeated one is harmless.

// Copy is what a mirror takes from a lease set of the other cluster.
type Copy struct {
	// Settings are the set's settings, and Next is Set.Next.
	Settings *Settings
	Next     record.Offset

	firstUnsettled record.Offset
	bytes          int64
	settled        []Range
	returns        []copiedReturns
}

type copiedReturns struct {
	offset   record.Offset
	attempts uint16
}

// AppendCopy appends the form that DecodeCopy reads. It leaves out the ranges and counts beyond
// maxCopied, whose records would therefore be delivered again.
func (s *Set) AppendCopy(dst []byte) []byte {
	var settled []Range
	var returns []copiedReturns
	for _, k := range slices.Sorted(maps.Keys(s.chunks)) {
		c, base := s.chunks[k], record.Offset(k)<<chunkBits
		if len(settled) < maxCopied {
			c.settled.each(func(x span) { settled = append(settled, Range{base + record.Offset(x.lo), base + record.Offset(x.hi)}) })
		}
		for _, x := range c.returns[:min(len(c.returns), maxCopied-len(returns))] {
			returns = append(returns, copiedReturns{base + record.Offset(x.at), x.attempts})
		}
	}
	dst = codec.AppendBytes(dst, s.settings.AppendTo(nil))
	dst = codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, s.firstUnsettled), s.next), s.bytes)
	dst = codec.AppendUvarint(dst, uint(len(settled)))
	at := s.firstUnsettled
	for _, r := range settled {
		dst = appendRange(dst, r, &at)
	}
	dst, at = codec.AppendUvarint(dst, uint(len(returns))), s.firstUnsettled
	for _, x := range returns {
		dst, at = codec.AppendUvarint(codec.AppendVarint(dst, x.offset-at), x.attempts), x.offset
	}
	return dst
}

// DecodeCopy reads the copy of a set whose partition ends at end in this cluster.
func DecodeCopy(b []byte, end record.Offset) (*Copy, error) {
	r := reader{codec.NewReader(b)}
	c := r.setCopy(end)
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding the copy of a lease set: %w", err)
	}
	return c, nil
}

func (r *reader) setCopy(end record.Offset) *Copy {
	c := &Copy{Settings: r.settings(), firstUnsettled: r.offset(), Next: r.offset(), bytes: r.Varint(0, math.MaxInt64)}
	if c.firstUnsettled > c.Next || c.Next > end {
		r.Fail("a set from %d to %d in a partition that ends at %d", c.firstUnsettled, c.Next, end)
	}
	at := c.firstUnsettled
	c.settled = make([]Range, r.Count(maxCopied+chunkSize, 2))
	for i := range c.settled {
		c.settled[i] = r.span(&at)
	}
	at = c.firstUnsettled
	c.returns = make([]copiedReturns, r.Count(maxCopied, 2))
	for i := range c.returns {
		c.returns[i] = copiedReturns{r.step(&at), uint16(r.Uvarint(maxAttempts))}
	}
	return c
}

// Merge settles the records that are settled in a copy, and takes its return counts where they are higher.
func (s *State) Merge(now record.LogTime, set *Set, c *Copy) {
	s.now = now
	s.touch(set)
	s.extend(set, c.firstUnsettled)
	unsettled := set.Unsettled()
	mirrored := removal.Cause{Reason: removal.Mirrored}
	s.remove(set, Range{set.firstUnsettled, c.firstUnsettled - 1}, mirrored)
	for _, r := range c.settled {
		s.remove(set, r, mirrored)
	}
	for _, x := range c.returns {
		if o := x.offset; o < set.next && !set.Settled(o) && set.Attempts(o) < int32(x.attempts) {
			s.chunk(set, chunkOf(o)).setCount(low(o), x.attempts)
		}
	}
	if set.next == c.Next {
		set.subtractBytes(set.bytes - c.bytes)
	} else if unsettled > 0 { // only reading the settled records would tell their sizes
		set.subtractBytes(set.bytes / unsettled * (unsettled - set.Unsettled()))
	}
}

// SkipTo settles the offsets from the end of a set up to o, for which a mirror has no records.
func (s *State) SkipTo(set *Set, o record.Offset) {
	from := set.next
	s.extend(set, o)
	s.remove(set, Range{from, o - 1}, removal.Cause{Reason: removal.NoMessage})
}

// AppendCopied is Append for records whose TTL has been determined by another cluster. Only the sign of
// b.Delay matters.
func (s *State) AppendCopied(set *Set, b Batch) {
	s.touch(set)
	s.noteTTL(set, b.First, min(b.TTL, MaxTime))
	set.next = b.Last + 1
	set.bytes += b.Bytes
	if b.Delay > 0 {
		s.holdRange(set, b.Range)
	}
}

// AssumeDelivered records that another cluster may have delivered a level's records below an offset, so that
// they are flagged as redelivered. d is the set's dispatcher, or nil.
func (s *State) AssumeDelivered(set *Set, d *Dispatcher, level uint8, below record.Offset) {
	level = min(level, set.settings.MaxPriority)
	s.touch(set)
	set.mark(Mark{level, below}, false)
	if d != nil {
		d.levels[level].deliveredBefore = max(d.levels[level].deliveredBefore, below)
	}
}

// Delayed counts the records in r that wait for their first delivery, and the other unsettled ones.
func (s *Set) Delayed(r Range) (delayed, others int) {
	for o := s.nextUnsettled(r.First); o <= r.Last && o < s.next; o = s.nextUnsettled(o + 1) {
		if s.isHeld(o) && s.Attempts(o) == 0 && s.TimedLease(o) == nil {
			delayed++
		} else {
			others++
		}
	}
	return delayed, others
}

// AppendCopy appends the shares of a partition for Merge, or nothing if it has none.
func (s *Shares) AppendCopy(dst []byte, p record.PartitionID) []byte {
	for _, x := range s.byPartition[p] {
		dst = x.set.AppendCopy(codec.AppendBytes(dst, x.key.Group))
	}
	return dst
}

// Merge adds the progress of another cluster's shares to those of a partition, and calls changed as Apply
// does. It skips a share while members are working on it here. Errors: codec.ErrMalformed,
// ErrTooManyShares.
func (s *Shares) Merge(now record.LogTime, p record.PartitionID, b []byte, changed func(*Share)) error {
	s.sets.now = now
	_, end, _ := s.bounds(p)
	var groups []string
	var copies []*Copy
	r := reader{codec.NewReader(b)}
	for r.Len() > 0 && r.Err() == nil {
		groups, copies = append(groups, r.String(MaxGroupLen)), append(copies, r.setCopy(end))
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("decoding the copies of shares: %w", err)
	}
	for i, c := range copies {
		k := ShareKey{groups[i], p}
		if err := s.open(&OpenShare{ShareKey: k, From: c.firstUnsettled}, changed); err != nil {
			return err
		}
		if x := s.Lookup(k); x.set.held == 0 {
			_ = s.update(x, changed, func(x *Share) { // x is not nil
				s.sets.extend(x.set, c.Next)
				s.sets.Merge(now, x.set, c)
			})
		}
	}
	return nil
}
