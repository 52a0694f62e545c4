package topics

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// latestJSONTime is the end of the year 9999, in ms since the Unix epoch. RFC 3339 has no later time.
const latestJSONTime = 253_402_300_799_000

// SortedSets returns the Redis sorted sets that the principal may describe, sorted by name. It
// fails if a remote shard does not answer, since that shard's sets are unknown.
func (o *Operator) SortedSets(ctx context.Context) ([]apitypes.SortedSet, error) {
	all := []apitypes.SortedSet{}
	if cmp.Or(o.Tenant, metadata.DefaultTenant) != metadata.DefaultTenant { // Redis clients use only that vhost
		return all, nil
	}
	if err := ops.RefreshShards(ctx, o.broker).Err(); err != nil {
		return nil, err
	}
	sets, err := o.broker.Items.SortedSets()
	if err != nil {
		return nil, err
	}
	for i := range sets {
		s := &sets[i]
		if s.Tenant != "" || o.Authorize(access.Describe, access.Topic, s.Name) != nil {
			continue
		}
		x := apitypes.SortedSet{Members: s.Set.Len, Bytes: s.Set.Bytes, LimitBytes: item.MaxSetBytes}
		x.Name, x.NameBase64 = binaryName(s.Name)
		x.Mirrored = o.broker.Items.MirrorRefusal(&s.Item) != nil
		if s.Ends != 0 {
			x.Expires = new(time.UnixMilli(min(int64(s.Ends), latestJSONTime)).UTC())
		}
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b apitypes.SortedSet) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}
