package ops

import (
	"context"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// settingWarnings explains those settings and policies of a queue or stream that have no effect. A
// plain topic's settings need a permission of their own.
func (o *Operator) settingWarnings(ctx context.Context, t *shard.Topic) ([]string, error) {
	switch {
	case t.Definition != nil:
		return broker.AwaitValueContext(ctx, func(done func([]string, error)) {
			o.broker.Metadata.QueueWarnings(t, func(warnings []string) { done(warnings, nil) })
		})
	case o.MaySeeSettings(access.Topic, t.Name):
		return o.broker.Metadata.SettingWarnings(t), nil
	}
	return nil, nil
}
