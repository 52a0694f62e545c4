package redisstream

import "errors"

// What a command can be refused with.
var (
	// ErrExists: the partition has a group of this name, or remembers the message.
	ErrExists = errors.New("the group exists")
	// ErrUnknown: it has no such group.
	ErrUnknown = errors.New("there is no such group")
	// ErrMoved: the group's position lies before the entries of a Read.
	ErrMoved = errors.New("the group has been moved")
	// ErrTooMany: there would be more groups, consumers, loans or messages than there may be.
	ErrTooMany = errors.New("too many")
	// ErrName: the name of a group or a consumer is longer than MaxNameLen.
	ErrName = errors.New("the name of a group or a consumer is too long")
)
