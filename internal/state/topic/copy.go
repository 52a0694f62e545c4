package topic

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Copied says how far a mirror has copied a partition. It no longer changes once the topic opens.
type Copied struct {
	// Started is set by the first AppendAt.
	Started bool
	// End and Stable are the high watermark and the last stable offset after the last AppendAt.
	End, Stable record.Offset
	// SourceEpoch is AppendAt.SourceEpoch.
	SourceEpoch record.Epoch
	// LastTimestamp is the largest timestamp of the source's batch that ends at End, or record.NoTimestamp.
	// It identifies that batch after the partition has dropped it.
	LastTimestamp int64
}

// copyState is what a partition remembers of its mirror.
type copyState struct {
	Copied
	// opened is the log time at which the partition opened, or 0.
	opened record.LogTime
}

// Copied returns how far a mirror has copied the partition.
func (p *Partition) Copied() Copied {
	if p.copy == nil || !p.copy.Started {
		return Copied{SourceEpoch: -1, LastTimestamp: record.NoTimestamp}
	}
	return p.copy.Copied
}

// Refusal returns why clients may not change the partition, or nil: ErrMirrored, ErrPromoting.
func (p *Partition) Refusal() error { return p.topic.settings.Mirror.Phase.Refusal() }

// JustOpened reports whether the partition refused writers so recently that a producer may still be
// repeating its first batch.
func (p *Partition) JustOpened(now record.LogTime) bool {
	return p.copy != nil && p.copy.opened != 0 && now < p.copy.opened+justOpenedMs
}

// noteOpened records when a mirror partition opens.
func (s *Partitions) noteOpened(now record.LogTime, p *Partition) {
	if p.topic.settings.Mirror.Phase == Opened && (p.copy == nil || p.copy.opened == 0) {
		s.changeCopy(p).opened = now
	}
}

// changeCopy returns a partition's copyState for a change.
func (s *Partitions) changeCopy(p *Partition) *copyState {
	page.Touch(s.pages, shardPage{kind: pageCopy, id: uint64(p.id)})
	if p.copy == nil {
		p.copy = new(copyState)
	}
	return p.copy
}

// Stored is called for each batch of a MirrorCommand that has become a part of the partition. at is the
// batch's position among the command's batches, in bytes, and opens is set if it begins a transaction.
type Stored func(h *record.Header, at int, v Outcome, n BatchNote, opens bool)

// AppendAt applies a command whose task and epoch the caller has checked. After an error nothing has
// changed. Errors: ErrStale, record.ErrInvalid, ErrTooMany.
func (s *Partitions) AppendAt(now record.LogTime, term record.Term, p *Partition, c *AppendAt, fx *Effects, stored Stored) error {
	if err := p.checkAppendAt(c); err != nil {
		return err
	}
	follows := p.topic.settings.Mirror.followsSource() || p.start == p.next
	if follows && c.LogStart > p.next {
		// The source has removed records before they were copied, and perhaps markers among them.
		for _, t := range p.Transactions() {
			s.End(now, p, t.Producer, true, p.next-1)
		}
	}
	at, i, last := 0, 0, p.Copied().LastTimestamp
	_ = record.Walk(c.Batches, func(batch []byte, h record.Header) error { // checkAppendAt has walked them
		if !fault.On(fault.MirrorClosesGaps) {
			s.skipTo(p, h.BaseOffset)
		}
		s.appendCopied(now, term, p, &h, at, c.Notes[i], stored)
		at, i, last = at+len(batch), i+1, h.MaxTimestamp // a filler has no timestamp
		return nil
	})
	s.skipTo(p, c.End)
	if follows {
		s.trim(now, p, c.LogStart, removal.Mirrored, fx)
	}
	s.deleteMissing(now, p, c.Missing, fx)
	s.changeCopy(p).Copied = Copied{Started: true, End: p.next, Stable: p.LastStable(), SourceEpoch: c.SourceEpoch, LastTimestamp: last}
	return nil
}

// checkCopies returns ErrStale unless a job may change the partition.
func (p *Partition) checkCopies(job uint64) error {
	if m := p.topic.settings.Mirror; !m.Phase.Copies() || m.Job != job {
		return fmt.Errorf("%w: partition %d takes nothing from this mirror in phase %q", ErrStale, p.id, m.Phase)
	}
	return nil
}

