package tiers

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
)

// usageQuery asks for the size of a shard's index.
type usageQuery struct {
	// present is the cluster's timeline.
	present uint64
	summary
}

func (*usageQuery) Kind() shard.QueryKind { return shard.QueryTierUsage }

func (q *usageQuery) Request(f *codec.Fields) { codec.Uint(f, &q.present) }

func (q *usageQuery) Reply(f *codec.Fields) {
	codec.Int(f, &q.usage.Objects)
	codec.Int(f, &q.usage.Bytes)
	codec.Int(f, &q.usage.Released)
	codec.List(f, &q.timelines, shard.AnyLength, codec.Uint)
}

func (q *usageQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		x := s.TierIndex()
		q.usage.Released = int64(x.ReleasedCount())
		for _, p := range x.Partitions() {
			q.add(x.Objects(p))
		}
		q.timelines = q.former(q.present)
		return nil
	})
}

// objectsQuery asks for all objects of a shard's index.
type objectsQuery struct {
	shard record.ShardID
	// live holds one list for each partition.
	live     [][]tier.Object
	begun    []tier.Object
	released []tier.Released
}

func (*objectsQuery) Kind() shard.QueryKind { return shard.QueryTierObjects }

func (*objectsQuery) Request(*codec.Fields) {}

func (q *objectsQuery) Reply(f *codec.Fields) {
	objects := func(f *codec.Fields, list *[]tier.Object) { codec.List(f, list, shard.AnyLength, objectFields) }
	codec.Uint(f, &q.shard)
	codec.List(f, &q.live, shard.AnyLength, objects)
	objects(f, &q.begun)
	codec.List(f, &q.released, shard.AnyLength, func(f *codec.Fields, o *tier.Released) {
		objectFields(f, &o.Object)
		codec.Uint(f, &o.Index)
		codec.Int(f, &o.At)
	})
}

func objectFields(f *codec.Fields, o *tier.Object) {
	codec.Uint(f, &o.Timeline)
	codec.Uint(f, &o.Name)
	codec.Uint(f, &o.Partition)
	codec.Int(f, &o.First)
	codec.Int(f, &o.Last)
	codec.Int(f, &o.MaxTime)
	shard.EntryIDField(f, &o.LastID)
	codec.Uint(f, &o.Size)
	f.Bool(&o.HasMarkers)
}

func (q *objectsQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		x := s.TierIndex()
		q.shard, q.live, q.begun, q.released = s.ID(), nil, x.Begun(), x.Released()
		for _, p := range x.Partitions() {
			q.live = append(q.live, x.Objects(p))
		}
		return nil
	})
}

// remoteUsage is what a shard's leader has said about its index, at a time of the monotonic clock.
type remoteUsage struct {
	summary
	at time.Duration
}

// RenewUsage asks the leaders of the remote shards for their part of Status, unless they have just
// been asked. A shard that does not answer is listed in Status.Unknown.
func (t *Tiers) RenewUsage(done func()) {
	setting, now := t.setting(), t.node.Clock.Mono()
	due := slices.DeleteFunc(slices.Clone(t.allWorkers()), func(w *worker) bool {
		last := atomicptr.Load(&w.remote)
		return setting.URL == "" || !w.shard.Remote() || last != nil && now-last.at < roundInterval
	})
	answered := shard.Gather(len(due), func(error) { done() })
	for _, w := range due {
		q := &usageQuery{present: setting.Timeline}
		t.node.Query(w.shard.ID(), q, shard.Recent, func(err error) {
			if err == nil {
				atomicptr.Store(&w.remote, &remoteUsage{q.summary, t.node.Clock.Mono()})
			}
			answered(nil)
		})
	}
}
