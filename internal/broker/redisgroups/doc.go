// Package redisgroups runs the consumer groups of Redis streams (package state/redisstream) in
// the shards of a node.
//
// Apply cannot read records. So a consumer's node first reads the entries, from the position
// that the group will have once its deliveries in flight are committed, and proposes them;
// Apply decides which of them the consumer gets. Many consumers share a commit this way. If
// consumers at other nodes compete for the same entries, a node proposes more entries than were
// requested, so that enough are left for its own consumer (deliver.go).
//
// Consumers that wait for entries form a wait list. An append wakes the first consumer, which
// wakes the next one if it leaves entries unread (wait_list.go).
package redisgroups
