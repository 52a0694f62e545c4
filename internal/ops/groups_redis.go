package ops

import (
	"context"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// inspectStream waits for a copy of a Redis stream's state.
func inspectStream(ctx context.Context, b *broker.Broker, log *shard.Partition, what redisgroups.Selection) (*redisgroups.StreamInfo, error) {
	return broker.AwaitValueContext(ctx, func(done func(*redisgroups.StreamInfo, error)) { b.RedisGroups.Inspect(log, what, done) })
}

// redisGroups measures the groups of a stream.
func (m *Meter) redisGroups(ctx context.Context, b *broker.Broker, log *shard.Partition) (all []Group, _ error) {
	if log.Topic() == nil {
		return nil, nil
	}
	info, err := inspectStream(ctx, b, log, redisgroups.Selection{AllGroups: true, Consumers: true})
	if errors.Is(err, redisstream.ErrUnknown) { // the stream was just deleted
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var next []record.Offset
	for i := range info.Groups {
		g := redisGroup(log, &info.Groups[i], &info.Ends)
		all, next = append(all, g), append(next, record.Offset(g.Positions[0].At))
	}
	entries, err := log.CountEntries(shard.CountRequest{From: next}, nil)
	if errors.Is(err, broker.ErrUnknownPartition) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for i := range all {
		all[i].Positions[0].Lag = entries.From[i]
		m.complete(b, &all[i])
	}
	return all, nil
}

// redisGroup describes a Redis group, but does not compute its lag.
func redisGroup(log *shard.Partition, from *redisgroups.GroupInfo, ends *redisstream.Ends) Group {
	t, next := log.Topic(), max(from.Position.Next, ends.Start)
	g := Group{GroupID: GroupID{Tenant: t.Tenant, Name: from.Name, Stream: t.Name, Partition: log.Number()}, Kind: Redis, Leader: log.Leader()}
	g.Positions = []Position{{
		Topic: t.Name, Number: log.Number(), Log: log, Start: int64(ends.Start), At: int64(next), End: int64(ends.End),
		Pending: int64(from.Pending),
	}}
	for _, c := range from.Consumers {
		g.Members = append(g.Members, Member{ID: c.Name, Client: c.Name, Pending: c.Pending, Seen: time.UnixMilli(int64(c.Seen))})
	}
	return g
}
