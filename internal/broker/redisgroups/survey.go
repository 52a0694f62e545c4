package redisgroups

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// Partitions returns the partitions that have at least one group, in no order.
func (x *Groups) Partitions() (all []*shard.Partition) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	seen := map[*shard.Partition]bool{}
	for _, g := range x.groups {
		if p := g.Partition(); !seen[p] {
			seen[p] = true
			all = append(all, p)
		}
	}
	return all
}

// Inspect is like View, but passes fn the partition's groups, sorted by name, and
// the bounds of its log.
func (x *Groups) Inspect(p *shard.Partition, fn func(groups []*redisstream.Group, ends shard.Ends), done func(error)) {
	x.View(p, func(v View) { fn(v.State.Groups(p.ID()), shard.EndsOf(p)) }, done)
}

// Stream holds a partition's groups and settings, for exporting definitions.
type Stream struct {
	Groups []string // sorted
	Window redisstream.Window
}

// SurveyStreams calls done with the partitions that have a group or a non-default deduplication
// window, according to this node's replicas. It visits each shard once. Error: ErrStopped.
func (x *Groups) SurveyStreams(done func(map[*shard.Partition]Stream, error)) {
	var mu sync.Mutex
	found, ids := map[*shard.Partition]Stream{}, x.node.Shards()
	answered := shard.Gather(len(ids), func(err error) { done(found, err) })
	for _, id := range ids {
		s := x.node.Shard(id)
		if s.Closed() {
			answered(replica.ErrStopped)
			continue
		}
		s.FinishWith(func() {
			state := s.Component(shard.KindRedisStream).(*component).state
			mu.Lock()
			for _, p := range state.Configured() {
				stream := Stream{Window: state.Stream(p).Window}
				for _, g := range state.Groups(p) {
					stream.Groups = append(stream.Groups, g.Name())
				}
				found[s.Partition(p)] = stream
			}
			mu.Unlock()
			answered(nil)
		})
	}
}
