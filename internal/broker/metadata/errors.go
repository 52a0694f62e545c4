package metadata

import "errors"

// This package's own errors. Package broker documents the full list.
var (
	ErrUnknownTopicID     = errors.New("no topic with this id")
	ErrInvalidReplication = errors.New("invalid replication factor")
	ErrProtected          = errors.New("protected from deletion")
)
