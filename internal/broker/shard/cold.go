package shard

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store"
)

// Every read and search of a partition passes through this file (ADR 49). It first asks the store,
// and turns to the bucket only after store.ErrNotLocal, so local reads pay nothing for tiers.
//
// A call waits for the bucket, unless its caller opts out with Result.NoWait or a Try method. A
// caller must opt out if it runs on a shard's loop, holds a lock, or serves other clients too.

// logReader reads and searches a partition. With the zero values of its options, it sees the
// current log.
type logReader struct {
	part *Partition
	// view, if not nil, also makes the records readable that were trimmed since its creation.
	view *LogView
	// noWait makes searches return store.ErrCold instead of waiting.
	noWait bool
}

// read is Store.Read for local and tiered records alike.
func (r logReader) read(dst *Result, from, limit record.Offset, maxBytes int, minOne bool) error {
	before := dst.Size
	defer func() { r.part.read.Add(uint64(max(dst.Size-before, 0))) }()
	err := r.part.shard.node.Store.Read(dst, r.part.id, from, limit, maxBytes, minOne)
	if err == nil {
		return nil
	}
	return r.retry(from, err, func(t *store.Tiered, start record.Offset) error {
		switch {
		case from < start || fault.On(fault.ColdIsOutOfRange):
			return store.ErrOffsetOutOfRange
		case fault.On(fault.ColdIsCompacted):
			from = t.LocalStart
		}
		return t.Read(dst, from, limit, maxBytes, minOne)
	})
}

// retry returns err, unless it is store.ErrNotLocal. It then calls attempt, and calls it again if
// more records are evicted meanwhile. The read begins at the offset from, and start is the lowest
// offset that the reader may see.
func (r logReader) retry(from record.Offset, err error, attempt func(t *store.Tiered, start record.Offset) error) error {
	p, n := r.part, r.part.shard.node
	for errors.Is(err, store.ErrNotLocal) {
		// The order matters: an object is listed before its records are evicted, and until the log
		// start offset has passed it.
		t := &store.Tiered{Cold: n.Cold, Local: n.Store, Partition: p.id, Owner: p, LocalStart: n.Store.LocalStart(p.id), NoWait: r.noWait}
		objects := p.LastReplica().Tiered()
		start := p.LastReplica().LogStartOffset()
		if v := r.view; v != nil {
			objects, start, t.Local = joinObjects(v.objects, objects), v.Start, heldStorage{n.Store, v.hold}
		}
		t.Objects = objectList(objects)
		err = attempt(t, start)
		if err != nil && p.Deleted() {
			return store.ErrNoPartition
		}
		p.NoteRead(max(from, start), err)
	}
	return err
}

// findTime is Store.FindTime for local and tiered records alike.
func (r logReader) findTime(from, limit record.Offset, ts int64) (store.Found, bool, error) {
	f, ok, err := r.part.shard.node.Store.FindTime(r.part.id, from, limit, ts)
	err = r.retry(from, err, func(t *store.Tiered, start record.Offset) (err error) {
		f, ok, err = t.FindTime(max(from, start), limit, ts)
		return err
	})
	return f, ok, err
}

// findMaxTime is Store.FindMaxTime for local and tiered records alike.
func (r logReader) findMaxTime(from, limit record.Offset) (store.Found, bool, error) {
	f, ok, err := r.part.shard.node.Store.FindMaxTime(r.part.id, from, limit)
	err = r.retry(from, err, func(t *store.Tiered, start record.Offset) (err error) {
		f, ok, err = t.FindMaxTime(max(from, start), limit)
		return err
	})
	return f, ok, err
}

// findID is Store.FindID for local and tiered records alike.
func (r logReader) findID(from, limit record.Offset, id record.EntryID) (o record.Offset, err error) {
	if r.view != nil {
		o, err = r.view.hold.FindID(from, limit, id)
	} else {
		o, err = r.part.shard.node.Store.FindID(r.part.id, from, limit, id)
	}
	err = r.retry(from, err, func(t *store.Tiered, start record.Offset) (err error) {
		o, err = t.FindID(max(from, start), limit, id)
		return err
	})
	return o, err
}

// findMarkers is Store.FindMarkers for local and tiered records alike.
func (r logReader) findMarkers(from, limit record.Offset) ([]record.Offset, error) {
	offsets, err := r.part.shard.node.Store.FindMarkers(r.part.id, from, limit)
	err = r.retry(from, err, func(t *store.Tiered, start record.Offset) (err error) {
		offsets, err = t.FindMarkers(max(from, start), limit)
		return err
	})
	return offsets, err
}

// heldStorage is a store whose FindID also searches the records of a hold.
type heldStorage struct {
	Storage
	hold *store.Hold
}

func (h heldStorage) FindID(_ record.PartitionID, from, limit record.Offset, id record.EntryID) (record.Offset, error) {
	return h.hold.FindID(from, limit, id)
}

// joinObjects returns the current objects, preceded by the earlier ones that have been released.
// A released object stays in the bucket far longer than a view lives.
func joinObjects(earlier, current []tier.Object) []tier.Object {
	if len(current) == 0 {
		return earlier
	}
	if released := tier.Find(earlier, current[0].First); released > 0 {
		return slices.Concat(earlier[:released], current)
	}
	return current
}

// objectList implements store.Objects.
type objectList []tier.Object

func (l objectList) Len() int         { return len(l) }
func (l objectList) Key(i int) string { return l[i].Key() }

func (l objectList) At(i int) store.Object {
	o := &l[i]
	return store.Object{
		Partition: o.Partition, First: o.First, Last: o.Last, MaxTime: o.MaxTime, LastID: o.LastID, Size: o.Size, HasMarkers: o.HasMarkers,
	}
}

// RunRead runs a function that reads a partition, outside the loop. The function may wait for the
// bucket: if the partition has tiered records, it gets a goroutine of its own in place of one of
// the node's few background workers. Callers bound the functions that they have running.
func (s *Shard) RunRead(p *Partition, fn func()) {
	if len(p.LastReplica().Tiered()) > 0 && s.node.Background == nil {
		go fn()
		return
	}
	s.node.background.run(fn)
}

// EstimateAppendTime estimates when the record at an offset was appended, in ms since the Unix
// epoch, if only the bucket has the record. It interpolates between the ends of the objects, so
// that monitoring neither waits nor pays for the bucket.
func (p *Replica) EstimateAppendTime(o record.Offset) (ms int64, ok bool) {
	objects := p.Tiered()
	o = max(o, p.LogStartOffset())
	i := tier.Find(objects, o)
	if i == len(objects) || o >= p.LocalStart() {
		return 0, false
	}
	now, at := p.shard.node.Clock.Now().UnixMilli(), &objects[i]
	end := lastAppendTime(at, now)
	if i == 0 {
		return end, true
	}
	share := float64(at.Last-o) / float64(at.Last-at.First+1)
	return end - int64(share*float64(max(end-lastAppendTime(&objects[i-1], now), 0))), true
}

// lastAppendTime estimates when an object's last record was appended. Its entry id has that time,
// unless a Redis client chose the id. Its timestamp has it, unless a Kafka client chose that.
func lastAppendTime(o *tier.Object, now int64) int64 {
	var latest int64
	for _, ms := range [...]int64{int64(o.LastID.Time), o.MaxTime} {
		if ms <= now {
			latest = max(latest, ms)
		}
	}
	return latest
}
