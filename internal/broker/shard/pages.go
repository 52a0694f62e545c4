package shard

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// PageKind is the first byte of a page's key and identifies its section. The numbers
// are stored in checkpoints and must never change. A component uses its command kind.
type PageKind = Kind

// The kinds of pages.
const (
	PageProducers = KindAppend
	PageTopics    = KindTopic
	PageCatalog   = KindCatalog
	PageSchedule  = KindSchedule

	PageDedupKeys    PageKind = 10
	PageGroupNumbers          = KindClaim
	PageSenders               = KindSequenced
)

// Pages combines the pages of a state machine's sections.
type Pages struct {
	kinds    []PageKind
	sections []Section
	// encoding is the section whose pages are being written out.
	encoding int
}

// Add adds a section, whose pages have keys that begin with its kind.
func (p *Pages) Add(k PageKind, s Section) {
	p.kinds = append(p.kinds, k)
	p.sections = append(p.sections, s)
}

// Freeze begins a checkpoint of the present state.
func (p *Pages) Freeze() {
	for _, s := range p.sections {
		s.Freeze()
	}
	p.encoding = 0
}

// Encode emits changed pages for as long as more() returns true, and reports whether it
// finished. The next call resumes where this one stopped.
func (p *Pages) Encode(emit func(key, value []byte), more func() bool) bool {
	for ; p.encoding < len(p.sections); p.encoding++ {
		prefix := byte(p.kinds[p.encoding])
		if !p.sections[p.encoding].EncodePages(func(key, value []byte) {
			emit(slices.Concat([]byte{prefix}, key), value)
		}, more) {
			return false
		}
	}
	return true
}

// Restore gives every section its pages.
func (p *Pages) Restore(source replica.PageSource) error {
	err := source(func(key, value []byte) error {
		if len(key) == 0 {
			return fmt.Errorf("a page without a key")
		}
		if fault.On(fault.ForgetDedup) && PageKind(key[0]) == PageProducers ||
			fault.On(fault.ForgetDedupKey) && PageKind(key[0]) == PageDedupKeys {
			return nil
		}
		i := slices.Index(p.kinds, PageKind(key[0]))
		if i < 0 {
			return fmt.Errorf("a page of unknown kind %d", key[0])
		}
		return p.sections[i].RestorePage(key[1:], value)
	})
	if err != nil {
		return err
	}
	for _, s := range p.sections {
		if err := s.Restored(); err != nil {
			return err
		}
	}
	return nil
}

// Freeze implements replica.StateMachine.
func (s *Shard) Freeze() { s.pages.Freeze() }

// EncodePages implements replica.StateMachine.
func (s *Shard) EncodePages(emit func(key, value []byte), more func() bool) bool {
	return s.pages.Encode(emit, more)
}

// Durable implements replica.Spiller.
func (s *Shard) Durable() {
	if s.partitionComponent != nil {
		s.partitionComponent.Durable()
	}
}

// Source returns a reader for the pages of one kind in the shard's durable checkpoint.
func (s *Shard) Source(k PageKind) func(from, to []byte, yield func(key, value []byte) error) error {
	prefix := []byte{byte(k)}
	return func(from, to []byte, yield func(key, value []byte) error) error {
		return s.node.Store.PagesBetween(s.id, slices.Concat(prefix, from), slices.Concat(prefix, to), func(key, value []byte) error {
			return yield(key[1:], value)
		})
	}
}

// reset clears the state and registers its sections again.
func (s *Shard) reset() {
	s.topics, s.producers, s.dedupKeys, s.groupNumbers = topic.NewPartitions(), dedup.New(), dedup.NewKeys(), dedup.NewKeys()
	s.accounting.started.Store(false)
	s.pages = Pages{}
	s.pages.Add(PageTopics, s.topics)
	s.pages.Add(PageProducers, s.producers)
	s.pages.Add(PageDedupKeys, s.dedupKeys)
	s.pages.Add(PageGroupNumbers, s.groupNumbers)
	s.tiers = tier.NewIndex()
	s.pages.Add(KindTier, s.tiers)
	s.pages.Add(PageSenders, s.ResetSenders())
	for _, c := range s.components {
		c.Reset()
		c.Sections(s.pages.Add)
	}
}

// Restore implements replica.StateMachine.
func (s *Shard) Restore(source replica.PageSource) error {
	s.reset()
	if err := s.pages.Restore(source); err != nil {
		return fmt.Errorf("restoring shard %d: %w", s.id, err)
	}
	s.countDedupKeys()
	s.RestoredSenders()
	s.publishRecoveries()
	s.accounting.started.Store(s.topics.Accounting())
	gone := s.parts
	s.parts = make(map[record.PartitionID]*Partition, len(gone))
	for _, st := range s.topics.All() {
		id := st.ID()
		if p := gone[id]; p != nil {
			s.parts[id] = p
			delete(gone, id)
		}
		s.define(st)
		s.publishObjects(s.parts[id])
		if st.LogStart() > 0 { // a snapshot may have replaced the entries that raised it
			s.node.Store.SetLogStart(s.id, 0, id, store.AllPriorities, st.LogStart())
		}
		if st.HighWatermark() > st.LogStart() {
			s.node.Store.SetEnd(id, st.HighWatermark())
		}
		s.compact(0, st)
	}
	for _, id := range slices.Sorted(maps.Keys(gone)) {
		// The partition was deleted by a log entry that a snapshot has replaced. The snapshot
		// is durable already, so the store need not wait for a log index. After a crash,
		// orphanSweep repeats the drop.
		s.node.Store.DropPartition(s.id, 0, id)
		s.node.Forget(id)
		s.dropped(gone[id])
	}
	return nil
}

// SnapshotRanges implements replica.StateMachine. Tiered records are left out.
func (s *Shard) SnapshotRanges(source replica.PageSource) ([]replica.Range, error) {
	topics, tiers := topic.NewPartitions(), tier.NewIndex()
	err := source(func(key, value []byte) error {
		switch {
		case len(key) == 0:
		case PageKind(key[0]) == PageTopics:
			return topics.RestorePage(key[1:], value)
		case PageKind(key[0]) == KindTier:
			return tiers.RestorePage(key[1:], value)
		}
		return nil
	})
	if err == nil {
		err = errors.Join(topics.Restored(), tiers.Restored())
	}
	if err != nil {
		return nil, fmt.Errorf("reading a snapshot of shard %d: %w", s.id, err)
	}
	var ranges []replica.Range
	for _, p := range topics.All() {
		end := tier.End(tiers.Objects(p.ID()))
		if from, next := p.LogStart(), p.HighWatermark(); from < next {
			ranges = append(ranges, replica.Range{Partition: p.ID(), From: max(from, end), Next: next, Tiered: end > from})
		}
	}
	return ranges, nil
}

// StorePages encodes the changed pages and adds them to a group's checkpoint.
func StorePages(cut *store.GroupCut, p *Pages) {
	p.Freeze()
	p.Encode(func(key, value []byte) {
		cut.Pages = append(cut.Pages, store.Page{Key: key, Value: value})
	}, func() bool { return true })
}
