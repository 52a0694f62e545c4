package shard

import "errors"

// This package's own errors. Package broker documents the full list.
var (
	// ErrDiskFull: produces are refused until space is freed; reads, settles, deletes
	// and commits continue. Kafka: KAFKA_STORAGE_ERROR.
	ErrDiskFull = errors.New("the disk is full: produces are refused until space is freed")
	// ErrMemoryLow: like ErrDiskFull, until the process uses less memory. Kafka:
	// REQUEST_TIMED_OUT, as for ErrBusy.
	ErrMemoryLow = errors.New("the server is low on memory: produces are refused until memory is freed")
	// ErrStorage: the store failed (an I/O error); the node must be restarted.
	// Kafka: KAFKA_STORAGE_ERROR.
	ErrStorage = errors.New("the storage of this node has failed")
	// ErrNotQueue: a topic that was not declared as a queue. AMQP: 406.
	ErrNotQueue = errors.New("a topic, not a queue")
	// ErrNotScheduled: the record is not, or no longer, scheduled for that time.
	ErrNotScheduled = errors.New("the record is not scheduled for this time")
)
