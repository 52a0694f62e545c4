package load

import (
	"context"
	"fmt"
	"time"
)

// AwaitEnd returns when a topic's first partition ends at or after an offset. It asks every 10 ms.
func AwaitEnd(ctx context.Context, addr, topic string, offset int64) error {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		end, err := endOffset(Security{}, addr, topic, 0)
		if err != nil || end >= offset {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%s has %d of %d records: %w", topic, end, offset, ctx.Err())
		}
	}
}
