package tiers

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// worker does the work of one shard. The shard's loop owns all fields but the atomic ones.
type worker struct {
	tiers *Tiers
	shard *shard.Shard
	// posted is set while a round waits for the loop.
	posted atomic.Bool
	// summary is the result of the last round.
	summary atomicptr.Pointer[summary]
	// remote is the last result of Tiers.RenewUsage, or nil.
	remote atomicptr.Pointer[remoteUsage]

	conditions *conditions
	// waiting holds the partitions with records that this leader will upload.
	waiting map[*shard.Partition]*waitingRecords
	// uploading holds the names of this node's uploads in progress.
	uploading map[uint64]bool
	// aborting counts the Abort commands in flight.
	aborting int
}

// summary describes a shard after a round. It is immutable.
type summary struct {
	usage Usage
	// evictable lists the partitions with tiered records that this node may evict.
	evictable []*shard.Partition
	// timelines lists the timelines that hold live objects. It includes the present one, because the
	// cluster may leave that before the next round.
	timelines []uint64
}

// add counts a partition's objects.
func (s *summary) add(objects []tier.Object) {
	s.usage.Objects += int64(len(objects))
	for i := range objects {
		s.usage.Bytes += int64(objects[i].Size)
		if !slices.Contains(s.timelines, objects[i].Timeline) {
			s.timelines = append(s.timelines, objects[i].Timeline)
		}
	}
}

// former returns the timelines that hold live objects, apart from the present one.
func (s *summary) former(present uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(s.timelines), func(id uint64) bool { return id == present })
}

// conditions are the facts about the node that all rounds of one tick share. They are immutable.
type conditions struct {
	// defaults are the topic settings that were changed for the whole cluster.
	defaults []topic.Config
	// damaged holds the partitions with local records that cannot be read.
	damaged map[record.PartitionID]bool
	// diskShort and keepLocal are the results of the methods of Tiers with these names.
	diskShort, keepLocal bool
}

// allWorkers returns a worker for each shard, local or remote, in order. The result is immutable.
func (t *Tiers) allWorkers() []*worker {
	ids := t.node.Shards()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range ids[min(len(t.workers), len(ids)):] { // shards are only ever added, with higher ids
		w := &worker{tiers: t, shard: t.node.Shard(id), waiting: map[*shard.Partition]*waitingRecords{}, uploading: map[uint64]bool{}}
		atomicptr.Store(&w.summary, &summary{})
		t.workers = append(t.workers, w)
	}
	return t.workers
}

func (t *Tiers) conditions() *conditions {
	c := &conditions{damaged: map[record.PartitionID]bool{}, diskShort: t.diskShort(), keepLocal: t.keepLocal()}
	if s := t.metadata.DynamicSettings(); s != nil {
		c.defaults = s.Defaults(topic.ConfigDefs())
	}
	for _, d := range t.store.Damage() {
		for _, r := range d.Ranges {
			c.damaged[r.Partition] = true
		}
	}
	return c
}

// tieringOf returns a partition's settings. A job's hidden partition is never tiered.
func (c *conditions) tieringOf(p *shard.Partition) topic.Tiering {
	switch t := p.Topic(); {
	case t == nil:
		return topic.Tiering{}
	case t.InheritsDefaults():
		return topic.TieringOf(t.Config, c.defaults)
	default:
		return topic.TieringOf(t.Config, nil)
	}
}

func (w *worker) postRound(c *conditions) {
	if !w.posted.Swap(true) {
		w.shard.Post(func() {
			w.posted.Store(false)
			w.conditions = c
			w.round()
		})
	}
}

// round looks at all partitions of the shard.
func (w *worker) round() {
	sum := &summary{usage: Usage{Released: int64(w.shard.TierIndex().ReleasedCount())}}
	setting := w.tiers.setting()
	leads := w.shard.Leads() && setting.URL != ""
	var partitions []*shard.Partition
	if !w.shard.Remote() { // a learner evicts nothing: it has received only records that are not tiered
		partitions = w.shard.Partitions()
	}
	for _, p := range partitions {
		objects := p.LastReplica().Tiered()
		if len(objects) == 0 && !leads {
			continue
		}
		how := w.conditions.tieringOf(p)
		if leads && !p.Deleted() {
			sum.usage.WaitingBytes += w.considerUpload(p, how)
		}
		sum.add(objects)
		if w.evict(p, how) {
			sum.evictable = append(sum.evictable, p)
		}
	}
	maps.DeleteFunc(w.waiting, func(p *shard.Partition, r *waitingRecords) bool { return !r.busy && (!leads || p.Deleted()) })
	atomicptr.Store(&w.summary, sum)
	if leads && w.aborting == 0 {
		w.abortAbandoned()
	}
}

// abortAbandoned aborts the uploads that have failed here, or that an earlier leader has begun.
func (w *worker) abortAbandoned() {
	for _, o := range w.shard.TierIndex().Begun() {
		if !w.uploading[o.Name] {
			w.aborting++
			w.propose(&tier.Abort{Name: o.Name}, func(error) { w.aborting-- }) // the next round tries again
		}
	}
}

// propose proposes a command once, and only if this node leads. Any goroutine may call it; done
// runs on the loop, between entries.
func (w *worker) propose(cmd tier.Command, done func(error)) {
	w.shard.ProposeOwn(shard.KindTier, cmd.AppendTo(nil), func(_ any, err error) { w.shard.Post(func() { done(err) }) })
}
