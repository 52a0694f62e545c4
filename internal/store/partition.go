package store

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
)

// partition indexes the locations of one partition's records.
type partition struct {
	id record.PartitionID

	mu sync.RWMutex
	// group is the Raft group whose entries raise the log start offsets.
	group record.ShardID
	// partition.next is one above the last offset ever added.
	next record.Offset
	// chains has one element per priority, in order; nearly always one.
	chains []*chain
	// logStart applies to all priorities.
	logStart logStart
	// localStart is the local log start offset: the records below it are only in object storage.
	localStart logStart
	holds      []*Hold
	drop       drop
	// partition.unsaved is set while the partition is in partitionTable.unsaved.
	unsaved bool
	// partition.dead is the size in bytes of the spans below the log start offsets, at the last
	// call of partition.passed.
	dead int64

	compaction compaction
	// partition.settled is non-nil if settled records may be dropped. hasSettled is set if
	// Store.survey last found settled records above the log start offset.
	settled    Settled
	hasSettled atomic.Bool

	resumes resumes
	cursors cursors
}

// chain holds the spans of one priority of a partition, in offset order. They do not overlap.
type chain struct {
	level    uint8
	logStart logStart
	spans    []span
}

// span is a part of a chain that is in one file, uninterrupted by runs of other files.
// Spans of all retained data stay in memory, so the type is kept small.
type span struct {
	file        *file
	first, last record.Offset
	maxTime     int64  // the largest timestamp
	bytes       uint32 // total size of the runs' bodies
	records     uint32 // live records when the index became final
	// span.block is the block of the file's final index that lists the span's runs. span.mem
	// holds the runs until that index exists, and for as long as their records are in memory.
	block uint32
	mem   *runList
}

func compareSpans(a, b span) int { return cmp.Compare(a.first, b.first) }

// logStart is a log start offset: records below it are deleted. It tracks both the applied and
// the checkpointed value, because a checkpoint at index i may only use a value set at or before
// i. The first value set after the last checkpoint is also kept, so that the durable value of a
// constantly moving offset lags by at most one checkpoint.
type logStart struct {
	now, old     record.Offset
	nowAt, oldAt record.Index
	// saved is the checkpointed value. Records below durable may be removed from the disk.
	// durable <= saved <= now, and durable < saved only because of a Hold.
	saved, durable record.Offset
	durableAt      record.Index
}

func (f *logStart) raise(i record.Index, o record.Offset) bool {
	if o <= f.now {
		return false
	}
	if f.oldAt <= f.durableAt {
		f.old, f.oldAt = f.now, f.nowAt
	}
	if f.oldAt <= f.durableAt {
		f.old, f.oldAt = o, i
	}
	f.now, f.nowAt = o, i
	return true
}

// cut marks the newest value set at or before index i as saved, and as durable up to the offset
// held. It reports whether the current value is durable.
func (f *logStart) cut(i record.Index, held record.Offset) bool {
	switch {
	case f.nowAt <= i:
		f.saved = f.now
	case f.oldAt <= i:
		f.saved = max(f.saved, f.old)
	}
	f.durable, f.durableAt = max(f.durable, min(f.saved, held)), i
	return f.durable == f.now
}

// drop says when a partition was dropped.
type drop struct {
	dropped bool
	at      record.Index
	durable bool
}

// chain returns the chain of a priority, nil if it has no runs.
func (p *partition) chain(level uint8) *chain {
	for _, c := range p.chains {
		if c.level == level {
			return c
		}
	}
	return nil
}

func (p *partition) makeChain(level uint8) *chain {
	if c := p.chain(level); c != nil {
		return c
	}
	c := &chain{level: level}
	i := sort.Search(len(p.chains), func(i int) bool { return p.chains[i].level > level })
	p.chains = slices.Insert(p.chains, i, c)
	return c
}

// add appends a run whose Pos is relative to its file.
func (p *partition) add(f *file, r *memRun) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.drop.dropped || r.Last < p.next {
		return
	}
	if r.Base < p.next || r.Last < r.Base {
		panic(fmt.Sprintf("store: run %d-%d of partition %d where %d is next", r.Base, r.Last, p.id, p.next))
	}
	p.next = r.Last + 1
	c := p.makeChain(r.Priority)
	n := len(c.spans)
	if n == 0 || c.spans[n-1].file != f {
		c.spans = append(c.spans, span{file: f, first: r.Base, maxTime: r.MaxTimestamp, mem: new(runList)})
		f.attach(chainKey{p, r.Priority})
		n++
	}
	s := &c.spans[n-1]
	s.last, s.maxTime = r.Last, max(s.maxTime, r.MaxTimestamp)
	s.bytes += r.Len
	s.mem.add(r)
	f.live.Add(int64(r.Len))
	f.runs.Add(1)
	f.dirty.Store(true)
}

// start returns the first offset that may be read; p.mu is held.
func (p *partition) start() record.Offset {
	first, found := p.next, false
	for _, c := range p.chains {
		low := p.readableFrom(c)
		if i := c.find(low); i < len(c.spans) {
			if o := max(low, c.spans[i].first); !found || o < first {
				first, found = o, true
			}
		}
	}
	return first
}

// find returns the index of the first span that ends at offset o or later.
func (c *chain) find(o record.Offset) int {
	return sort.Search(len(c.spans), func(i int) bool { return c.spans[i].last >= o })
}

