package broker

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/keylocks"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

func (b *Broker) openKeyLocks() {
	b.KeyLocks = keylocks.New(keylocks.Options{
		Node: b.opts.Node, Clock: b.opts.Clock,
		Others: func() []record.NodeID {
			if b.FeatureLevel() < member.Level3 {
				return nil
			}
			return b.cachedNodes(b.Metadata.Members()).others
		},
		Overlap: func(node record.NodeID, disconnected time.Duration) {
			b.opts.Logger.Warn("Redis transactions of another node may not have been isolated from this node's clients, because the two were disconnected",
				"node", uint64(node), "for", disconnected.Round(time.Millisecond))
			b.Items.MarkOverlap(node)
		},
	})
}
