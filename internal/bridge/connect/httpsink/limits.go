package httpsink

import "time"

const (
	// maxBatchRecords bounds batch.size. A batch also ends after maxBatchBytes.
	maxBatchRecords = 1000
	maxBatchBytes   = 1 << 20
	// maxKeyHeaderBytes bounds a key that is sent as a header. Servers refuse long headers.
	maxKeyHeaderBytes = 512
	// maxResponseBytes is how much of a response is read so that its connection can be used again.
	maxResponseBytes = 64 << 10
	// maxConnections bounds the requests in flight from one node, whatever tasks.max says.
	maxConnections = 1000
	// maxUnsettled bounds the messages that a task holds from its queue.
	maxUnsettled = 10_000

	// The pause after a failure doubles from minRetryPause to maxRetryPause. An endpoint's Retry-After
	// can extend it to maxRetryAfter.
	minRetryPause = time.Second
	maxRetryPause = time.Minute
	maxRetryAfter = time.Hour
	// conflictTime is how long after a request without an answer the status 409 is retried.
	conflictTime = 15 * time.Minute

	// pollRecords is how many records a task reads at once, and pollWait how long it waits for them.
	pollRecords = 1000
	pollWait    = time.Second
	// turnTime is how long a sequence sends before its progress is recorded.
	turnTime = time.Second
)
