package broker

import (
	"context"
	"time"
)

// Now returns cluster time. Whatever is stored must be dated by it and not by the machine's clock,
// which may be wrong.
func (b *Broker) Now() time.Time { return b.node.Clock.Now() }

// TimeInDoubt reports whether deletions that go by the clock must wait. The caller reads the clock
// first; see replica.Host.TimeInDoubt.
func (b *Broker) TimeInDoubt() bool { return b.opts.Host.TimeInDoubt() }

// WithTimeout is context.WithTimeout for a short wait, after which the caller treats a node or a shard
// as silent. Tests supply a scheduler in which a stall of their process does not end such a wait.
func (b *Broker) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return b.opts.Scheduler.WithTimeout(ctx, d)
}
