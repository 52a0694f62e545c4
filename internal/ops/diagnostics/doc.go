// Package diagnostics lets an administrator look inside running nodes: it takes Go's profiles, keeps the recent log,
// and gathers a debug bundle from all nodes. Package nodereport decides what a node contributes.
//
//	asked node                         each other node
//	Bundle.Write ── start ──────────▶  collects its part, a zip archive in memory
//	             ── fetch, repeated ▶  "not yet", and then the part in chunks
//
// Nothing here waits for a Raft group or a disk, so it works without a majority. Nothing here checks a permission.
// docs/adr/0102-debug-bundle.md explains how secrets and messages are kept out.
package diagnostics
