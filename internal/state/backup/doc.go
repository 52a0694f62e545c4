// Package backup is the metadata group's record of the continuous backup (ADR 50): where it is
// written, its latest cut, which objects may be deleted, and whether a restored cluster is still
// paused. Package cluster/backup does the work; docs/format/backup.md has the encodings.
//
// A cut is logged before its manifest is written. So a cluster knows every manifest that it has
// written, and a manifest that it does not know proves that another cluster uses its timeline.
package backup
