// Package groups has the operations on Kafka's consumer groups and share groups, and on Redis's
// consumer groups: listing, creating, moving and deleting them, and settling pending entries.
//
// A group's figures come from ops.Meter, which the health checks and the metrics also use. An
// operation that changes a group first waits until this node has applied all that was committed.
package groups
