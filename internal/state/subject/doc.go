// Package subject is the state of the schema registry. Each tenant has a registry of its own:
//
//	registry ─ context ┬ schemas, by id
//	                   └ subjects ┬ versions, each of which names an id
//	                              └ configuration and mode
//
// The package never parses a schema, because replicas that run different parsers must still
// agree. The node that receives a request parses the schema and checks its compatibility. Its
// command carries the hashes, and the revisions of the subjects that the check has read. Apply
// refuses the command with ErrConflict if one of those subjects has changed.
//
// Invariants:
//
//   - An id names one schema. Apply assigns only ids above all that the context has ever had.
//   - A GUID names one text with one set of references, metadata and rules.
//   - A schema exists exactly as long as a version names it, soft-deleted or not.
//   - Every reference of a schema names a version that exists.
//   - The last live version of an associated subject is not deleted.
//   - A strong association is its subject's only one.
//
// State belongs to the metadata group. All values that it returns are immutable. The formats
// are described in docs/format/subject.md.
package subject
