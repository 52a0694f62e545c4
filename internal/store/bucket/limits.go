package bucket

const (
	// maxKeyBytes bounds a key, and the prefix in a URL. Together they stay below S3's limit.
	maxKeyBytes = 500
	// maxFolderCalls bounds the concurrent calls into a folder, and so the threads that a
	// hanging file system can block.
	maxFolderCalls = 64
)
