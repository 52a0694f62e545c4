package coordinator

import (
	"iter"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// Catalog tells the coordinator which topics were deleted. Its methods may be called from any
// goroutine.
type Catalog interface {
	// Gone calls done with the ids that belong to deleted topics. An id that was never assigned
	// is not included.
	Gone(ids []record.TopicID, done func(gone []record.TopicID))
}

// Definitions gives groups access to topics and settings. Its methods may be called from any
// goroutine.
type Definitions interface {
	// Topic and Topics return topics as Kafka clients see them; Topic returns nil for an
	// unknown name.
	Topic(name string) *shard.Topic
	Topics() iter.Seq[*shard.Topic]
	GroupConfig(id string) dynamic.GroupConfig
	// OffsetsRefusal returns an error if a mirror would bring back a group's deleted offsets in a topic.
	OffsetsRefusal(group string, t *shard.Topic) error
}

// Shard is the part of *shard.Shard that groups and transactions use. Its methods may be called
// from any goroutine.
type Shard interface {
	// Leads reports whether this node leads the shard, Term the current term, and Closed
	// whether the node is closing.
	Leads() bool
	Term() record.Term
	Closed() bool
	// Post runs fn on the shard's loop.
	Post(fn func())
	// ProposeOwn proposes one of the broker's own commands; see shard.Proposer.
	ProposeOwn(kind shard.Kind, body []byte, done func(result any, err error))
	// ProposeWith proposes a client's command, if this node leads.
	ProposeWith(kind shard.Kind, body []byte, result any, done func(result any, err error))
}

// Coordinator coordinates the consumer groups and transactions of a node. All methods
// may be called from any goroutine.
type Coordinator struct {
	node        *shard.Node
	catalog     Catalog
	definitions Definitions
	settings    group.Settings
	ids         producerIDs
}

// New returns a coordinator, which has no shards yet, and its internal API. s holds the
// settings of its groups.
func New(n *shard.Node, catalog Catalog, d Definitions, s group.Settings) (*Coordinator, Hooks) {
	c := &Coordinator{node: n, catalog: catalog, definitions: d, settings: s}
	n.RegisterQuery(func() shard.Query { return &surveyQuery{co: c} })
	n.RegisterQuery(func() shard.Query { return new(logStartsQuery) })
	n.RegisterQuery(func() shard.Query { return &summaryQuery{co: c} })
	n.RegisterQuery(func() shard.Query { return new(outcomesQuery) })
	n.RegisterQuery(func() shard.Query { return &openQuery{co: c} })
	return c, Hooks{c}
}

// Hooks is the coordinator's internal API for the shards, the metadata group and
// package broker.
type Hooks struct{ c *Coordinator }

// Components returns the parts of a shard that hold its groups and transactions.
func (h Hooks) Components(s *shard.Shard) []shard.Component {
	return []shard.Component{newGroups(h.c, s), newTxns(h.c, s.ID(), s)}
}

// groupsIn returns the groups of a data shard, or nil for the Home of a node without a catalog.
func (co *Coordinator) groupsIn(id record.ShardID) *groups {
	if s := co.node.Shard(id); s != nil {
		return s.Component(shard.KindGroup).(*groups)
	}
	return nil
}

func (co *Coordinator) txnsIn(id record.ShardID) *txns {
	return co.node.Shard(id).Component(shard.KindTxn).(*txns)
}

// TopicDeleted makes every shard drop the offsets of a deleted topic.
func (h Hooks) TopicDeleted(id record.TopicID) {
	n := h.c.node
	for _, at := range n.Shards() {
		if s := n.Shard(at); s.Group() != nil {
			s.Post(func() { h.c.groupsIn(at).dropOffsets([]record.TopicID{id}) })
		}
	}
}

// Join implements shard.Transactions.
func (h Hooks) Join(c *txn.Add, done func(number uint64, err error)) {
	h.c.join(h.c.forwardTo(shard.NoClient, c.ID), c, done)
}

// EndWaits fails all waiting requests, mainly joins and syncs, with ErrClosed, so that
// shutdown need not wait for them. It returns at once and does not affect later
// requests.
func (co *Coordinator) EndWaits() {
	for _, id := range co.node.Shards() {
		if s := co.node.Shard(id); s.Group() != nil {
			s.Post(func() {
				co.groupsIn(id).failWaiters(replica.ErrStopped)
				co.txnsIn(id).failWaiters(replica.ErrStopped)
			})
		}
	}
}

// onLeader runs fn on a shard's loop, or calls refused() if this node is closing or does not
// lead the shard.
func onLeader(s Shard, fn func(), refused func(error)) {
	if s.Closed() {
		refused(replica.ErrStopped)
		return
	}
	s.Post(func() {
		if !s.Leads() {
			refused(replica.ErrNotLeader)
			return
		}
		fn()
	})
}

// Limits.
const (
	// producerIDBlock is how many producer ids a node takes at a time.
	producerIDBlock = 1000
	// maxProducerIDWaiters bounds the requests waiting for the next block.
	maxProducerIDWaiters = 1 << 16
	// waitingInterval is the heartbeat interval of a member that waits for other members to
	// release partitions. It is short because no consumer reads a released partition until the
	// waiting member's next heartbeat.
	waitingInterval = 100 * time.Millisecond
	// minReplanInterval is the minimum time between two assignor runs caused by topic changes
	// that do not affect the group.
	minReplanInterval = 250 * time.Millisecond
	// patternRefresh is how often subscription patterns are resolved again, to pick up changed
	// permissions.
	patternRefresh = time.Minute
	// endTimeout is how long an EndTransaction waits for its decision to be
	// applied.
	endTimeout = 5 * time.Second
	// sweepBatch is how many open transactions a leader asks the coordinators about at a time.
	sweepBatch = 256
	// The commits in other nodes' partitions are checked for missed records after missedCheckDelay, or once
	// missedCheckBatch of them are waiting.
	missedCheckDelay = time.Second
	missedCheckBatch = 1 << 14
	// missedClockMargin allows for the difference between two shards' log times, in ms. Kafka Streams deletes
	// records right after it has committed them, which must not look like a loss.
	missedClockMargin = 500
)
