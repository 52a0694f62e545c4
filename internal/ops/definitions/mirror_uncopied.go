package definitions

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/ops"
)

// uncopied names what this cluster has and a mirror does not copy, so that a switch can warn of it without the source.
func (e *exporting) uncopied() (u source.Uncopied) {
	for _, p := range ops.AllParameters(e.broker, e.vhosts) {
		if p.Component == federation.Upstream {
			u.Upstreams = append(u.Upstreams, source.Upstream{Vhost: p.Vhost, Name: p.Name})
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), surveyTime)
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
	return u
}
