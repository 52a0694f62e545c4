package broker

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// alterDelay is AlterQueue for a queue with message groups whose delay changes. As in SQS, the
// new delay also applies to the messages that are still delayed, except in a cluster whose
// upgrade is not final. A single node raises its feature level only if the queue has delayed
// messages.
func (b *Broker) alterDelay(client shard.Client, q *queues.Queue, c *metadata.QueueChange, done func(error)) {
	alter := func(retroactive bool) {
		change, settings := *c, *c.Settings
		change.Settings, settings.RetroactiveDelay = &settings, retroactive
		b.Metadata.AlterQueue(client, q.Topic(), &change, done)
	}
	if b.FeatureLevel() >= member.Level2 {
		alter(true)
		return
	}
	q.Count(func() {
		if q.Stats().Scheduled <= 0 {
			alter(false)
			return
		}
		b.RequireLevel(member.Level2, func(err error) {
			if err != nil && !errors.Is(err, ErrUpgradeUnfinished) {
				done(err)
				return
			}
			alter(err == nil)
		})
	})
}
