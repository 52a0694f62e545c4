package job

import "errors"

// The errors of the catalog's commands.
var (
	// ErrUnknown means that no job has the id.
	ErrUnknown = errors.New("the job does not exist")
	// ErrExists means that the tenant has a job of the same kind and name.
	ErrExists = errors.New("a job of this name exists")
	// ErrInvalid refuses a definition that is incomplete or too large.
	ErrInvalid = errors.New("invalid job")
	// ErrTooMany refuses a job beyond MaxJobs.
	ErrTooMany = errors.New("too many jobs")
	// ErrStale refuses a command that is based on an outdated definition.
	ErrStale = errors.New("the job has changed meanwhile")
)

// The errors of the data shards' commands, besides ErrStale.
var (
	// ErrFenced refuses a commit that is not the next one of the task's current owner.
	ErrFenced = errors.New("the task was claimed again")
	// ErrNotReady means that the shard does not have the task or the target partition. It may
	// not have been created yet, or it may have been deleted.
	ErrNotReady = errors.New("the shard does not have the task or the partition")
	// ErrInboxFull refuses a delivery until the receiving task has consumed some of its inbox.
	ErrInboxFull = errors.New("the inbox is full")
)