// prune drops the spans below the durable log start offset, or every span if the parameter all
// is set. The caller holds p.mu.
func (p *partition) prune(all bool) {
	for _, c := range p.chains {
		low := p.keptFrom(c)
		n := c.find(low)
		if all {
			n = len(c.spans)
		}
		for i := range c.spans[:n] {
			c.spans[i].release()
		}
		c.spans = slices.Delete(c.spans, 0, n)
	}
	p.dead = 0
}

// passed returns the bytes of the spans that have fallen below a log start offset, or were
// dropped, since the last call. The caller holds p.mu.
func (p *partition) passed() int64 {
	var dead int64
	for _, c := range p.chains {
		n := len(c.spans)
		if !p.drop.dropped {
			n = c.find(p.readableFrom(c))
		}
		for i := range c.spans[:n] {
			dead += int64(c.spans[i].bytes)
		}
	}
	grown := dead - p.dead
	p.dead = dead
	return max(grown, 0)
}

// release removes the span from its file's live counts.
func (s *span) release() {
	s.file.live.Add(-int64(s.bytes))
	s.file.spans.Add(-1)
}

// settle marks the partition's changes that a checkpoint covers as durable, given each group's
// applied index in that checkpoint. It returns the partition's checkpoint record, and whether
// uncovered changes remain.
func (p *partition) settle(applied func(record.ShardID) record.Index) (rec checkpoint.Partition, more bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, held := applied(p.group), p.heldFrom()
	done := p.logStart.cut(i, held)
	for _, c := range p.chains {
		done = c.logStart.cut(i, held) && done
	}
	done = p.localStart.cut(i, math.MaxInt64) && done
	done = p.compaction.cut(i) && done
	if p.drop.dropped && p.drop.at <= i {
		p.drop.durable = true
	}
	p.prune(p.drop.durable)
	p.unsaved = !p.drop.durable && (!done || p.drop.dropped)
	return p.saved(), p.unsaved
}

// saved returns the partition's checkpoint record as of the last call of partition.settle. The
// caller holds p.mu.
func (p *partition) saved() checkpoint.Partition {
	rec := checkpoint.Partition{ID: p.id, Dropped: p.drop.durable, Cleaned: p.compaction.cleaned, LocalStart: p.localStart.saved}
	if p.logStart.saved > 0 {
		rec.LogStarts = append(rec.LogStarts, checkpoint.LogStart{Priority: AllPriorities, Offset: p.logStart.saved})
	}
	for _, c := range p.chains {
		if c.logStart.saved > 0 {
			rec.LogStarts = append(rec.LogStarts, checkpoint.LogStart{Priority: c.level, Offset: c.logStart.saved})
		}
	}
	return rec
}

// partitionTable holds all partitions that have, or had, records on this node.
type partitionTable struct {
	mu   sync.RWMutex
	byID map[record.PartitionID]*partition
	// deleted has the group of each partition whose drop is checkpointed. These are not in byID:
	// temporary queues come and go by the million, and late runs of theirs must still be ignored.
	deleted map[record.PartitionID]record.ShardID
	// unsaved lists the partitions with a log start offset, drop or compaction that is not
	// checkpointed yet.
	unsaved []*partition
	// compacted holds the partitions with compaction enabled.
	compacted map[record.PartitionID]*partition
	// settling holds the partitions whose settled records may be dropped.
	settling map[record.PartitionID]*partition
	// followed holds the partitions that may have an expected reader.
	followed map[record.PartitionID]*partition
}

func newPartitionTable() partitionTable {
	return partitionTable{
		byID: map[record.PartitionID]*partition{}, deleted: map[record.PartitionID]record.ShardID{},
		compacted: map[record.PartitionID]*partition{}, settling: map[record.PartitionID]*partition{},
		followed: map[record.PartitionID]*partition{},
	}
}

func (t *partitionTable) get(id record.PartitionID) *partition {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.find(id)
}

// find returns a partition, or nil if it is unknown. For a deleted one, each call returns a new,
// empty value. The caller holds t.mu.
func (t *partitionTable) find(id record.PartitionID) *partition {
	if p := t.byID[id]; p != nil {
		return p
	}
	if g, ok := t.deleted[id]; ok {
		return &partition{id: id, group: g, drop: drop{dropped: true, durable: true}}
	}
	return nil
}

// markDeleted frees a partition whose drop is checkpointed.
func (t *partitionTable) markDeleted(p *partition) {
	p.mu.RLock()
	g := p.group
	p.mu.RUnlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, p.id)
	delete(t.followed, p.id)
	t.deleted[p.id] = g
}

func (t *partitionTable) make(id record.PartitionID) *partition {
	if p := t.get(id); p != nil {
		return p
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.find(id); p != nil {
		return p
	}
	p := &partition{id: id}
	t.byID[id] = p
	return p
}

// toSave queues a partition for the next checkpoint.
func (t *partitionTable) toSave(p *partition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unsaved = append(t.unsaved, p)
}

// takeUnsaved returns the partitions to save and forgets them.
func (t *partitionTable) takeUnsaved() []*partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	ps := t.unsaved
	t.unsaved = nil
	slices.SortFunc(ps, func(a, b *partition) int { return cmp.Compare(a.id, b.id) })
	return ps
}
