package ops

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
)

// appendMoveLosses appends a finding for each key from which a Redis transaction may have removed a message without
// storing it elsewhere. These belong to no group or queue.
func (c *checkup) appendMoveLosses(ctx context.Context, found []finding) ([]finding, error) {
	if c.Name != "" {
		return found, nil
	}
	keys, err := broker.AwaitValueContext(ctx, c.node.Broker().Items.InterruptedMoves)
	moves := map[string]int64{}
	for _, key := range keys {
		moves[key]++
	}
	for key, n := range moves {
		found = append(found, finding{loss, n, fmt.Sprintf("the Redis key %q may have lost %d (a MULTI was interrupted between a removal and a later write)", key, n)})
	}
	return found, err
}
