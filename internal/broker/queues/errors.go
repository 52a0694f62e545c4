package queues

import "errors"

// This package's own errors. Package broker documents the full list.
var (
	ErrExclusive       = errors.New("the queue is in exclusive use")
	ErrConsumerTimeout = errors.New("a delivery was not settled in time")
	ErrSettled         = errors.New("the record is settled")
	ErrLeaseOver       = errors.New("the lease has expired")
	ErrLeaseLost       = errors.New("the lease has another owner")
	ErrNotEmpty        = errors.New("not empty")
	ErrTooLong         = errors.New("the lease would exceed its maximum duration")
	ErrAnnotationsFull = errors.New("the outcome was applied without its annotations, because the queue's shard holds too many: consume or purge annotated messages")
)
