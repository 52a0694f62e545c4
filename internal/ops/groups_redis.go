package ops

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/lag"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// InspectStream waits for a copy of a Redis stream's state.
func InspectStream(
	ctx context.Context, b *broker.Broker, log *shard.Partition, what redisgroups.Selection,
) (*redisgroups.StreamInfo, error) {
	return broker.AwaitValueContext(ctx, func(done func(*redisgroups.StreamInfo, error)) { b.RedisGroups.Inspect(log, what, done) })
}

// RedisGroups measures the groups of a stream.
func (m *Meter) RedisGroups(ctx context.Context, b *broker.Broker, log *shard.Partition) (all []Group, _ error) {
	t := log.Topic()
	if t == nil {
		return nil, nil
	}
	info, err := InspectStream(ctx, b, log, redisgroups.Selection{AllGroups: true, Consumers: true, MaxEntries: 1, MaxTotal: math.MaxInt32})
	if errors.Is(err, redisstream.ErrUnknown) { // the stream was just deleted
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var next []record.Offset
	for i := range info.Groups {
		g := redisGroup(log, &info.Groups[i], &info.Ends)
		p := &g.Positions[0]
		if err := p.measure(ctx, b); err != nil {
			return nil, err
		}
		p.At = max(p.At, p.Start)
		if first := info.Groups[i].Entries; len(first) > 0 {
			g.PendingFor, g.PendingOwner = m.pendingFor(b, log, &first[0], info.Start), first[0].Owner
			g.PendingTrimmed = info.Trimmed(&first[0].PendingEntry)
		}
		all, next = append(all, g), append(next, record.Offset(p.At))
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
		all[i].Compacted = entries.From[i] > 0 && (next[i] < entries.CompactedBelow || t.Settings.Compact)
		m.complete(b, &all[i])
	}
	return all, nil
}

// pendingFor returns how long an entry has been pending. Only its last delivery is recorded, so an entry that was
// claimed or released counts from its append. Otherwise one that fails at each consumer would always look new.
func (m *Meter) pendingFor(
	b *broker.Broker, log *shard.Partition, e *redisgroups.PendingEntry, start record.Offset,
) (waited time.Duration) {
	if e.Delivered > 0 {
		waited = max(m.Now().Sub(TimeOf(e.Delivered)), 0)
	}
	if e.Count > 1 || e.Delivered == 0 {
		age, _ := m.Age(b.QueueOf(log), max(e.Offset, start)) // the time of its delivery is a lower bound
		waited = max(waited, age)
	}
	return waited
}

// redisGroup describes a Redis group, whose one position has yet to be measured.
func redisGroup(log *shard.Partition, from *redisgroups.GroupInfo, ends *redisstream.Ends) Group {
	t := log.Topic()
	g := Group{GroupID: GroupID{Tenant: t.Tenant, Name: from.Name, Stream: t.Name, Partition: log.Number()}, Kind: Redis, Leader: log.Leader()}
	p := Position{Topic: t.Name, Number: log.Number(), Log: log, Pending: int64(from.Pending), MissedAt: TimeOf(from.Missed.At)}
	p.Start, p.End = int64(ends.Start), int64(ends.End)
	p.facts = lag.Partition{
		Committed: int64(max(from.Position.Unread(ends), from.Missed.CountedTo)),
		Start:     p.Start,
		End:       p.End,
		Counted:   from.Missed.Count,
	}
	g.Positions = []Position{p}
	for _, c := range from.Consumers {
		g.Members = append(g.Members, Member{ID: c.Name, Client: c.Name, Pending: c.Pending, Seen: time.UnixMilli(int64(c.Seen))})
	}
	return g
}
