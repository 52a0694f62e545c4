// Package relation is the pure state of the streams, tables and types that SQL declares. It
// belongs to the metadata group and knows no SQL: a definition is opaque.
//
// Each tenant has a revision. A statement is checked against one Snapshot, and its Change names
// that snapshot's revision, so it is refused if another statement came first. A Change can carry a
// command of package job, which the metadata group applies together with it. The jobs that read
// and write a relation are found with job.Snapshot.Using.
//
// State is not safe for concurrent use. A *Snapshot and a *Relation are immutable and may be
// passed to any goroutine. The formats are in docs/format/job.md.
package relation
