package bucket

import "time"

const (
	// maxKeyBytes bounds a key, and the prefix in a URL. Together they stay below S3's limit.
	maxKeyBytes = 500
	// maxFolderCalls bounds the concurrent calls into a folder, and so the threads that a
	// hanging file system can block.
	maxFolderCalls = 64
	// maxS3Attempts bounds the requests of one call. Callers retry too, at their own pace.
	maxS3Attempts = 3
	// The pause between the attempts of a Retry doubles from firstRetryPause to lastRetryPause.
	firstRetryPause = 50 * time.Millisecond
	lastRetryPause  = 5 * time.Second
	// maxReservedBytes bounds the memory that a response's stated length alone can allocate.
	maxReservedBytes = 256 << 20
	// Buffers are reused by size, in multiples of bufferStep. From largeBufferBytes on they share one pool.
	bufferStep       = 128 << 10
	largeBufferBytes = 16 << 20
	// roleTimeout bounds a request for the keys of a role.
	roleTimeout = 10 * time.Second
)
