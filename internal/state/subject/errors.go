package subject

import "errors"

// The errors of the registry. They are wrapped with the object that they concern.
var (
	ErrUnknownSubject = errors.New("subject not found")
	ErrUnknownVersion = errors.New("version not found")
	ErrUnknownSchema  = errors.New("schema not found")
	// ErrSubjectDeleted and ErrVersionDeleted refuse a second soft delete.
	ErrSubjectDeleted = errors.New("the subject is already soft-deleted")
	ErrVersionDeleted = errors.New("the version is already soft-deleted")
	// ErrSubjectLive and ErrVersionLive refuse a permanent delete before the soft delete.
	ErrSubjectLive = errors.New("the subject must be soft-deleted first")
	ErrVersionLive = errors.New("the version must be soft-deleted first")
	// ErrReferenced refuses to delete a version that another schema references.
	ErrReferenced = errors.New("the version is still referenced")
	// ErrNotPermitted refuses a change that the mode forbids, or that would overwrite an id or
	// a version.
	ErrNotPermitted   = errors.New("operation not permitted")
	ErrInvalidSubject = errors.New("invalid subject")
	ErrInvalidMode    = errors.New("invalid mode")
	// ErrInvalidAssociation refuses an association that is incomplete or contradicts itself.
	ErrInvalidAssociation = errors.New("invalid association")
	// ErrAssociated refuses a change that an existing association forbids.
	ErrAssociated = errors.New("conflict with an association")
	// ErrConflict means that a subject has changed since the proposer read it. The proposer
	// reads it again and retries.
	ErrConflict = errors.New("the subject was changed at the same time")
	// ErrFull means that a limit on the registry's totals is reached.
	ErrFull = errors.New("the schema registry is full")
)
