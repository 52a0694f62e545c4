package redisstream

import "errors"

// Errors that a command can return.
var (
	// ErrExists: the partition already has a group of this name, or already associates the
	// idempotent message with another entry.
	ErrExists = errors.New("the group exists")
	// ErrUnknown: the partition has no such group.
	ErrUnknown = errors.New("there is no such group")
	// ErrMoved: the group's position was moved back after a Read was proposed, so the Read's
	// entries are no longer the next ones.
	ErrMoved = errors.New("the group has been moved")
	// ErrTooMany: a limit on groups, consumers, pending entries or remembered messages would be
	// exceeded.
	ErrTooMany = errors.New("too many")
	// ErrName: the name of a group or a consumer is longer than MaxNameLen.
	ErrName = errors.New("the name of a group or a consumer is too long")
)
