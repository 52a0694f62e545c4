package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"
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

// appendOverlaps appends a finding if the Redis clients of some nodes may not have been isolated from each other.
func (c *checkup) appendOverlaps(ctx context.Context, found []finding) ([]finding, error) {
	overlaps, err := broker.AwaitValueContext(ctx, c.node.Broker().Items.Overlaps)
	if len(overlaps) == 0 {
		return found, err
	}
	var pairs []string
	var latest record.LogTime
	for _, o := range overlaps {
		pairs, latest = append(pairs, fmt.Sprintf("%d and %d", uint64(o.First), uint64(o.Second))), max(latest, o.Minute)
	}
	slices.Sort(pairs)
	const text = "Redis transactions were not isolated between nodes %s, which had no connection, last at %s UTC " +
		"(if their clients share keys, writes may be lost or repeated: check those keys and the network)"
	return append(found, finding{loss, 0, fmt.Sprintf(text, strings.Join(slices.Compact(pairs), ", "), timeOf(latest).UTC().Format("15:04"))}), err
}
