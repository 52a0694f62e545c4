package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// ErrUpgradeUnfinished refuses an operation that needs a higher feature level than the
// cluster has; nothing happened.
var ErrUpgradeUnfinished = shard.ErrUpgradeUnfinished

// FeatureLevel returns the logged feature level, which may be lower than the program's. It takes
// no lock.
func (b *Broker) FeatureLevel() uint32 { return b.node.FeatureLevel() }

// RequireLevel calls done(nil) once the feature level is at least level. A single node raises
// the level first; a cluster whose upgrade is not final answers ErrUpgradeUnfinished. See
// shard.Node.RequireLevel.
func (b *Broker) RequireLevel(level uint32, done func(error)) { b.node.RequireLevel(level, done) }

// Has reports whether the logged feature level has a capability. It takes no lock, and never raises the level.
func (b *Broker) Has(c member.Capability) bool { return b.node.Has(c) }
