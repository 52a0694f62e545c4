// Package pubsub delivers messages to the current subscribers of channels, on all nodes of a
// cluster (ADR 63). No message is stored, and no Raft group is involved while all nodes are connected.
//
//	Publish ── entry of the channel ──┬── local subscriptions ── Sink
//	        └─ entries of patterns ───┴── peers with subscribers ── batch ── the peer's inbox ── Sink
//
// Each node tells the others how many subscribers it has for each channel and pattern, so a
// message goes only to the nodes that want it, and counts cover the whole cluster. Until a node has
// received another's counts on the present connection, it sends that node every message.
// docs/format/pubsub.md has the messages between nodes.
//
// # Guarantees
//
//   - After Subscribe and Sync, a subscriber receives every message that is published through this
//     node or a node connected to it, or else it is dropped. After a connection has failed, it is dropped
//     when the publishing node reconnects, even after a restart, or has stayed away for absenceTimeout.
//   - A crash loses only messages for which Confirm has not returned. It costs another node its subscribers only if
//     the crashed node had published while the two were disconnected (ADR 63).
//   - A node that stops after Leave has reached a peer costs that peer no subscriber, nor does a node's first start.
//   - Messages that are published through one node arrive in that order.
//   - Publish never waits for a subscriber or a peer, and queues a bounded number of bytes.
//   - A subscriber receives a message only if its user may consume the channel at that moment.
//
// One mutex guards the hub. Sinks and Links are called with it held.
package pubsub
