package queues

import (
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Queues are the queues of a node. All methods may be called from any goroutine.
type Queues struct {
	// epochOf is set by Hooks.UseEpochs.
	epochOf func(*shard.Topic) uint64

	node        *shard.Node
	definitions Definitions
	sns         SNS
	// consumerTimeout is the default for queues without their own; 0 means no limit.
	consumerTimeout time.Duration
	budget          *budget.Budget // nil: deliveries reserve no memory
	// opened counts the sessions that were opened.
	opened atomic.Uint64
}

// New returns a node's Queues, which has no shards yet, and its hooks for other packages.
// consumerTimeout is how long a session may hold a record of a queue without its own timeout; 0
// means no limit. Deliveries reserve memory from b, which may be nil.
func New(n *shard.Node, d Definitions, consumerTimeout time.Duration, b *budget.Budget) (*Queues, Hooks) {
	x := &Queues{node: n, definitions: d, consumerTimeout: consumerTimeout, budget: b}
	n.RegisterQuery(func() shard.Query { return &appendTimeQuery{queues: x} })
	n.RegisterQuery(func() shard.Query { return &refusalQuery{queues: x} })
	return x, Hooks{x}
}

// Hooks holds the methods that the shards, the metadata group, SNS and package
// broker call.
type Hooks struct{ x *Queues }

// Component returns the part of a shard that holds its queues.
func (h Hooks) Component(s *shard.Shard) shard.Component {
	return newShardQueues(h.x, s, h.x.node.Clock, h.x.node.Log)
}

func queuesIn(s *shard.Shard) *shardQueues { return s.Component(shard.KindLease).(*shardQueues) }

// Shown is called on the metadata group's loop when a queue or its new settings become visible.
// settings is in encoded form. Shown sets a timer if the queue expires.
func (h Hooks) Shown(t *shard.Topic, settings []byte) {
	h.x.watchExpiry(h.x.of(t.Partitions[0]), settings)
}

// PoliciesChanged applies the current policies to a topic's partition that is consumed as a
// queue. It calls settings() only if the partition is consumed that way.
func (h Hooks) PoliciesChanged(p *shard.Partition, settings func() *QueueSettings) {
	q := h.x.of(p)
	if q.Settings() == nil {
		return // not yet consumed as a queue
	}
	s := settings()
	q.owner.shard.Post(func() { q.owner.changeSettings(q, s) })
}

// Connect must be called before the first message is routed.
func (h Hooks) Connect(s SNS) { h.x.sns = s }

// Of returns the Queue handle of a partition.
func (h Hooks) Of(p *shard.Partition) *Queue { return h.x.of(p) }

// OfTopic returns the target of messages for a topic: the queue, or the
// partition that the key hashes to.
func (h Hooks) OfTopic(t *shard.Topic, key []byte) *Queue { return h.x.ofTopic(t, key) }

func (x *Queues) of(p *shard.Partition) *Queue { return queueOf(p, queuesIn(x.node.Shard(p.Shard()))) }

func (x *Queues) ofTopic(t *shard.Topic, key []byte) *Queue {
	p := t.Partitions[0]
	if n := len(t.Partitions); n > 1 {
		if i := int(topic.SlotOf("", string(key))) % n; !t.Resting(int32(i)) { // partition 0 always has an open Kinesis shard
			p = t.Partitions[i]
		}
	}
	return x.of(p)
}

func queueOf(p *shard.Partition, of *shardQueues) *Queue {
	return p.Queue(func() shard.Listener { return &Queue{part: p, owner: of} }).(*Queue)
}
