package tiers

import (
	"cmp"
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Each node evicts on its own, and always whole objects, oldest first.

// localObjects returns the objects of which this node still has records.
func localObjects(p *shard.Partition) []tier.Object {
	r := p.Replica()
	if r == nil {
		return nil
	}
	objects := r.Tiered()
	if len(objects) == 0 {
		return nil
	}
	return objects[tier.Find(objects, r.LocalStart()):]
}

// evict applies a partition's local retention, and reports whether tiered records remain that may
// be evicted for space. It runs on the loop.
func (w *worker) evict(p *shard.Partition, how topic.Tiering) (more bool) {
	objects := localObjects(p)
	if len(objects) == 0 || w.conditions.keepLocal {
		return false
	}
	n := 0
	switch {
	case w.conditions.damaged[p.ID()]:
		// A repair cannot fetch records that the other nodes have evicted. With all tiered records
		// evicted here, it needs only records that all nodes have.
		n = len(objects)
	case how.Evict:
		n = max(w.tooOld(objects, how.LocalMs), w.tooLarge(p, objects, how.LocalBytes))
	}
	if n > 0 {
		w.shard.Evict(p, objects[n-1].Last+1)
	}
	return how.Evict && n < len(objects)
}

// tooOld returns how many leading objects have only records older than ms. Clients choose timestamps and
// entry ids, and one that lies in the future must not keep all later objects on the disk.
func (w *worker) tooOld(objects []tier.Object, ms int64) (n int) {
	now := w.tiers.node.Clock.Now().UnixMilli()
	for ; ms >= 0 && n < len(objects); n++ {
		newest := objects[n].MaxTime
		if appended := int64(objects[n].LastID.Time); newest < 0 { // the records have no timestamps
			newest = appended
		} else if newest > now+clockSkew.Milliseconds() && appended >= 0 {
			newest = min(newest, appended)
		}
		if newest >= now-ms && newest <= now+clockSkew.Milliseconds() {
			break
		}
	}
	return n
}

// tooLarge returns how many leading objects can be evicted while the given number of bytes stays
// local.
func (w *worker) tooLarge(p *shard.Partition, objects []tier.Object, bytes int64) int {
	if bytes < 0 {
		return 0
	}
	return sort.Search(len(objects), func(i int) bool {
		return w.tiers.store.LocalBytes(p.ID(), objects[i].Last+1, p.LastReplica().HighWatermark()) < bytes
	})
}

// usedAbove returns by how many bytes the disk's usage exceeds a percentage; it is not positive if
// the usage is lower or unknown. Like df, it leaves out the blocks that the file system reserves.
// Space that the store can reuse counts as free.
func usedAbove(h *store.Health, percent int64) int64 {
	// A large disk.refuse-free makes the disk full earlier.
	usable := max(int64(h.Used+h.Free)-int64(h.FullBelow), 0)
	return int64(h.Used-h.Reusable) - usable/100*percent
}

// usedAbove is the function of that name for the disk's present usage.
func (t *Tiers) usedAbove(percent int64) int64 {
	h := t.store.Health()
	return usedAbove(&h, percent)
}

// diskShort reports whether evicting tiered records has not freed enough space.
func (t *Tiers) diskShort() bool { return t.usedAbove(shortPercent) > 0 }

// eviction is an object whose records can be evicted.
type eviction struct {
	worker    *worker
	partition *shard.Partition
	end       record.Offset
	bytes     int64
	// written is the time of the last entry id. It rises within a partition, and producers'
	// timestamps do not affect it.
	written uint64
}

// evictForSpace evicts the node's oldest tiered records while its disk is over evictPercent full.
func (t *Tiers) evictForSpace() {
	excess := t.usedAbove(evictPercent)
	if excess <= 0 || t.keepLocal() || t.node.Clock.Mono() < t.freedAt && !t.diskShort() {
		return
	}
	var all []eviction
	for _, w := range t.allWorkers() {
		for _, p := range atomicptr.Load(&w.summary).evictable {
			objects := localObjects(p)
			for i, left := 0, excess; i < len(objects) && left > 0; i++ {
				o := &objects[i]
				all = append(all, eviction{w, p, o.Last + 1, int64(o.Size), uint64(o.LastID.Time)})
				left -= int64(o.Size)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b eviction) int { return cmp.Compare(a.written, b.written) })
	for _, e := range all {
		if excess <= 0 {
			return
		}
		excess, t.freedAt = excess-e.bytes, t.node.Clock.Mono()+freeingTime
		e.worker.shard.Post(func() {
			if s := e.worker.shard; !s.Remote() {
				s.Evict(e.partition, e.end)
			}
		})
	}
}

// limitCache keeps the cache of tiered records from filling the disk beyond shortPercent, and frees
// its memory after a replay.
func (t *Tiers) limitCache() {
	cold := t.node.Cold
	if cold == nil {
		return
	}
	cold.EvictIdle()
	if t.store.Health().Total > 0 {
		cold.LimitCache(-t.usedAbove(shortPercent))
	}
}

// mayEvict is shard.Node.MayEvict.
func (t *Tiers) mayEvict(p *shard.Partition) bool {
	c := t.conditions()
	return !c.keepLocal && c.tieringOf(p).Evict
}
