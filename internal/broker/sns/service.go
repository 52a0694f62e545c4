package sns

import (
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// Service is a node's API for SNS topics and subscriptions. All methods may be called from any goroutine.
type Service struct {
	// Counts is for metrics.
	Counts Counts

	node       *shard.Node
	meta       *metadata.Metadata
	group      metadata.Hooks
	queues     *queues.Queues
	queueHooks queues.Hooks
}

// Hooks implements metadata.SNS and queues.SNS.
type Hooks struct{ *Service }

// New returns a node's Service, and its hooks for the metadata and the queues.
func New(n *shard.Node, m *metadata.Metadata, group metadata.Hooks, q *queues.Queues, queueHooks queues.Hooks) (*Service, Hooks) {
	x := &Service{node: n, meta: m, group: group, queues: q, queueHooks: queueHooks}
	return x, Hooks{x}
}
