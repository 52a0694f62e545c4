package metadata

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Reshard splits and merges the Kinesis shards of a topic, and answers with its new view when
// all its partitions have applied the change. Errors: ErrUnknownTopic, ErrChanged if it was
// resharded since the caller read it, ErrInvalidPartitions, ErrPolicy, ErrNotLeader, ErrBusy.
func (x *Metadata) Reshard(client shard.Client, cmd *topic.Reshard, done func(*shard.Topic, error)) {
	if err := x.askGuard(cmd.UUID, true); err != nil {
		done(nil, err)
		return
	}
	r := x.newRequest(client, 1, false, func(results []TopicResult) {
		err := results[0].Err
		if errors.Is(err, topic.ErrStale) {
			err = ErrChanged
		}
		done(results[0].Topic, err)
	})
	r.change(0, func(c *topic.Catalog) (topic.CatalogCommand, error) {
		return cmd, x.sns.CheckGrowth(c.ByUUID(cmd.UUID))
	})
}

// NextKinesisShard calls done with a topic's topic.Lineage.Next, including logged reshards that
// this node has not published yet. Errors: ErrUnknownTopic, ErrNotLeader, ErrClosed.
func (x *Metadata) NextKinesisShard(view *shard.Topic, done func(int32, error)) {
	if err := x.node.Admit(shard.ProposalOverhead); err != nil {
		done(0, err)
		return
	}
	x.machine.readBarrier(func(err error) {
		x.node.Release(shard.ProposalOverhead)
		if err != nil {
			done(0, err)
			return
		}
		switch t := x.machine.catalog.ByUUID(view.UUID); {
		case t == nil:
			done(0, topic.ErrUnknownTopic)
		case t.Lineage == nil:
			done(int32(len(t.Partitions)), nil)
		default:
			done(t.Lineage.Next(), nil)
		}
	})
}
