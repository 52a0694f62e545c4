package topic

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Partitions is the state of a data shard's partitions.
type Partitions struct {
	revision   Revision
	recoveries uint32
	// recoveredEnds is nil unless recoveries is above 0.
	recoveredEnds *RecoveredEnds
	accounting    bool // see StartAccounting

	topics     map[ID]*shardTopic
	partitions map[record.PartitionID]*Partition
	due        deadline.Queue[*Partition] // partitions with something that can expire

	pages *page.Set[shardPage]
	// cut counts the calls of Freeze, so that touch can tell without a map lookup whether a
	// partition has been marked dirty since the last checkpoint.
	cut uint32

	// The following fields hold restored pages between RestorePage and Restored.
	restoring        map[shardPage]restoredSegments
	restoringFencing map[shardPage]*fencing
	restoringOpen    map[record.PartitionID]restoredOpen
	restoringAborted map[shardPage]restoredAborted
	restoringHoles   map[shardPage]*holeChunk
	restoringMarks   map[record.PartitionID]Marks
	restoringLedgers map[record.PartitionID]*removal.Ledger
	restoringSeals   map[shardPage]*DeleteSealed

	restoringCopies     map[record.PartitionID]*copyState
	restoringGaps       map[record.PartitionID]*Gaps
	restoringGapOffsets map[shardPage]*holeChunk
	restoringTrailing   map[record.PartitionID]*trailingGaps
}

// shardTopic is what the partitions of a topic have in common in one shard.
type shardTopic struct {
	id         ID
	revision   Revision
	settings   *Settings
	partitions int
}

// NewPartitions returns the state of a shard without partitions.
func NewPartitions() *Partitions {
	s := &Partitions{
		topics:     map[ID]*shardTopic{},
		partitions: map[record.PartitionID]*Partition{},
		restoring:  map[shardPage]restoredSegments{},

		restoringFencing: map[shardPage]*fencing{},
		restoringOpen:    map[record.PartitionID]restoredOpen{},
		restoringAborted: map[shardPage]restoredAborted{},
		restoringHoles:   map[shardPage]*holeChunk{},
		restoringMarks:   map[record.PartitionID]Marks{},
		restoringLedgers: map[record.PartitionID]*removal.Ledger{},
		restoringSeals:   map[shardPage]*DeleteSealed{},
		cut:              1,

		restoringCopies:     map[record.PartitionID]*copyState{},
		restoringTrailing:   map[record.PartitionID]*trailingGaps{},
		restoringGaps:       map[record.PartitionID]*Gaps{},
		restoringGapOffsets: map[shardPage]*holeChunk{},
	}
	s.pages = page.New(s.encodePage)
	return s
}

// LogStart reports a partition's new log start offset; records below it are no longer needed.
type LogStart struct {
	Partition record.PartitionID
	Offset    record.Offset
	Reason    removal.Reason
}

// Effects collects the changes that the caller must act on after commands and ticks. The caller
// reuses it.
type Effects struct {
	Defined   []*Partition         // new, under new settings, or sealed
	Dropped   []record.PartitionID // gone with their data
	LogStarts []LogStart           // raised log starts
	// Compactions are the partitions that may be compacted further.
	Compactions []*Partition
	// HolesAdded are the partitions that have new holes or gaps.
	HolesAdded []*Partition
}

// Reset empties e and keeps its memory.
func (e *Effects) Reset() {
	clear(e.Defined)
	clear(e.Compactions)
	clear(e.HolesAdded)
	e.HolesAdded = e.HolesAdded[:0]
	e.Defined, e.Dropped, e.LogStarts, e.Compactions = e.Defined[:0], e.Dropped[:0], e.LogStarts[:0], e.Compactions[:0]
}

// Revision returns the catalog revision that this shard has applied, which is the value for
// Confirm.
func (s *Partitions) Revision() Revision { return s.revision }

// Lookup returns the partition with this id, nil if it is not defined here.
func (s *Partitions) Lookup(id record.PartitionID) *Partition { return s.partitions[id] }

// All returns the partitions in ascending order of their ids.
func (s *Partitions) All() []*Partition {
	return slices.SortedFunc(maps.Values(s.partitions), func(a, b *Partition) int { return cmp.Compare(a.id, b.id) })
}

// Apply applies a command at the shard's term and appends its effects to fx. On an error it
// changes nothing. Errors: ErrStale (Define); ErrUnknownPartition, ErrOffsetOutOfRange and
// ErrNotDeletable (DeleteRecords).
func (s *Partitions) Apply(now record.LogTime, term record.Term, cmd ShardCommand, fx *Effects) error {
	switch cmd := cmd.(type) {
	case *Define:
		return s.define(now, term, cmd, fx)
	case *DeleteRecords:
		return s.deleteRecords(now, cmd, fx)
	case *Recover:
		s.recover(now, cmd, fx)
	case *StartAccounting:
		s.startAccounting()
	case *SetID:
		return s.setID(cmd)
	case *Exclude:
		return s.exclude(cmd, fx)
	case *Seal:
		return s.seal(cmd, fx)
	}
	return nil
}

func (s *Partitions) define(now record.LogTime, term record.Term, cmd *Define, fx *Effects) error {
	if cmd.After != s.revision || cmd.Revision <= s.revision {
		return fmt.Errorf("%w: definitions of revisions %d to %d, the shard stands at %d",
			ErrStale, cmd.After, cmd.Revision, s.revision)
	}
	page.Touch(s.pages, shardPage{kind: pageShard})
	s.revision = cmd.Revision
	base := -record.Epoch(term)
	if cmd.TermIsEpoch {
		base = 0
	}
	for i := range cmd.Topics {
		if d := &cmd.Topics[i]; d.Dropped {
			s.drop(d, fx)
		} else {
			s.defineTopic(now, base, d, fx)
		}
	}
	return nil
}

