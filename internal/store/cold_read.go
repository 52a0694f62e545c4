package store

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/record"
)

// Objects lists the objects of a partition in offset order. It does not change.
type Objects interface {
	Len() int
	// At returns an object without its key, which Key returns.
	At(i int) Object
	Key(i int) string
}

// Local reads the records on a node's disk; see Store for each method.
type Local interface {
	Read(dst *Result, p record.PartitionID, from, limit record.Offset, maxBytes int, minOne bool) error
	FindTime(p record.PartitionID, from, limit record.Offset, ts int64) (Found, bool, error)
	FindMaxTime(p record.PartitionID, from, limit record.Offset) (Found, bool, error)
	FindID(p record.PartitionID, from, limit record.Offset, id record.EntryID) (record.Offset, error)
	FindMarkers(p record.PartitionID, from, limit record.Offset) ([]record.Offset, error)
}

// Tiered reads a partition whose records below LocalStart are only in the bucket. Its methods
// give the results that the store's methods would give if all records were local, except that the
// caller must check the log start offset. An offset is never skipped for lack of its object.
//
// The methods wait for the bucket, each load for at most 30 seconds. Errors: ErrBucket,
// ErrDamaged, ErrClosed, and those of Local. After ErrNotLocal the local log start offset has
// risen, and the caller should try again with a new Tiered.
type Tiered struct {
	Cold       *Cold
	Local      Local
	Partition  record.PartitionID
	LocalStart record.Offset
	Objects    Objects
	// Owner becomes the Owner of the objects.
	Owner Owner
	// NoWait is Result.NoWait for the searches: they return ErrCold instead of waiting.
	NoWait bool
}

// each calls visit for the objects that cover the offsets in [from, limit) below LocalStart, until
// visit returns false. It fails if it reaches an offset that no object covers.
func (t *Tiered) each(from, limit record.Offset, visit func(i int, o Object) (bool, error)) error {
	n := t.Objects.Len()
	for i := sort.Search(n, func(i int) bool { return t.Objects.At(i).Last >= from }); from < min(limit, t.LocalStart); i++ {
		if i == n || t.Cold == nil || t.Objects.At(i).First > from {
			return fmt.Errorf("%w: this node does not know the object with offset %d yet", ErrBucket, from)
		}
		o := t.Objects.At(i)
		if more, err := visit(i, o); err != nil || !more {
			return err
		}
		from = o.Last + 1
	}
	return nil
}

// openObject is an object with its key and its table.
type openObject struct {
	Object
	*objectTable
	cold   *Cold
	noWait bool
}

func (t *Tiered) object(i int) Object {
	o := t.Objects.At(i)
	o.Key, o.Owner = t.Objects.Key(i), t.Owner
	return o
}

func (t *Tiered) open(i int, noWait bool) (o *openObject, err error) {
	o = &openObject{Object: t.object(i), cold: t.Cold, noWait: noWait}
	o.objectTable, err = t.Cold.table(&o.Object, noWait)
	return o, err
}

// block returns a block, which the caller must release.
func (o *openObject) block(i int) (*coldBlock, error) {
	return o.cold.block(&o.Object, o.objectTable, i, o.noWait)
}

// Read is like Store.Read. If it has taken a batch and then cannot go on, it succeeds and sets
// dst.More; the next read reports the reason. Further errors: ErrCold if dst.NoWait is set, and
// ErrOnDisk if dst.InMemory is.
func (t *Tiered) Read(dst *Result, from, limit record.Offset, maxBytes int, minOne bool) error {
	if from >= t.LocalStart {
		return t.Local.Read(dst, t.Partition, from, limit, maxBytes, minOne)
	}
	if dst.InMemory {
		return ErrOnDisk
	}
	dst.More, dst.Oversize, dst.Damaged = false, 0, DamagedBatch{}
	r := coldRead{
		Tiered: t,
		walker: walker{dst: dst, from: from, limit: limit, left: maxBytes, minOne: minOne, next: from},
		filter: math.MaxUint64,
	}
	if dst.OnePriority {
		r.filter = priorityBit(dst.Priority)
	}
	err := t.each(from, limit, r.readObject)
	if local := max(r.next, t.LocalStart); err == nil && r.wantsMore() && local < limit {
		err = t.Local.Read(dst, t.Partition, local, limit, r.left, r.minOne)
		if err == nil && dst.Next > local {
			r.next = dst.Next
		}
	}
	if err != nil && r.next == from {
		return err
	}
	dst.Next, dst.More = r.next, dst.More || err != nil
	return nil
}

