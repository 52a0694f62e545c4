package broker

import "time"

// Now returns cluster time. Whatever is stored must be dated by it and not by the machine's clock,
// which may be wrong.
func (b *Broker) Now() time.Time { return b.node.Clock.Now() }

// TimeInDoubt reports whether deletions that go by the clock must wait. The caller reads the clock
// first; see replica.Host.TimeInDoubt.
func (b *Broker) TimeInDoubt() bool { return b.opts.Host.TimeInDoubt() }