func (p *Partition) checkAppendAt(c *AppendAt) error {
	if err := p.checkCopies(c.Job); err != nil {
		return err
	}
	if c.Expected != p.next {
		return fmt.Errorf("%w: partition %d ends at %d, not at %d", ErrStale, p.id, p.next, c.Expected)
	}
	next, batches := c.Expected, 0
	begun := map[int64]bool{}
	err := record.Walk(c.Batches, func(_ []byte, h record.Header) error {
		if h.BaseOffset < next || h.LastOffsetDelta < 0 || h.LastOffset() < h.BaseOffset || h.LastOffset() >= c.End {
			return fmt.Errorf("%w: a batch of offsets %d to %d, where %d to %d may follow",
				record.ErrInvalid, h.BaseOffset, h.LastOffset(), next, c.End-1)
		}
		if h.Transactional() && (h.ProducerID < 0 || h.ProducerEpoch < 0) {
			return fmt.Errorf("%w: the transactional batch at offset %d has no producer", record.ErrInvalid, h.BaseOffset)
		}
		if p.opensTransaction(&h) {
			begun[h.ProducerID] = true
		} else if h.Control() {
			delete(begun, h.ProducerID)
		}
		next, batches = h.LastOffset()+1, batches+1
		return nil
	})
	switch {
	case err != nil:
		return err
	case next != c.End || batches != len(c.Notes) || c.LogStart > c.End:
		return fmt.Errorf("%w: %d batches with %d notes end at %d in the range %d to %d",
			record.ErrInvalid, batches, len(c.Notes), next, c.LogStart, c.End)
	case len(p.txns.enlisted)+len(begun) > maxEnlisted:
		return fmt.Errorf("%w: %d producers with a transaction", ErrTooMany, maxEnlisted)
	}
	return nil
}

// opensTransaction reports whether a copied batch is the first of its transaction. A batch that
// compaction has emptied opens none, because its marker may be gone.
func (p *Partition) opensTransaction(h *record.Header) bool {
	return h.Transactional() && !h.Control() && h.Count > 0 && p.txns.enlisted[h.ProducerID] == nil
}

// skipTo leaves the offsets from the partition's end up to o without records.
func (s *Partitions) skipTo(p *Partition, o record.Offset) {
	if o > p.next {
		s.touch(p)
		p.next = o
	}
}

// appendCopied appends a batch at the partition's end, and derives the transactions from its header.
func (s *Partitions) appendCopied(
	now record.LogTime, term record.Term, p *Partition, h *record.Header, at int, n BatchNote, stored Stored,
) {
	lastID := p.lastID
	// Only the source knows which protocol has written the batch, so LastUnfenced comes with its state.
	v := s.Append(now, term, p, Batch{
		Offsets:      h.LastOffsetDelta + 1,
		Size:         int32(h.Size()),
		MaxTimestamp: h.MaxTimestamp,
		ID:           n.ID,
		Fenced:       p.fencing != nil,
	})
	if n.Filler { // an id of this cluster could lie above the source's next one
		p.lastID, v.FirstID = lastID, lastID
	}
	opens := p.opensTransaction(h)
	switch {
	case opens:
		s.touchOpen(p)
		if p.txns.enlisted == nil {
			p.txns.enlisted = map[int64]*Transaction{}
		}
		p.txns.enlisted[h.ProducerID] = &Transaction{Producer: h.ProducerID, Epoch: h.ProducerEpoch, First: -1}
		s.Wrote(p, h.ProducerID, v.Base)
	case h.Control() && p.txns.enlisted[h.ProducerID] != nil:
		s.End(now, p, h.ProducerID, !n.Aborts, v.Base)
	case h.Control():
		s.noteMarker(p, v.Base)
	}
	stored(h, at, v, n, opens)
}

// AbortCopied applies a command. Errors: ErrStale unless the partition is opening or open, and those of record.Walk.
func (s *Partitions) AbortCopied(now record.LogTime, term record.Term, p *Partition, c *AbortCopied, stored Stored) error {
	if phase := p.topic.settings.Mirror.Phase; phase == Opened {
		return nil // the transactions belong to this cluster's producers now
	} else if phase != Opening {
		return fmt.Errorf("%w: partition %d is in phase %q", ErrStale, p.id, phase)
	}
	at := 0
	return record.Walk(c.Markers, func(batch []byte, h record.Header) error {
		if h.Control() && h.LastOffsetDelta == 0 && p.txns.enlisted[h.ProducerID] != nil {
			s.appendCopied(now, term, p, &h, at, BatchNote{Aborts: true}, stored)
		}
		at += len(batch)
		return nil
	})
}

func (c *copyState) encode(dst []byte) ([]byte, bool) {
	if c == nil {
		return dst, false
	}
	dst = codec.AppendVarint(codec.AppendVarint(codec.AppendBool(dst, c.Started), c.End), c.Stable)
	return codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, c.SourceEpoch), c.LastTimestamp), c.opened), true
}

func readCopy(r *codec.Reader) *copyState {
	c := Copied{
		Started:     r.Bool(),
		End:         readOffset(r),
		Stable:      readOffset(r),
		SourceEpoch: record.Epoch(r.Varint(math.MinInt32, math.MaxInt32)),
	}
	c.LastTimestamp = r.Varint(math.MinInt64, math.MaxInt64)
	return &copyState{c, record.LogTime(r.Varint(0, math.MaxInt64))}
}

// adoptCopies attaches the restored copy states to their partitions.
func (s *Partitions) adoptCopies() error {
	for _, id := range slices.Sorted(maps.Keys(s.restoringCopies)) {
		p := s.partitions[id]
		if p == nil {
			return fmt.Errorf("%w: the mirror state of partition %d, which is not there", codec.ErrMalformed, id)
		}
		p.copy = s.restoringCopies[id]
	}
	clear(s.restoringCopies)
	return nil
}
