package tier

import "errors"

var (
	// ErrStale refuses a command that an earlier command has made obsolete.
	ErrStale = errors.New("the command is out of date")
	// ErrRefused reports an object that the partition cannot use. The object is released.
	ErrRefused = errors.New("the object does not fit its partition")
)
