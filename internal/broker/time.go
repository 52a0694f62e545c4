package broker

import "time"

// Now returns cluster time. Whatever is stored must be dated by it and not by the machine's clock,
// which may be wrong.
func (b *Broker) Now() time.Time { return b.node.Clock.Now() }
