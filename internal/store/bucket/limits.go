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
	// restRetry is the same for Azure and Google: how long after its first failure a request is still repeated.
	restRetry = 100 * time.Millisecond
	// maxPageBytes bounds a page of their listings, and maxRefusalBytes what is read of any other response without an object.
	maxPageBytes    = 32 << 20
	maxRefusalBytes = 64 << 10
	// The pause between the attempts of a Retry doubles from firstRetryPause to lastRetryPause.
	firstRetryPause = 50 * time.Millisecond
	lastRetryPause  = 5 * time.Second
	// maxReservedBytes bounds the memory that a response's stated length alone can allocate.
	maxReservedBytes = 256 << 20
	// Buffers are reused by size, in multiples of bufferStep. From largeBufferBytes on they share one pool.
	bufferStep       = 128 << 10
	largeBufferBytes = 16 << 20
	// roleTimeout bounds a request for the keys of a role, or for an access token.
	roleTimeout = 10 * time.Second
	// tokenMargin is how long before its expiry an access token is replaced.
	tokenMargin = time.Minute
)
