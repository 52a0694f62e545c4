// Package topic is the pure state of topics and partitions: it takes a command and the log
// time, and returns effects. It uses no clock, lock or file, and nothing in it depends on map
// order.
//
// It contains two state machines:
//
//   - Catalog, in the metadata group: the topics with their settings and
//     partitions, the shard of each partition, and the definitions that the
//     data shards have yet to confirm.
//   - Partitions, in each data shard: each partition's log start and end, the
//     offset, entry id and leader epoch of its next batch, and the records
//     that retention may remove.
//
// Definitions travel from the Catalog to the shards as logged Define commands, so that a shard
// applies its entries using only its own state.
//
// Neither is safe for concurrent use: each belongs to its Raft group's loop. A *Topic and a
// *Settings are immutable, however, and may be passed to any goroutine.
package topic
