package ops

import (
	"context"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
)

// appendMoveLosses appends a finding for each key from which a Redis transaction may have removed a message without
// storing it elsewhere, and for each moment at which transactions may have been left incomplete or not isolated. These
// belong to no group or queue.
func (c *checkup) appendMoveLosses(ctx context.Context, found []finding) ([]finding, error) {
	if c.Name != "" {
		return found, nil
	}
	keys, err := broker.AwaitValueContext(ctx, c.node.Broker().Items.InterruptedMoves)
	if err != nil {
		return nil, err
	}
	moves := map[string]int64{}
	for _, key := range keys {
		moves[key]++
	}
	for key, n := range moves {
		found = append(found, finding{loss, n, fmt.Sprintf("the Redis key %q may have lost %d (a MULTI was interrupted between a removal and a later write)", key, n)})
	}
	splits, err := broker.AwaitValueContext(ctx, c.node.Broker().Items.InterruptedSplits)
	for _, s := range splits {
		const text = "a Redis MULTI that got no reply from node %s at %s may have run only in part (it was interrupted between its commits)"
		found = append(found, finding{loss, 0, fmt.Sprintf(text, s.Node, timeOf(s.At).UTC().Format(time.RFC3339))})
	}
	if err != nil {
		return nil, err
	}
	return c.appendOverlaps(ctx, found)
}

// appendOverlaps appends a finding for each pair of nodes whose Redis clients may not have been isolated from each other.
func (c *checkup) appendOverlaps(ctx context.Context, found []finding) ([]finding, error) {
	overlaps, err := broker.AwaitValueContext(ctx, c.node.Broker().Items.Overlaps)
	latest := map[[2]record.NodeID]record.LogTime{}
	for _, o := range overlaps {
		pair := [2]record.NodeID{min(o.Transactions, o.Clients), max(o.Transactions, o.Clients)}
		latest[pair] = max(latest[pair], o.Until)
	}
	for pair, until := range latest {
		const text = "a Redis client may have acted in the middle of another's MULTI (nodes %d and %d were disconnected until %s)"
		found = append(found, finding{loss, 0, fmt.Sprintf(text, uint64(pair[0]), uint64(pair[1]), timeOf(until).UTC().Format(time.RFC3339))})
	}
	return found, err
}
