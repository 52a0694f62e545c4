package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/topics"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// This file holds the operations on the consumers and pending entries of Redis groups.

// errNeedsStream is returned when an operation for Redis groups is requested on another kind of
// group.
var errNeedsStream = ops.Errorf(ops.Invalid, "only Redis groups have this operation: name the group's stream")

// PendingEntries returns up to limit pending entries of a Redis group, starting at the id from,
// which may be "".
func (o *Operator) PendingEntries(ctx context.Context, ref ops.GroupRef, from string, limit int) ([]apitypes.PendingEntry, error) {
	if ref.Stream == "" {
		return nil, errNeedsStream
	}
	first, err := topics.ParseEntryID(cmp.Or(from, "0"))
	if err != nil {
		return nil, err
	}
	g, err := o.Group(ctx, ref)
	if err != nil {
		return nil, err
	}
	log := g.Positions[0].Log
	info, err := ops.InspectStream(ctx, o.broker, log, redisgroups.Selection{Group: &g.Name, From: first, MaxEntries: limit, MaxTotal: limit})
	if err != nil {
		return nil, err
	}
	all := []apitypes.PendingEntry{}
	for i := range info.Groups { // none if the group was just deleted
		for _, e := range info.Groups[i].Entries {
			shown := apitypes.PendingEntry{ID: topics.FormatEntryID(e.ID), Offset: int64(e.Offset), Consumer: e.Owner, Deliveries: e.Count}
			if e.Delivered != 0 {
				shown.Delivered = time.UnixMilli(int64(e.Delivered)).UTC()
			}
			all = append(all, shown)
		}
	}
	return all, nil
}

// AckEntries acknowledges entries of a Redis group, and returns how many of them were pending.
func (o *Operator) AckEntries(ctx context.Context, ref ops.GroupRef, entries apitypes.EntryIDs) (int64, error) {
	g, ids, err := o.groupAndIDs(ctx, ref, entries)
	if err != nil {
		return 0, err
	}
	result, err := o.proposeToStream(ctx, g.Positions[0].Log, &redisstream.Ack{In: redisAddress(g), IDs: ids})
	n, _ := result.(int)
	return int64(n), err
}

// ClaimEntries gives pending entries to a consumer, which is created if necessary, and returns
// how many it received. Their delivery counts do not change.
func (o *Operator) ClaimEntries(ctx context.Context, ref ops.GroupRef, claim apitypes.Claim) (int64, error) {
	if claim.Consumer == "" {
		return 0, ops.Errorf(ops.Invalid, "name the consumer that receives the entries")
	}
	g, ids, err := o.groupAndIDs(ctx, ref, claim.EntryIDs)
	if err != nil {
		return 0, err
	}
	c := &redisstream.Claim{In: redisAddress(g), Consumer: claim.Consumer, Redelivery: redisstream.Redelivery{Count: redisstream.CountSame}}
	for _, id := range ids {
		c.Entries = append(c.Entries, redisstream.Run{ID: id, Offset: -1, N: 1})
	}
	result, err := o.proposeToStream(ctx, g.Positions[0].Log, c)
	claimed, _ := result.([]redisstream.PendingEntry)
	return int64(len(claimed)), err
}

// groupAndIDs finds a Redis group, and parses the ids of a request about its entries.
func (o *Operator) groupAndIDs(ctx context.Context, ref ops.GroupRef, entries apitypes.EntryIDs) (*ops.Group, []record.EntryID, error) {
	if ref.Stream == "" {
		return nil, nil, errNeedsStream
	}
	if len(entries.IDs) == 0 || len(entries.IDs) > redisstream.MaxIDs {
		return nil, nil, ops.Errorf(ops.Invalid, "give 1 to %d entry ids", redisstream.MaxIDs)
	}
	ids := make([]record.EntryID, len(entries.IDs))
	for i, text := range entries.IDs {
		var err error
		if ids[i], err = topics.ParseEntryID(text); err != nil {
			return nil, nil, err
		}
	}
	g, err := o.currentGroup(ctx, ref)
	return g, ids, err
}

// DeleteGroupConsumer deletes a consumer of a Redis group. Unlike XGROUP DELCONSUMER, it fails
// with Conflict if it finds pending entries, which would never be delivered again.
func (o *Operator) DeleteGroupConsumer(ctx context.Context, ref ops.GroupRef, consumer string) error {
	if ref.Stream == "" {
		return errNeedsStream
	}
	g, err := o.currentGroup(ctx, ref)
	if err != nil {
		return err
	}
	switch i := slices.IndexFunc(g.Members, func(m ops.Member) bool { return m.ID == consumer }); {
	case i < 0:
		return ops.Errorf(ops.NotFound, "no consumer '%s' in group '%s'", consumer, g.GroupID)
	case g.Members[i].Pending > 0:
		return ops.Errorf(ops.Conflict, "the consumer '%s' has pending entries: claim or acknowledge them first", consumer)
	}
	_, err = o.proposeToStream(ctx, g.Positions[0].Log, &redisstream.Join{In: redisAddress(g), Consumer: consumer, Leave: true})
	return err
}

// redisAddress returns how commands name a Redis group.
func redisAddress(g *ops.Group) redisstream.In {
	return redisstream.In{Partition: g.Positions[0].Log.ID(), Group: g.Name}
}

// proposeToStream commits a command of package redisstream, and returns its result.
func (o *Operator) proposeToStream(ctx context.Context, log *shard.Partition, c redisstream.Command) (any, error) {
	result, err := broker.AwaitValueContext(ctx, func(done func(any, error)) {
		o.broker.RedisGroups.Propose(shard.ClientOf(ctx), log, nil, c, done)
	})
	if errors.Is(err, redisstream.ErrName) || errors.Is(err, redisstream.ErrTooMany) {
		err = ops.Errorf(ops.Invalid, "%w", err)
	}
	return result, err
}
