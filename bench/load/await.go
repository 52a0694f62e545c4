package load

import (
	"context"
	"fmt"
	"time"
)

// AwaitEnd returns when a topic's first partition ends at or after an offset. It asks every 10 ms, on one
// connection, so that asking adds little to the server's CPU time.
func AwaitEnd(ctx context.Context, addr, topic string, offset int64) error {
	c, err := Security{}.dial(addr)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		ends, err := c.endOffsets(topic, 0, 1)
		if err != nil || ends[0] >= offset {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%s has %d of %d records: %w", topic, ends[0], offset, ctx.Err())
		}
	}
}
