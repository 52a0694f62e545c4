package ops

import (
	"context"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
)

// appendMoveLosses appends a finding for each key from which a Redis transaction may have removed a message without
// storing it elsewhere, and for each moment at which transactions may have been left incomplete. These belong to no
// group or queue.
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
	return found, err
}
