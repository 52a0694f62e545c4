package diagnostics

import "time"

const (
	// DefaultSeconds is the usual time for which a profile or a bundle observes the node.
	DefaultSeconds = 10
	// MaxSeconds bounds that time.
	MaxSeconds = 60
	// CollectTime is how much longer than its seconds a node may take for its part of a bundle. It outlasts two
	// scrapes of the metrics that wait for silent shards.
	CollectTime = 20 * time.Second

	// maxTraceBytes ends an execution trace early.
	maxTraceBytes = 32 << 20
	// One in mutexFraction contended locks is sampled, and one wait for each blockRate of waiting.
	mutexFraction = 10
	blockRate     = 100 * time.Microsecond

	// maxFileBytes bounds a file of a bundle before compression, and maxPartBytes a node's files after it.
	maxFileBytes = 16 << 20
	maxPartBytes = 32 << 20
	// chunkBytes is how much of a part one call fetches.
	chunkBytes = 256 << 10
	// pollInterval is the time between two requests for a part that is not ready.
	pollInterval = 200 * time.Millisecond
	// answerTime is how much longer than its own limit a node may take to report that its part is ready.
	answerTime = 5 * time.Second
	// keepTime is how long a node keeps a part that is not fetched.
	keepTime = 5 * time.Minute

	// The recent log has up to logLines lines of up to maxLineBytes.
	logLines     = 1000
	maxLineBytes = 2048
)