// defineTopic applies a topic's definition. The leader epochs of its partitions are at least
// the argument base plus the shard's term.
func (s *Partitions) defineTopic(now record.LogTime, base record.Epoch, d *Definition, fx *Effects) {
	t := s.topics[d.Topic]
	if t != nil && d.Revision <= t.revision {
		return
	}
	page.Touch(s.pages, shardPage{kind: pageShardTopic, id: uint64(d.Topic)})
	if t == nil {
		t = &shardTopic{id: d.Topic}
		s.topics[d.Topic] = t
	}
	t.revision, t.settings = d.Revision, d.Settings
	for _, pd := range d.Partitions {
		p := s.partitions[pd.ID]
		if p == nil {
			p = &Partition{id: pd.ID, topic: t, epochBase: base}
			s.touch(p)
			s.partitions[pd.ID] = p
			t.partitions++
		}
		if first := base + pd.FirstEpoch; first > p.epochBase {
			s.touch(p)
			p.epochBase = first
		}
		if p.Sealed() && p.deletion.Count != t.settings.TrashCount { // it is in the trash, or back from there
			s.setDeletion(p, nil)
		}
		s.advance(p, pd.Generation)
		s.noteOpened(now, p)
		s.schedule(now, p)
		fx.Defined = append(fx.Defined, p)
	}
}

func (s *Partitions) drop(d *Definition, fx *Effects) {
	for _, pd := range d.Partitions {
		p := s.partitions[pd.ID]
		if p == nil {
			continue
		}
		s.touch(p)
		s.touchSegments(p, p.firstSealed, p.firstSealed+uint64(len(p.sealed)))
		s.touchOpen(p)
		s.touchMarks(p)
		s.touchChunks(pageHoles, p, p.holes, p.next)
		if p.gaps != nil {
			s.touchGaps(p)
			s.touchChunks(pageGapOffsets, p, p.gaps.offsets, p.next)
		}
		s.touchAborted(p, p.txns.firstAborted, p.txns.firstAborted+uint64(len(p.txns.aborted)))
		if p.fencing != nil {
			s.changeFencing(p)
		}
		if p.copy != nil {
			s.changeCopy(p)
		}
		if p.trailing != nil {
			s.changeTrailing(p)
		}
		if p.ledger != nil {
			s.changeLedger(p)
		}
		if p.Sealed() {
			s.setDeletion(p, nil)
		}
		s.unschedule(p)
		delete(s.partitions, p.id)
		p.dropped = true
		fx.Dropped = append(fx.Dropped, p.id)
		p.topic.partitions--
		if p.topic.partitions == 0 {
			page.Touch(s.pages, shardPage{kind: pageShardTopic, id: uint64(p.topic.id)})
			delete(s.topics, p.topic.id)
		}
	}
}

func (s *Partitions) deleteRecords(now record.LogTime, cmd *DeleteRecords, fx *Effects) error {
	p := s.partitions[cmd.Partition]
	if p == nil || p.Deleted() {
		return fmt.Errorf("%w: %d", ErrUnknownPartition, cmd.Partition)
	}
	if err := p.Refusal(); err != nil {
		return fmt.Errorf("the records cannot be deleted: %w", err)
	}
	if set := p.Settings(); set.Compact && !set.Delete && !cmd.IgnorePolicy {
		return fmt.Errorf("%w: the topic is only compacted", ErrNotDeletable)
	}
	before := cmd.Before
	if before == -1 {
		before = p.next
	}
	if before < 0 || before > p.next {
		return fmt.Errorf("%w: deleting below %d, the high watermark is %d", ErrOffsetOutOfRange, cmd.Before, p.next)
	}
	start, removedEnd := p.start, p.RemovedEnd()
	s.Trim(now, p, before, fx)
	if p.start > start && cmd.Gaps > 0 {
		if end := before - record.Offset(cmd.Gaps); end > start {
			removedEnd = end
		}
		s.noteRemovedEnd(p, removedEnd)
	}
	return nil
}

// Trim raises a partition's log start offset to o, at the request of a client or of its lease set.
func (s *Partitions) Trim(now record.LogTime, p *Partition, o record.Offset, fx *Effects) {
	s.trim(now, p, o, removal.Request, fx)
}

func (s *Partitions) trim(now record.LogTime, p *Partition, o record.Offset, why removal.Reason, fx *Effects) {
	if o <= p.start || o > p.next {
		return
	}
	s.touch(p)
	s.removeBelow(p, o)
	s.count(now, p, p.start, o, why)
	s.raise(p, o, why, fx)
	s.schedule(now, p)
}

// raise moves the log start up to o. The caller has counted the offsets below.
func (s *Partitions) raise(p *Partition, o record.Offset, why removal.Reason, fx *Effects) {
	was, removedEnd := p.start, p.removedEndAt(o)
	p.start = o
	s.trimHoles(p, was)
	s.cutGaps(p)
	s.cutTrailing(p)
	s.noteRemovedEnd(p, removedEnd)
	p.epochs = p.epochs.from(o)
	s.trimAborted(p)
	fx.LogStarts = append(fx.LogStarts, LogStart{p.id, o, why})
}

// touch must be called before every change to p. Only a partition's first change after each
// Freeze costs a map lookup.
func (s *Partitions) touch(p *Partition) {
	if p.touched != s.cut {
		page.Touch(s.pages, shardPage{kind: pagePartition, id: uint64(p.id)})
		p.touched = s.cut
	}
}