// coldRead is the state of Tiered.Read. It uses the walker only to decide which batches fit.
type coldRead struct {
	*Tiered
	walker
	// filter has the priorityBit of each priority that the reader wants.
	filter uint64
}

func (r *coldRead) wantsMore() bool { return !r.full && (r.left > 0 || r.minOne) }

func (r *coldRead) readObject(n int, _ Object) (more bool, err error) {
	o, err := r.Tiered.open(n, r.dst.NoWait)
	if err != nil {
		return false, err
	}
	for i := o.find(r.from); i < len(o.blocks) && r.wantsMore(); i++ {
		info := &o.blocks[i]
		if info.first >= min(r.limit, r.LocalStart) {
			return false, nil
		}
		if info.priorities&r.filter == 0 {
			continue
		}
		b, err := o.block(i)
		if err != nil {
			return false, err
		}
		r.readBlock(b.objectBlock)
		r.Cold.release(b, !r.full && !r.dst.OnePriority)
		if !r.full && info.last+1 < r.LocalStart {
			r.Cold.readAhead(r.following(n, &o.Object), i, r.filter)
		}
	}
	return r.wantsMore(), nil
}

// following returns object n, which is o, and the later objects that read-ahead may reach.
func (r *coldRead) following(n int, o *Object) []Object {
	objects := []Object{*o}
	for bytes := 0; bytes < maxReaderAhead && len(objects) <= maxAheadObjects; bytes += int(r.Objects.At(n).Size) {
		n++
		if n == r.Objects.Len() || r.Objects.At(n).First >= r.LocalStart {
			break
		}
		objects = append(objects, r.object(n))
	}
	return objects
}

// readBlock copies batches, so that a result never keeps a block in memory.
func (r *coldRead) readBlock(b *objectBlock) {
	runs := b.runsFrom(r.from)
	for i := 0; i < len(runs) && !r.full; i++ {
		run, before := &runs[i], r.dst.Size
		if r.dst.OnePriority && run.Priority != r.dst.Priority {
			continue
		}
		b.batches(run, func(batch []byte, base, last record.Offset) bool {
			if r.want(last, len(batch)) {
				r.dst.addCopy(batch, base, run.Epoch)
			}
			return !r.full
		})
		r.dst.addRun(run, r.dst.Size-before)
	}
}

// FindID is like Store.FindID. It does not use the bucket for an id above the first local one.
func (t *Tiered) FindID(from, limit record.Offset, id record.EntryID) (record.Offset, error) {
	found := min(limit, max(from, t.LocalStart))
	if found < limit {
		if local, err := t.Local.FindID(t.Partition, found, limit, id); err != nil || local > found {
			return local, err
		}
	}
	err := t.each(from, limit, func(n int, object Object) (bool, error) {
		if object.LastID.Compare(id) < 0 {
			return true, nil
		}
		o, err := t.open(n, t.NoWait)
		if err != nil {
			return false, err
		}
		i := sort.Search(len(o.blocks)-1, func(i int) bool { return o.blocks[i].lastID.Compare(id) >= 0 })
		b, err := o.block(i)
		if err != nil {
			return false, err
		}
		defer t.Cold.release(b, false)
		run := &b.runs[sort.Search(len(b.runs)-1, func(i int) bool { return b.runs[i].IDOf(b.runs[i].Last).Compare(id) >= 0 })]
		at := run.Base
		if run.FirstID.Compare(id) < 0 {
			at += record.Offset(id.Seq - run.FirstID.Seq)
		}
		found = min(max(at, from), found)
		return false, nil
	})
	return found, err
}

