// Package transport carries messages between the nodes of a cluster. Peers is the transport of
// package replica; it also carries the broker's messages and admits new nodes.
//
// The sender dials. A connection carries messages one way, and a pair of nodes has up to eight
// connections: votes and heartbeats, the log, the broker's messages (the "work" connection) and
// snapshots each have their own, so that none waits behind another. Within a connection the
// groups take turns, a frame each, so an entry of a hundred megabytes does not block other
// groups.
//
// Sending never blocks. When a queue is full the message is dropped, and Raft recovers from the
// loss. A broker's message is refused instead, so that its sender can resend it.
//
// All connections are TLS 1.3, and both sides present certificates from the cluster's own
// certificate authority. The certificates do not expire, since a wrong clock must not stop a
// cluster; the table of members (state/member) revokes them.
package transport
