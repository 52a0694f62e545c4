package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

type (
	// Observer is shard.Observer.
	Observer = shard.Observer
	// GroupSurvey is coordinator.GroupSurvey.
	GroupSurvey = coordinator.GroupSurvey
)

// ElectionsWon returns how often this node has become the leader of a shard since it started.
func (b *Broker) ElectionsWon() int64 { return b.node.ElectionsWon() }

// QueueOf returns a partition as a queue, which can be browsed. It takes no lock.
func (b *Broker) QueueOf(p *shard.Partition) *queues.Queue { return b.queueHooks.Of(p) }
