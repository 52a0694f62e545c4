package shard

import (
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// LogView is a partition's entries at one moment. Later appends, trims and deletions of single
// entries do not change it. Compaction still removes entries, and deleting the partition makes
// reads fail with ErrUnknownPartition. It is safe for concurrent use.
type LogView struct {
	// The entries are in the offsets [Start, End).
	Start, End record.Offset

	part    *Partition
	hold    *store.Hold // nil if the partition is remote
	holes   *topic.Holes
	aborted *[]topic.Aborted
	objects []tier.Object
}

// View returns the partition's stable entries. The caller must call Release soon: until then,
// this node frees no disk space of the partition.
func (p *Replica) View() LogView {
	v := LogView{part: p.Partition(), hold: p.shard.node.Store.Hold(p.id, p.LogStartOffset())}
	for {
		v.Start, v.End = p.LogStartOffset(), p.LastStable()
		v.holes, v.aborted, v.objects = atomicptr.Load(&p.holes), atomicptr.Load(&p.aborted), p.Tiered()
		if v.Start == p.LogStartOffset() { // a trim also shortens these lists
			return v
		}
	}
}

// Release lets the store remove the entries that were trimmed meanwhile. Reading them may then
// fail with ErrOffsetOutOfRange. It may be called more than once.
func (v *LogView) Release() {
	if v.hold != nil {
		v.hold.Release()
	}
}

// FindID returns the first offset whose entry id is at least id, or End if there is none. It may
// read the disk and wait for the bucket.
func (v *LogView) FindID(id record.EntryID) (record.Offset, error) {
	switch {
	case v.hold == nil:
		return (*Log)(v.part).FindID(id, v.End)
	case v.part.Settings() == nil:
		return 0, topic.ErrUnknownPartition
	case v.Start >= v.End: // the store may not know the partition yet
		return v.End, nil
	}
	o, err := logReader{part: v.part, view: v}.findID(v.Start, v.End, id)
	err = v.part.shard.readError(err)
	if dropped(err) {
		return (*Log)(v.part).FindID(id, v.End)
	}
	return o, err
}

// Entries is like Replica.Entries. The offset from must be in [Start, End).
func (v *LogView) Entries(
	res *Result, from record.Offset, maxBytes int, fn func(id record.EntryID, r *record.Record) error,
) (record.Offset, error) {
	if v.hold == nil {
		return v.remoteEntries(res, from, maxBytes, fn)
	}
	from = v.holes.Skip(from, 0)
	if from >= v.End {
		return v.End, nil
	}
	mark := res.Mark()
	res.Held = true
	err := logReader{part: v.part, view: v}.read(res, from, v.End, maxBytes, true)
	res.Held = false
	if err == nil {
		err = v.part.filterDeleted(res, v.holes, mark, from)
	}
	err = v.part.shard.readError(err)
	if dropped(err) {
		return v.remoteEntries(res, from, maxBytes, fn)
	} else if err != nil {
		return from, err
	}
	var aborted []topic.Aborted
	if v.aborted != nil {
		aborted = topic.AbortedIn(nil, *v.aborted, from, min(res.Next, v.End))
	}
	return res.Next, v.part.visitEntries(res, from, aborted, fn)
}
