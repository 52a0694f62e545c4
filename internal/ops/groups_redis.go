package ops

import (
	"context"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// redisGroups measures the groups of a stream.
func (m *Meter) redisGroups(ctx context.Context, b *broker.Broker, log *shard.Partition) ([]Group, error) {
	if log.Topic() == nil {
		return nil, nil
	}
	all, err := broker.AwaitValueContext(ctx, func(done func([]Group, error)) {
		var found []Group
		b.RedisGroups.Inspect(log, func(groups []*redisstream.Group, ends shard.Ends) {
			for _, g := range groups {
				found = append(found, redisGroup(log, g, ends))
			}
		}, func(err error) { done(found, err) })
	})
	if errors.Is(err, redisstream.ErrUnknown) { // the stream was just deleted
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	entries, err := log.Replica().CountEntries()
	if errors.Is(err, broker.ErrUnknownPartition) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for i := range all {
		at := &all[i].Positions[0]
		at.Lag = entries.From(record.Offset(at.At))
		m.complete(b, &all[i])
	}
	return all, nil
}

// redisGroup copies a Redis group's state, but does not compute its lag. It must run on the
// event loop of the group's shard.
func redisGroup(log *shard.Partition, from *redisstream.Group, ends shard.Ends) Group {
	t, next := log.Topic(), max(from.Position().Next, ends.LogStartOffset)
	g := Group{GroupID: GroupID{Tenant: t.Tenant, Name: from.Name(), Stream: t.Name, Partition: log.Number()}, Kind: Redis, Leader: log.Leader()}
	g.Positions = []Position{{
		Topic: t.Name, Number: log.Number(), Log: log, Start: int64(ends.LogStartOffset), At: int64(next), End: int64(ends.High),
		Pending: int64(from.Pending()),
	}}
	for _, c := range from.Consumers() {
		g.Members = append(g.Members, Member{ID: c.Name(), Client: c.Name(), Pending: c.Pending(), Seen: time.UnixMilli(int64(c.Seen()))})
	}
	return g
}
