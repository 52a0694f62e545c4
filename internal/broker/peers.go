package broker

import (
	"context"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/keylocks"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/broker/pubsub"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// Links carries messages between the brokers of a cluster.
type Links = shard.Links

// Connect sets the transport to the brokers of other nodes. It must be called before
// another node gets a vote in any group. incarnation counts this node's starts, from 1.
func (b *Broker) Connect(l Links, incarnation uint64) {
	b.metadataHooks.KeepContact()
	b.PubSub.Connect(l, incarnation)
	b.KeyLocks.Connect(l, incarnation)
	b.mqttHooks.Connect(l)
	b.node.Connect(l, incarnation)
}

// MarkFirstStart declares that this node has just joined; see pubsub.Hub.MarkFirstStart.
func (b *Broker) MarkFirstStart() { b.PubSub.MarkFirstStart() }

// IncarnationTimeout is how long a node may be silent before the controller should call
// EndIncarnation for it.
const IncarnationTimeout = metadata.IncarnationTimeout

// WhileController calls run() whenever this node becomes the metadata group's leader, with a
// context that ends when the node stops leading. It returns when ctx is done and run() has
// returned.
func (b *Broker) WhileController(ctx context.Context, run func(context.Context)) {
	await := func(leads bool) {
		for changed := b.controller.Watch(); ctx.Err() == nil &&
			(b.Metadata.Controller() == b.NodeID()) != leads; changed = b.controller.Watch() {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
	for await(true); ctx.Err() == nil; await(true) {
		term, end := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { run(term) })
		await(false)
		end()
		running.Wait()
	}
}

// Linked reports a new connection to a node or, with session 0, its loss.
func (b *Broker) Linked(node record.NodeID, session uint64) {
	b.node.Linked(node, session)
	b.PubSub.Linked(node, session != 0)
	b.KeyLocks.Linked(node, session != 0)
	b.mqttHooks.LinksChanged()
}

// Stalled reports that the next messages from a node may be late; see shard.Node.Stalled.
func (b *Broker) Stalled(node record.NodeID) { b.node.Stalled(node) }

// Received handles a message that another node's broker sent through its Links.
// An error means that the message is malformed.
func (b *Broker) Received(from record.NodeID, body []byte) error {
	if pubsub.IsPeerMessage(body) {
		return b.PubSub.Received(from, body)
	}
	if keylocks.IsPeerMessage(body) {
		return b.KeyLocks.Received(from, body)
	}
	if mqttstore.IsPeerMessage(body) {
		return b.mqttHooks.Received(from, body)
	}
	return b.node.Received(from, body)
}

// HandOver transfers the leadership of a group that this node leads, without consumers
// noticing. The arguments "to" and "done" are as for replica.Group.HandOver.
func (b *Broker) HandOver(id record.ShardID, to record.NodeID, done func(error)) {
	b.node.HandOver(id, to, done)
}

// SetForwarding is shard.Node.SetForwarding.
func (b *Broker) SetForwarding(forwards bool) { b.node.SetForwarding(forwards) }

// SetAlarmedNodes is shard.Node.SetAlarmedNodes.
func (b *Broker) SetAlarmedNodes(nodes []record.NodeID) { b.node.SetAlarmedNodes(nodes) }

// SetSheddingNodes is shard.Node.SetSheddingNodes.
func (b *Broker) SetSheddingNodes(nodes []record.NodeID) { b.node.SetSheddingNodes(nodes) }

// SetFullNodes names the nodes that lack disk space; see shard.Node.SetFullNodes.
func (b *Broker) SetFullNodes(nodes []record.NodeID) { b.node.SetFullNodes(nodes) }
