package topics

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// TopicExpiry returns a topic's Redis TTL. It returns nil if there is none, if the principal may not describe the
// topic, or if its shard does not answer.
func (o *Operator) TopicExpiry(ctx context.Context, t *shard.Topic) *apitypes.Expiry {
	if o.Authorize(access.Describe, access.Topic, t.Name) != nil {
		return nil
	}
	return describeExpiry(o.redisState(ctx, t), t.Name)
}

// ExpiryWarnings warns if a Redis TTL will delete an object in the trash again, once it is restored under a name.
func (o *Operator) ExpiryWarnings(ctx context.Context, t *shard.Topic, name string) []string {
	state := o.redisState(ctx, t)
	if state.Expired { // only of a Redis stream: a restore cancels that of another topic
		return []string{"its Redis TTL has passed, so the restored stream is deleted permanently at once"}
	}
	if e := describeExpiry(state, name); e != nil {
		return []string{e.String()}
	}
	return nil
}

// redisState returns the state that holds a topic's TTL, or the zero value if the shard does not answer. Only a topic
// with one partition takes a TTL, so it is in the first partition, also after others were added.
func (o *Operator) redisState(ctx context.Context, t *shard.Topic) redisstream.Stream {
	if t.Definition != nil && !t.Definition.IsStream() {
		return redisstream.Stream{}
	}
	ctx, cancel := o.broker.WithTimeout(ctx, ops.RecountTime)
	defer cancel()
	info, err := ops.InspectStream(ctx, o.broker, t.Partitions[0], redisgroups.Selection{})
	if err != nil {
		return redisstream.Stream{}
	}
	return info.State
}

func describeExpiry(state redisstream.Stream, key string) *apitypes.Expiry {
	if state.Expires == 0 {
		return nil
	}
	if quoted := strconv.Quote(key); quoted != `"`+key+`"` || strings.ContainsAny(key, " '") {
		key = quoted
	}
	return &apitypes.Expiry{At: time.UnixMilli(min(int64(state.Expires), latestJSONTime)).UTC(), Cancel: "PERSIST " + key}
}
