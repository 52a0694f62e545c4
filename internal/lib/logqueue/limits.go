package logqueue

import "time"

const (
	// maxQueuedBytes bounds the lines that wait for one output. The line that reaches the bound may exceed it.
	maxQueuedBytes = 4 << 20
	// flushTime bounds Flush.
	flushTime = 2 * time.Second
)
