package sql

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// sampler reads the records from which an undeclared topic's columns are inferred.
type sampler struct {
	logs  *logs
	topic string
	visit func(*record.Record)
	// records and bytes are what may still be read.
	records, bytes int
}

// offsetRange is the offsets [from, to) of a partition.
type offsetRange struct{ from, to record.Offset }

func (r offsetRange) hasRecords() bool { return r.from < r.to }

// sample implements plan.Catalog.Sample. It reads a queue from its oldest message on. It reads a topic from its
// end backwards, in ranges that double, so that each partition's latest records come before the limits are reached.
func (c *caller) sample(ctx context.Context, topic string, past bool, visit func(*record.Record)) (complete bool, _ error) {
	if err := c.authorize(access.Consume, topic); err != nil {
		return false, err
	}
	l, err := c.openLogs(ctx, []string{topic}, true)
	if err != nil {
		return false, err
	}
	t, s := l.topics[topic], &sampler{logs: l, topic: topic, visit: visit, records: sampledRecords, bytes: sampledBytes}
	if past {
		s.records, s.bytes = sampledPastRecords, sampledPastBytes
	}
	unread := make([]offsetRange, len(t.Partitions))
	for p := range unread {
		bounds, _ := t.Partitions[p].LastBounds() // openLogs has renewed them
		unread[p] = offsetRange{bounds.Start, bounds.Stable}
	}
	complete = true
	// At least two offsets, because the last one may be a transaction's marker.
	for share := record.Offset(max(sampledRecords/len(unread), 2)); slices.ContainsFunc(unread, offsetRange.hasRecords); share *= 2 {
		for p, next := range unread {
			if !isQueue(t) {
				next.from = max(next.from, next.to-share)
			}
			if err := s.read(ctx, p, next); err != nil || s.full() {
				return false, err
			}
			// Only the latest records are worth a wait for the bucket, which the query itself may not need.
			if replica := t.Partitions[p].Replica(); replica != nil && min(replica.LocalStart(), next.from) > unread[p].from {
				unread[p].from, complete = replica.LocalStart(), false
			}
			unread[p].to = next.from
		}
	}
	return complete, nil
}

func (s *sampler) full() bool { return s.records <= 0 || s.bytes <= 0 }

// read visits the records of a range. Each read takes a turn, as the step of a query does.
func (s *sampler) read(ctx context.Context, partition int, offsets offsetRange) error {
	turns := s.logs.engine.turns
	return s.logs.repeatRead(ctx, s.topic, partition, offsets.from,
		offsets.to, func(from record.Offset) (next record.Offset, more bool, err error) {
			if err := acquire(ctx, turns); err != nil {
				return from, false, err
			}
			defer func() { <-turns }()
			next, err = s.logs.readRecords(s.topic, partition, from, func(r *record.Record) bool {
				if r.Offset >= offsets.to || s.full() {
					return false
				}
				s.visit(r)
				s.records, s.bytes = s.records-1, s.bytes-r.MaxSize()
				return true
			})
			return next, !s.full(), err
		})
}
