package topic

import (
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// A partition counts offsets, not records, because replicas compact differently. Every offset below the log
// start, and every hole, is in its ledger once.

// StartAccounting makes a shard count why records are removed. Earlier removals count as unknown. Repeating
// it changes nothing.
type StartAccounting struct{}

func (*StartAccounting) shard() {}

// AppendTo implements ShardCommand.
func (*StartAccounting) AppendTo(dst []byte) []byte { return append(dst, kindStartAccounting) }

func (s *Partitions) startAccounting() {
	if s.accounting {
		return
	}
	page.Touch(s.pages, shardPage{kind: pageAccounting})
	s.accounting = true
	for _, p := range s.All() {
		below := p.start
		if p.holes.Len() > 0 {
			below = p.next
		}
		if below > 0 && s.counts(p) {
			s.changeLedger(p).AddUnknown(int64(p.start)+p.holes.Len(), below)
		}
	}
}

// Accounting reports whether StartAccounting was applied.
func (s *Partitions) Accounting() bool { return s.accounting }

// counts reports whether a partition's removals are counted. A queue's lease set counts for it.
func (s *Partitions) counts(p *Partition) bool {
	return s.accounting && p.topic.settings.Lease == "" && !p.id.Hidden()
}

// Account says where a partition's offsets are. ok is false for a queue, and before StartAccounting.
func (s *Partitions) Account(p *Partition) (_ removal.Account, ok bool) {
	if !s.counts(p) {
		return removal.Account{}, false
	}
	return p.ledger.Account(p.next, int64(p.next-p.start)-p.holes.Len()), true
}

// changeLedger returns a partition's ledger for modification, creating it if needed.
func (s *Partitions) changeLedger(p *Partition) *removal.Ledger {
	page.Touch(s.pages, shardPage{kind: pageLedger, id: uint64(p.id)})
	if p.ledger == nil {
		p.ledger = &removal.Ledger{}
	}
	return p.ledger
}

// count enters the offsets [from, to) in the ledger, except the holes, which are there already.
func (s *Partitions) count(now record.LogTime, p *Partition, from, to record.Offset, why removal.Reason) {
	if !s.counts(p) {
		return
	}
	for from < to {
		end := to
		if p.holes.Len() > 0 {
			from = p.holes.Skip(from, 0)
			end = p.holes.next(from, to)
		}
		if from < end {
			s.changeLedger(p).Add(now, from, end-1, removal.Cause{Reason: why})
		}
		from = end
	}
}

// next returns the first hole in [from, to), or to if there is none.
func (h *Holes) next(from, to record.Offset) record.Offset {
	if from+1 == to && !h.Has(from) { // a single entry is being deleted
		return to
	}
	for o := range h.all(from) {
		return min(o, to)
	}
	return to
}

// adoptLedgers attaches the restored ledgers to their partitions.
func (s *Partitions) adoptLedgers() error {
	for _, id := range slices.Sorted(maps.Keys(s.restoringLedgers)) {
		p := s.partitions[id]
		if p == nil {
			return fmt.Errorf("%w: removals of partition %d, which is not there", codec.ErrMalformed, id)
		}
		p.ledger = s.restoringLedgers[id]
	}
	clear(s.restoringLedgers)
	return nil
}
