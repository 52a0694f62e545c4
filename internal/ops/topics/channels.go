package topics

import (
	"github.com/polylog-mq/polylog/internal/broker/pubsub"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Channels lists the Redis channels that the principal may describe. A pattern is listed if a
// channel of that name would be.
func (o *Operator) Channels() apitypes.Channels {
	all := apitypes.Channels{
		Channels:   []apitypes.Channel{},
		Node:       uint64(o.broker.NodeID()),
		Dropped:    map[string]int64{},
		LatestNode: map[string]uint64{},
	}
	for _, c := range o.broker.PubSub.List() {
		if r := pubsub.Resource(c.Tenant, c.Name); c.Tenant == shard.TenantKey(o.Tenant) && o.Authorize(access.Describe, r.Type, r.Name) == nil {
			name, encoded := binaryName(c.Name)
			all.Channels = append(all.Channels, apitypes.Channel{Name: name, NameBase64: encoded, Kind: c.Kind.String(), Subscribers: c.Subscribers})
		}
	}
	stats := o.broker.PubSub.Stats()
	for why, n := range stats.Dropped {
		all.Dropped[pubsub.Reason(why).String()] = n
		if node := stats.LatestNode[why]; node != 0 {
			all.LatestNode[pubsub.Reason(why).String()] = uint64(node)
		}
	}
	return all
}
