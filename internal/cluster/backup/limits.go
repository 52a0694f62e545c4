package backup

import "time"

const (
	// DefaultInterval is the default time between two cuts.
	DefaultInterval = time.Minute
	// DefaultRetention is how far back a restore can go by default.
	DefaultRetention = 24 * time.Hour
	// OperatorRetry is how long a failed call of the bucket is repeated if giving up loses little: for
	// an operator's command, and before a restore has written anything.
	OperatorRetry = 30 * time.Second
	// restoreRetry is that time during a restore, which cannot be continued once it has failed.
	restoreRetry = time.Hour

	// objectBytes is the size at which an object is ended. readBytes is how much log is read from
	// the store at a time.
	objectBytes = 32 << 20
	readBytes   = 1 << 20
	// A node holds one full log object in memory for each windowMemory bytes of its memory limit, but
	// at least one and at most windowObjects. maxPuts bounds the number of smaller ones.
	windowMemory  = 256 << 20
	windowObjects = 4
	maxPuts       = 32
	// A group gets a new base when its log since the last one is larger than both that base and
	// rebaseBytes, or when it has changed and the base is older than rebaseAge.
	rebaseBytes = 256 << 20
	rebaseAge   = 24 * time.Hour

	// minPause is how long a cut may hold back proposals. The limit doubles after each failed
	// cut, up to maxPause.
	minPause = 50 * time.Millisecond
	maxPause = 400 * time.Millisecond
	// answerTimeout is how long a cut waits for the ends of the logs, and uploadTimeout how long
	// it waits for the uploads.
	answerTimeout = 3 * time.Second
	uploadTimeout = time.Hour
	// bucketWait is how long Now waits for a new tier.url to take effect.
	bucketWait = 15 * time.Second
	// callTimeout bounds one call of the bucket.
	callTimeout = 2 * time.Minute
	// retryDelay is the wait after a failure, and pollInterval the longest time between two calls
	// of Step.
	retryDelay   = 5 * time.Second
	pollInterval = time.Second
	// lastBasePause is the longest wait after a base could not be read.
	lastBasePause = 10 * time.Minute
	// maxGarbage bounds the objects that one round finds to delete.
	maxGarbage = 100_000

	// overdueIntervals is the number of intervals after which a change that is in no cut makes
	// the backup overdue.
	overdueIntervals = 5
	// minTakeOverDelay is the least time from Resume until a restored cluster may delete the objects
	// of the lost one.
	minTakeOverDelay = time.Hour

	// A restore downloads up to downloadObjects objects or downloadBytes at once.
	downloadObjects = 16
	downloadBytes   = 128 << 20
	// maxReason bounds the text with which a node refuses a request, in bytes.
	maxReason = 1 << 10
)
