package definitions

import (
	"context"
	"encoding/hex"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// uncopied names what this cluster has and a mirror does not copy, so that a switch can warn of it without the source.
func (e *exporting) uncopied() (u source.Uncopied) {
	for _, p := range ops.AllParameters(e.broker, e.vhosts) {
		if p.Component == federation.Upstream {
			u.Upstreams = append(u.Upstreams, source.Upstream{Vhost: p.Vhost, Name: p.Name})
		}
	}
	ctx, cancel := e.broker.WithTimeout(context.Background(), surveyTime)
	defer cancel()
	// A shard that does not answer must not hold back the definitions. The mirror reports it when it reads records.
	shares, _ := broker.AwaitValueContext(ctx, func(done func([]sharegroups.Offset, error)) { e.broker.ShareGroups.SurveyShares("", done) })
	for _, s := range shares {
		if t := s.Partition.Topic(); t != nil && s.Archived > 0 {
			if a := (source.Archive{Group: s.Group, Topic: t.Name}); !slices.Contains(u.Archives, a) {
				u.Archives = append(u.Archives, a)
			}
		}
	}
	u.Deletions = withMoreDeletions(ctx, e.broker, topic.MaxCopiedHoles)
	return u
}

// withMoreDeletions returns the ids of the topics in which a partition has more deleted entries than the limit.
// It returns none if a shard does not answer.
func withMoreDeletions(ctx context.Context, b *broker.Broker, limit int64) (ids []string) {
	var parts []*shard.Partition
	for tenant := range b.Metadata.Tenants() {
		for t := range b.Metadata.TopicsOf(tenant) {
			if t.Settings.Lease == "" {
				parts = append(parts, t.Partitions...)
			}
		}
	}
	views, _ := b.AwaitViews(ctx, parts, shard.Cached)
	for i := range views {
		if v, t := &views[i], parts[i].Topic(); t != nil && int64(v.High-v.Start)-v.Len > limit {
			ids = append(ids, hex.EncodeToString(t.UUID[:]))
		}
	}
	return slices.Compact(ids)
}
