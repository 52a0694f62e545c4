package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/pubsub"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/member"
)

func (b *Broker) openPubSub() {
	b.PubSub = pubsub.New(pubsub.Options{
		Clock: b.opts.Clock, Logger: b.opts.Logger, Budget: b.opts.Budget,
		Authorize: b.Authorize, AccessVersion: b.Metadata.AccessVersion,
		IsCurrent: func(who access.Principal) bool { return who.Name == "" || b.Metadata.AccessSnapshot().IsCurrent(who) },
		// Not RequireLevel: nothing is stored, so a single node need not raise its data format.
		PeersReady: func() bool { return b.FeatureLevel() >= member.Level2 },
		Alone:      func() bool { return len(b.Nodes()) <= 1 },
		IsRetired: func(id record.NodeID) bool {
			n := b.Metadata.Members().Node(id)
			return n != nil && n.Retired
		},
	})
}
