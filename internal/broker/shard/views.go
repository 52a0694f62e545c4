package shard

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Bounds are the ends and the size of a partition's log. They are zero until the shard has applied
// the partition's creation.
type Bounds struct {
	// Start is the log start offset, Stable the last stable offset, and High the high watermark.
	Start, Stable, High record.Offset
	// Bytes and Len are as for Replica.Size and Replica.Len.
	Bytes, Len int64
}

func (b *Bounds) fields(f *codec.Fields) {
	codec.Int(f, &b.Start)
	codec.Int(f, &b.Stable)
	codec.Int(f, &b.High)
	codec.Int(f, &b.Bytes)
	codec.Int(f, &b.Len)
}

// Bounds returns the replica's bounds. Start never exceeds High, nor does Stable.
func (p *Replica) Bounds() Bounds {
	return Bounds{Start: p.LogStartOffset(), Stable: p.LastStable(), High: p.HighWatermark(), Bytes: p.Size(), Len: p.Len()}
}

// View describes a partition for lists and monitoring.
type View struct {
	Bounds
	// The remaining fields are the results of Replica's methods of the same names, at the replica
	// that has answered.
	TieredEnd, LocalStart   record.Offset
	TieredBytes, LocalBytes int64
}

func (v *View) fields(f *codec.Fields) {
	v.Bounds.fields(f)
	codec.Int(f, &v.TieredEnd)
	codec.Int(f, &v.LocalStart)
	codec.Int(f, &v.TieredBytes)
	codec.Int(f, &v.LocalBytes)
}

// remotePartition is what a node knows of a partition of which it has no replica.
type remotePartition struct {
	// bounds are the highest that any reply has had, nil before the first.
	bounds atomicptr.Pointer[Bounds]
	// lost is set from a recovery of the shard until the next reply, which may have lower bounds.
	lost atomic.Bool
	// oldEpoch is set from a recovery until the leader has named the epoch base again. It belongs to the
	// shard's loop.
	oldEpoch bool
	// view is the latest result of Views, nil before the first.
	view atomicptr.Pointer[cachedView]
	// watching is set while a watchQuery is under way or scheduled.
	watching atomic.Bool
}

type cachedView struct {
	View
	at time.Duration // on the monotonic clock
}

// noteBounds records the bounds in a reply, and wakes the waiters that they concern. Replies can
// overtake each other, so no offset is ever lowered.
func (p *Partition) noteBounds(b Bounds) {
	if p.remote.lost.Load() && p.remote.lost.Swap(false) {
		atomicptr.Store(&p.remote.bounds, new(b))
		p.waiters.wakeAll()
		return
	}
	var was Bounds
	for {
		old, next := atomicptr.Load(&p.remote.bounds), b
		if old != nil {
			was = *old
		}
		if b.Start < was.Start || b.High < was.High {
			next = was
		} else if old != nil && b.Start == was.Start && b.High == was.High {
			next.Len = min(b.Len, was.Len) // only a deletion can have changed it
		}
		next.Start, next.Stable, next.High = max(b.Start, was.Start), max(b.Stable, was.Stable), max(b.High, was.High)
		if old != nil && next == was || atomicptr.CompareAndSwap(&p.remote.bounds, old, &next) {
			break
		}
	}
	added := func(moved bool) int {
		if !moved {
			return 0
		}
		return int(max(b.Bytes-was.Bytes, 1))
	}
	if b.Start > was.Start {
		p.waiters.wakeAll()
	} else if b.High > was.High || b.Stable > was.Stable {
		p.waiters.notifyAppended(added(b.High > was.High), added(b.Stable > was.Stable))
	}
}

// LastBounds returns the partition's bounds without waiting: those of the local replica, or else the
// latest that a leader has sent. known is false if none has, and the bounds then mean nothing.
func (p *Partition) LastBounds() (b Bounds, known bool) {
	if r := p.Replica(); r != nil {
		return r.Bounds(), true
	}
	if last := atomicptr.Load(&p.remote.bounds); last != nil {
		return *last, true
	}
	return b, false
}

// Views passes done the views of partitions, in their order. It sends one query to each shard, or
// more if a shard has over maxViewsPerQuery of them. done and the errors are as for Query.
func (n *Node) Views(parts []*Partition, f Freshness, done func([]View, error)) {
	views, now := make([]View, len(parts)), n.Clock.Mono()
	wanted := map[record.ShardID][]int{} // indexes of parts
	for i, p := range parts {
		if c := atomicptr.Load(&p.remote.view); f == Cached && c != nil && now-c.at < viewCacheTime && p.shard.Remote() {
			views[i] = p.lastView()
		} else {
			wanted[p.shard.id] = append(wanted[p.shard.id], i)
		}
	}
	var groups [][]int
	for _, id := range SortedKeys(wanted) {
		groups = slices.AppendSeq(groups, slices.Chunk(wanted[id], maxViewsPerQuery))
	}
	answered := Gather(len(groups), func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(views, nil)
	})
	for _, indexes := range groups {
		n.askViews(parts, indexes, f, views, answered)
	}
}

