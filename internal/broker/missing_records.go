package broker

import (
	"context"
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// A shard's replicated state says which offsets of a partition hold records, so a replica can find out
// by itself that its store lacks some. Unlike a comparison with other replicas, that also finds a gap
// that was copied to all of them.

// MissingRecords describes records of one partition that this node should have, and does not.
// Readers skip them without an error.
type MissingRecords struct {
	// Partition names the partition for an operator.
	Partition string
	store.Missing
}

// FindMissingRecords checks this node's replicas. It cannot check records that are evicted, that compaction
// may have removed or that a mirror has copied, nor a queue with priorities or with records that were
// settled out of order. It reads no file, and blocks until the shards have answered or ctx ends. With an
// error it returns the findings of the other shards.
func (b *Broker) FindMissingRecords(ctx context.Context) (all []MissingRecords, err error) {
	for _, id := range b.node.LocalShards() {
		found, failed := b.findMissingIn(ctx, b.node.Shard(id))
		all, err = append(all, found...), errors.Join(err, failed)
	}
	return all, err
}

func (b *Broker) findMissingIn(ctx context.Context, s *shard.Shard) ([]MissingRecords, error) {
	ranges, err := AwaitValueContext(ctx, func(done func([]gaplessRange, error)) {
		s.Post(func() { done(b.gaplessRanges(s), nil) })
	})
	if err != nil || len(b.missingFrom(ranges)) == 0 {
		return nil, err
	}
	// A snapshot lacks the records that its source has deleted, compacted or settled since its index.
	// So a gap counts only in a replica that has caught up, and whose state stands still meanwhile.
	if err := AwaitContext(ctx, func(done func(error)) { b.node.ReadBarrier(s.ID(), done) }); err != nil {
		return nil, err
	}
	return AwaitValueContext(ctx, func(done func([]MissingRecords, error)) {
		s.Post(func() { done(b.missingFrom(b.gaplessRanges(s)), nil) })
	})
}

// gaplessRange says that each offset in [from, next) of a partition belongs to a batch.
type gaplessRange struct {
	partition  record.PartitionID
	from, next record.Offset
}

// gaplessRanges returns the ranges of a shard's replica. It is called on the shard's loop.
func (b *Broker) gaplessRanges(s *shard.Shard) (all []gaplessRange) {
	if s.Remote() {
		return nil
	}
	for _, p := range s.Partitions() {
		st := p.LastReplica().State()
		from := max(st.LogStart(), st.Compaction().Below, st.Copied().End)
		if st.Settings().Lease != "" {
			from = max(from, b.QueueOf(p).UnsettledTail())
		}
		if from < st.HighWatermark() {
			all = append(all, gaplessRange{p.ID(), from, st.HighWatermark()})
		}
	}
	return all
}

func (b *Broker) missingFrom(ranges []gaplessRange) (all []MissingRecords) {
	for _, r := range ranges {
		if m := b.opts.Store.Missing(r.partition, r.from, r.next); m.Count > 0 {
			all = append(all, MissingRecords{b.node.Describe(r.partition), m})
		}
	}
	return all
}
