package mirrors

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Catalog is the part of the metadata that mirrors use.
type Catalog interface {
	// ChangeMirror calls done once the topic's shards have applied the change.
	ChangeMirror(c *topic.ChangeMirror, done func(*shard.Topic, error))
}

// Mirrors is the API for mirror topics. All methods may be called from any goroutine. Callbacks run on
// any goroutine, possibly before the method returns, and must not block.
type Mirrors struct {
	node     *shard.Node
	catalog  Catalog
	metadata MetadataLog
}

// New returns a node's Mirrors.
func New(n *shard.Node, c Catalog, m MetadataLog) *Mirrors {
	n.RegisterQuery(func() shard.Query { return positionsQuery{new(listQuery[Position])} })
	n.RegisterQuery(func() shard.Query { return stateQuery{new(listQuery[[]byte])} })
	n.RegisterQuery(func() shard.Query { return new(recordsQuery) })
	n.RegisterQuery(func() shard.Query { return new(logQuery) })
	return &Mirrors{node: n, catalog: c, metadata: m}
}

// Open ends the copying of a topic, aborts its open transactions, and lets clients write. It works at
// any node, and without the topic's job. Each step is logged, so after an error or a crash the topic may
// be in phase Opening, and another call continues. Errors: those of topic.ChangeMirror, shard.Proposer and
// shard.Node.Query.
func (x *Mirrors) Open(t *shard.Topic, failover bool, done func(error)) {
	enter := func(phase topic.Phase, done func(*shard.Topic, error)) {
		x.catalog.ChangeMirror(&topic.ChangeMirror{UUID: t.UUID, Job: t.Mirror.Job, Phase: phase, Failover: failover}, done)
	}
	enter(topic.Opening, func(t *shard.Topic, err error) {
		if err != nil || t.Mirror.Phase == topic.Opened {
			done(err)
			return
		}
		x.abortTransactions(t.Partitions, func(err error) {
			if err != nil {
				done(err)
				return
			}
			enter(topic.Opened, func(_ *shard.Topic, err error) { done(err) })
		})
	})
}

// abortTransactions ends the open transactions of partitions that no longer copy. Each needs a marker:
// without one, a consumer would also skip the records of a local producer that has the same id.
func (x *Mirrors) abortTransactions(parts []*shard.Partition, done func(error)) {
	x.Positions(parts, func(found []Position, err error) {
		if err != nil || fault.On(fault.OpenTransactionAfterFailover) {
			done(err)
			return
		}
		answered := shard.Gather(len(parts), done)
		for i, p := range parts {
			x.abort(p, found[i].open, answered)
		}
	})
}

func (x *Mirrors) abort(p *shard.Partition, open []topic.Transaction, done func(error)) {
	if len(open) == 0 {
		done(nil)
		return
	}
	c := topic.AbortCopied{Partition: p.ID()}
	for _, t := range open {
		marker, err := shard.ControlBatch(&shard.Mark{Producer: t.Producer, Epoch: t.Epoch}, 0, x.node.Clock.Now().UnixMilli())
		if err != nil {
			done(err)
			return
		}
		c.Markers = append(c.Markers, marker...)
	}
	x.node.Proposer(p.Shard()).Propose(shard.NoClient, shard.KindMirror, c.AppendTo(nil), func(_ any, err error) { done(err) })
}
