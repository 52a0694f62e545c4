// Package mirrors is the broker's API for topics that are copies of another cluster's (ADR 57): it
// appends the source's batches at their offsets, reports how far partitions are copied, and opens a
// topic for clients. Package bridge/mirror decides what to copy, and when to open. For a mirror between two
// Polylogs it also reads the source's batches and state (export.go).
//
// A partition's end is the mirror's position, so records and position cannot disagree. An append is
// valid only in the epoch of its task and at the end that it expects, so a repeated one changes nothing.
package mirrors