// FindMarkers is like Store.FindMarkers. It reads only the tables of objects that have markers.
func (t *Tiered) FindMarkers(from, limit record.Offset) (offsets []record.Offset, err error) {
	err = t.each(from, limit, func(n int, object Object) (bool, error) {
		if !object.HasMarkers {
			return true, nil
		}
		o, err := t.open(n, t.NoWait)
		if err != nil {
			return false, err
		}
		first, _ := slices.BinarySearch(o.markers, from)
		end, _ := slices.BinarySearch(o.markers, min(limit, t.LocalStart))
		offsets = append(offsets, o.markers[first:end]...)
		return true, nil
	})
	from = max(from, t.LocalStart)
	if err != nil || from >= limit {
		return offsets, err
	}
	local, err := t.Local.FindMarkers(t.Partition, from, limit)
	return append(offsets, local...), err
}

// FindTime is like Store.FindTime. It reads only objects that have such a timestamp.
func (t *Tiered) FindTime(from, limit record.Offset, ts int64) (f Found, ok bool, err error) {
	q := &query{from: from, limit: min(limit, t.LocalStart)}
	err = t.each(from, limit, func(n int, object Object) (bool, error) {
		if object.MaxTime < ts {
			return true, nil
		}
		o, err := t.open(n, t.NoWait)
		if err != nil {
			return false, err
		}
		for i := o.find(from); !ok && err == nil && i < len(o.blocks) && o.blocks[i].first < q.limit; i++ {
			if o.blocks[i].maxTime >= ts {
				err = o.records(q, i, ts, func(r Found) bool {
					f, ok = r, true
					return false
				})
			}
		}
		return !ok, err
	})
	from = max(from, t.LocalStart)
	if ok || err != nil || from >= limit {
		return f, ok, err
	}
	return t.Local.FindTime(t.Partition, from, limit, ts)
}

// FindMaxTime is like Store.FindMaxTime. It does not use the bucket if a local record has the
// largest timestamp.
func (t *Tiered) FindMaxTime(from, limit record.Offset) (_ Found, _ bool, err error) {
	var best peak
	if local := max(from, t.LocalStart); local < limit {
		if best.found, best.ok, err = t.Local.FindMaxTime(t.Partition, local, limit); err != nil {
			return Found{}, false, err
		}
	}
	q := &query{from: from, limit: min(limit, t.LocalStart)}
	if err := t.each(from, limit, func(n int, o Object) (bool, error) {
		return true, best.offer(o.MaxTime, o.First, q.inside(o.First, o.Last), func() (Found, bool, error) { return t.maxOfObject(q, n) })
	}); err != nil {
		return Found{}, false, err
	}
	return best.result()
}

func (t *Tiered) maxOfObject(q *query, n int) (Found, bool, error) {
	o, err := t.open(n, t.NoWait)
	if err != nil {
		return Found{}, false, err
	}
	var best peak
	for i := o.find(q.from); i < len(o.blocks) && o.blocks[i].first < q.limit; i++ {
		info := &o.blocks[i]
		if err := best.offer(info.maxTime, info.first, q.inside(info.first, info.last), func() (f Found, ok bool, err error) {
			err = o.records(q, i, math.MinInt64, func(r Found) bool {
				if !ok || r.Timestamp > f.Timestamp {
					f, ok = r, true
				}
				return true
			})
			return f, ok, err
		}); err != nil {
			return Found{}, false, err
		}
	}
	return best.result()
}

// records calls yield for the records of block i that are in the query's range and have a
// timestamp of at least ts, until yield returns false.
func (o *openObject) records(q *query, i int, ts int64, yield func(Found) bool) error {
	b, err := o.block(i)
	if err != nil {
		return err
	}
	defer o.cold.release(b, false)
	more, runs := true, b.runsFrom(q.from)
	for j := 0; j < len(runs) && more && runs[j].Base < q.limit; j++ {
		if runs[j].MaxTimestamp < ts {
			continue
		}
		b.batches(&runs[j], func(batch []byte, base, last record.Offset) bool {
			h, malformed := record.ParseHeader(batch)
			if malformed != nil {
				err = errors.Join(ErrDamaged, malformed)
			} else if last >= q.from && base < q.limit && h.MaxTimestamp >= ts {
				err = q.records(&h, batch[record.HeaderSize:], func(at record.Offset, t int64) bool {
					more = t < ts || yield(Found{Offset: at, Timestamp: t, Epoch: h.Epoch})
					return more
				})
			}
			more = more && err == nil
			return more
		})
	}
	return err
}
