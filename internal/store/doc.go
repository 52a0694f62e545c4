// Package store is the durable log of one node: the Raft logs of all its groups and the records
// of all its partitions (docs/format).
//
// Data is written once, to the WAL that all groups share (package wal). Applying an entry
// yields runs, each of which locates consecutive records of one partition. A sealed WAL file
// whose entries are all applied is already a level 0 segment, read through its run index
// (package segment). Rewrite turns such files into sorted level 1 files when worthwhile; files
// without live records return to the WAL's pool. A checkpoint (package checkpoint) stores one
// consistent cut of applied indexes, state pages and the set of files.
//
// The store is passive. Flush, Checkpoint, Rewrite and ReadAhead run on the caller's goroutine,
// so that a simulator controls every step; Run drives the background work.
//
// # Compaction
//
// The state machine calls SetCompaction to say how far a partition may be compacted. These
// invariants hold on every member at all times, including after a crash:
//
//   - A record is either unchanged at its offset or absent. Batches keep their offset
//     range.
//   - A record is absent only if it is below a Compaction.Below set by an applied
//     entry, and so is a later record with its key; or if its transaction was aborted;
//     or if it is a tombstone, or the commit marker of a transaction with no records
//     left, that became compactable at least DeleteRetention ago; or if it has no key.
//   - This holds even without replay: the durable checkpoint covers the record that
//     supersedes an absent one.
//   - Compaction changes neither bounds nor replicated state (log start offsets,
//     watermarks, epochs, aborted transactions). Members compact independently; to
//     compare them, compare each key's last record below the smallest Below, ignoring
//     tombstones, and everything above the largest.
//
// # Settled records
//
// SetSettled marks a partition as a queue that need not keep settled records. Rewrites then
// drop the records that are settled according to the durable checkpoint. The other invariants
// of compaction apply; a partition's last record and transaction markers are kept.
//
// # Evicted records
//
// SetLocalStart removes this node's copy of records that are in object storage (ADR 49). Reads
// skip absent records, as compaction requires. So a partition must have no other gap from its local
// log start offset on, and every read or search below that offset fails with ErrNotLocal.
//
// # Tiered records
//
// Export encodes a range of a partition as an object for the bucket (package bucket). Tiered reads
// a partition across its objects and the local files. It gets the objects' blocks from the node's
// Cold, which loads them and caches them (package blockcache).
//
// # Damage
//
// Damage lists the files in which a reader, a rewrite, Scrub or Open has found damage. A
// damaged file is never patched; it is emptied and freed (ADR 39):
//
//  1. Rewrite inspects the file, and lists the spans that cannot be read as DamagedRanges.
//  2. The caller replaces each of them through a Repair.
//  3. Rewrite moves the remaining spans to a new file.
//  4. A checkpoint frees the file. For a WAL file the caller first calls RetireDamaged and
//     compacts its logs as far as CompactAtLeast says.
//
// Damage in the checkpoint's database, and damage that Open refuses, cannot be repaired here.
// Locked.SetAside lets a member of a cluster start again with an empty store.
//
// # Dropped groups
//
// DropGroup removes a replica from the node, and ReviveGroup starts another of the same group
// (ADR 54). Unlike DropPartition, this leaves no tombstone, because the same records may come back.
//
// # Order
//
// A file is live while it holds an entry above its group's durable checkpoint or compacted
// index, a live run, or runs that are not yet indexed durably. The order is always: run index
// synced, checkpoint synced, Raft log compacted, file freed.
package store