// askViews sets the views at some indexes, whose partitions share a shard.
func (n *Node) askViews(parts []*Partition, indexes []int, f Freshness, views []View, done func(error)) {
	q, s := &viewsQuery{ids: make([]record.PartitionID, len(indexes))}, parts[indexes[0]].shard
	for k, i := range indexes {
		q.ids[k] = parts[i].id
	}
	n.Query(s.id, q, f, func(err error) {
		if f == Cached && errors.Is(err, ErrUnavailable) &&
			!slices.ContainsFunc(indexes, func(i int) bool { return atomicptr.Load(&parts[i].remote.view) == nil }) {
			for _, i := range indexes {
				views[i] = parts[i].lastView()
			}
			done(nil)
			return
		}
		for k := 0; k < len(indexes) && err == nil; k++ {
			p, view := parts[indexes[k]], q.views[k]
			if s.Remote() {
				p.noteBounds(view.Bounds)
				atomicptr.Store(&p.remote.view, &cachedView{view, n.Clock.Mono()})
				view = p.lastView()
			}
			views[indexes[k]] = view
		}
		done(err)
	})
}

// lastView returns the cached view of a remote partition, with the latest bounds.
func (p *Partition) lastView() View {
	v := atomicptr.Load(&p.remote.view).View
	v.Bounds = *atomicptr.Load(&p.remote.bounds)
	return v
}

// viewsQuery asks for the views of some partitions.
type viewsQuery struct {
	ids   []record.PartitionID
	views []View
}

func (*viewsQuery) Kind() QueryKind { return queryViews }

func (q *viewsQuery) Request(f *codec.Fields) { codec.List(f, &q.ids, maxViewsPerQuery, codec.Uint) }

func (q *viewsQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.views, len(q.ids), func(f *codec.Fields, v *View) { v.fields(f) })
	f.Require(len(q.views) == len(q.ids), "number of views")
}

func (q *viewsQuery) Answer(s *Shard, done func(error)) {
	q.views = make([]View, len(q.ids))
	for i, id := range q.ids {
		if p := s.ReplicaOf(id); p != nil {
			q.views[i] = View{p.Bounds(), p.TieredEnd(), p.LocalStart(), p.TieredBytes(), p.LocalBytes()}
		}
	}
	done(nil)
}

// ReplicaOf returns the replica of a partition that a query names, or nil if the shard has yet to
// create the partition or has dropped it. Any goroutine may call it.
func (s *Shard) ReplicaOf(id record.PartitionID) *Replica {
	if p := s.node.PartitionByID(id); p != nil && p.shard == s && p.held.Load() {
		return p.LastReplica()
	}
	return nil
}

// watermarkSeen is Partition.watermark for a Waiter. For a remote partition it also makes sure that
// the leader will report the next change.
func (p *Partition) watermarkSeen(stable bool) record.Offset {
	if !p.shard.Remote() {
		return p.watermark(stable)
	}
	if !p.remote.watching.Swap(true) {
		p.watch()
	}
	b, _ := p.LastBounds()
	if stable {
		return b.Stable
	}
	return b.High
}

// watch keeps one watchQuery under way for as long as a remote partition has waiters.
func (p *Partition) watch() {
	n := p.shard.node
	again := func() {
		p.remote.watching.Store(false)
		if p.waiters.n.Load() > 0 && p.shard.Remote() && !p.Deleted() && !n.Closed() && !p.remote.watching.Swap(true) {
			p.watch()
		}
	}
	q := &watchQuery{id: p.id}
	q.seen, _ = p.LastBounds()
	n.Query(p.shard.id, q, Recent, func(err error) {
		if err == nil {
			p.noteBounds(q.bounds)
		}
		if err != nil || !q.waited {
			n.Clock.AfterFunc(ResendDelay, again)
			return
		}
		again()
	})
}

// watchQuery waits until a partition's bounds have passed those seen, or for watchTime.
type watchQuery struct {
	id           record.PartitionID
	seen, bounds Bounds
	// waited is false if the shard does not have the partition, and so could not wait.
	waited bool
}

func (*watchQuery) Kind() QueryKind { return queryWatch }

func (q *watchQuery) Request(f *codec.Fields) {
	codec.Uint(f, &q.id)
	q.seen.fields(f)
}

func (q *watchQuery) Reply(f *codec.Fields) {
	q.bounds.fields(f)
	f.Bool(&q.waited)
}

func (q *watchQuery) Answer(s *Shard, done func(error)) {
	p := s.ReplicaOf(q.id)
	q.waited = p != nil
	if !q.waited {
		done(nil)
		return
	}
	// The waiter belongs to the loop. Its wake function may not use it, and so posts the reply.
	s.Post(func() {
		var w *Waiter
		w = s.node.NewWaiter(func() {
			s.Post(func() {
				w.Cancel()
				q.bounds = p.Bounds()
				done(nil)
			})
		})
		b, timeout := p.Bounds(), watchTime
		if b.Start > q.seen.Start || b.Stable > q.seen.Stable || b.High > q.seen.High {
			timeout = 0
		}
		w.Wait([]Interest{{Partition: p.Partition(), Seen: b.High}}, 1, timeout)
	})
}
