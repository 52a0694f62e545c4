// Package checkpoint stores a node's checkpoints in Pebble: applied indexes, pages of state,
// log start offsets and the set of files (docs/format/checkpoint.md). Each checkpoint is a
// consistent cut across these, committed as one synced batch; nothing else changes the
// database.
package checkpoint
