package lease

import "errors"

// ErrInvalidSettings means that a setting is out of range.
var ErrInvalidSettings = errors.New("invalid settings of a queue")

// ErrExclusive means that the queue already has an exclusive consumer, or that a consumer asked
// for exclusive use of a queue that has other consumers.
var ErrExclusive = errors.New("the queue is in exclusive use")

// The errors of share groups.
var (
	// ErrUnknownShare means that a share, or its partition, does not exist.
	ErrUnknownShare = errors.New("the share group does not read this partition")
	// ErrTooManyShares means that a shard has as many shares as it may.
	ErrTooManyShares = errors.New("too many partitions are read by share groups")
	// ErrLettersWait refuses a seek past dead letters that have not been sent.
	ErrLettersWait = errors.New("the seek would discard dead letters that wait for their target: see 'polylog check dead-letters', or delete the group's offsets")
	// ErrNotAcquired refuses acknowledgements of records whose lock the member does not have.
	ErrNotAcquired = errors.New("the record is not acquired by this member")
	// ErrInvalidAcks refuses acknowledgements that overlap, descend or have no known type.
	ErrInvalidAcks = errors.New("invalid acknowledgements")
)
