// Package mqttstore keeps what MQTT clients share between nodes: sessions, wills and retained messages. All are
// items (docs/format/mqtt.md). Subscriptions and their messages are ordinary bindings and queues.
//
// A session's item names at most one owner, and changes only by compare-and-swap:
//
//	          Connect              End                   will published,
//	no owner ---------> connected -----> being cleaned ------------------> no owner, or deleted
//	    |                                  ^             queues deleted
//	    +----------------------------------+
//	      a delayed will is due
//
// Only the owner publishes the will, and it clears the will afterwards: a crash may repeat a will, but never loses
// it. A new connection first asks the owner to finish. If the owner's node does not answer, the new connection takes
// the item and does the cleaning itself. The leader of the item's shard does the same for delayed wills, and for
// owners whose node has restarted or is considered dead.
//
// Nothing outlasts a connection for a user who cannot use it (see Rights). A will that its user may not publish stays in
// the connection's memory, and a release drops it. A release also deletes a session without queues whose user has no
// rights. When rights change, the leader releases the disconnected sessions again that this affects.
//
// The item also holds the receipts by which a message of QoS 2 is stored once (receipts.go).
//
// The item's version at Connect is the epoch of the session's exclusive consumers, with which they displace those of
// a former owner (package queues).
//
// All methods may be called from any goroutine. Their callbacks run on any goroutine, and must not block.
package mqttstore
