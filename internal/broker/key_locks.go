package broker

import (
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
		Overlap: func(node record.NodeID) { b.Items.MarkOverlap(node) },
		Absent: func(node record.NodeID, a keylocks.Absence, done func()) {
			b.Items.MarkAbsence(node, a.Disconnected, a.AnyIdle, a.ExclusiveIdle, done)
		},
	})
}
