// Package redisgroups runs the state of package state/cursor in the shards of a node.
//
// Apply sees no records. So the node of a consumer reads the entries first, from where the
// group will be once its deliveries under way are committed, and proposes them; apply
// decides which of them the consumer gets. Many consumers share a commit this way. Where
// consumers at other nodes take entries meanwhile, a node offers more than was asked for,
// so that enough are left (deliver.go).
//
// Consumers that wait for entries form a wait list: an append wakes the first, which
// wakes the next if it leaves entries unread (wait_list.go).
package redisgroups
