// Package tiers moves old records to object storage (ADR 49). Package state/tier records what is
// there, and package store reads it back.
//
// Once a second, each shard's loop looks at its partitions:
//
//   - The leader uploads: export, log Begin, mark the topic, put, log Add (upload.go).
//   - Every replica evicts its own copy of tiered records (evict.go).
//   - The leader deletes released objects, if the Guard permits it (delete.go).
//
// Producers that outrun the uploads are slowed before the disk is full (slow.go).
//
// Usage and verification cover all shards, and ask the leaders of the remote ones (queries.go).
//
// The nodes agree on the bucket through the metadata group (location.go).
//
// No loop and no lock waits for the bucket. All work is driven by the node's clock and by
// Options.Background, so a simulator controls every step. In a cluster without object storage the
// package has no timer and no goroutine.
package tiers
