package job

import "time"

// Limits of tasks.
const (
	// DefaultCommitBytes is the size of output from which a commit takes no more input.
	DefaultCommitBytes = 1 << 20
	// DefaultInboxBytes is the size from which an inbox refuses more records.
	DefaultInboxBytes = 4 << 20
	// DefaultOutboxBytes is the total size of a task's outboxes from which it reads no more input.
	DefaultOutboxBytes = 64 << 20
	// MaxRecordBytes bounds one record that a task writes, whatever its target accepts.
	MaxRecordBytes = 32 << 20

	// statelessCommitBytes replaces DefaultCommitBytes for a task without a changelog. Producers wait
	// while a commit is written, and a large one pays off only by merging changes of state.
	statelessCommitBytes = 256 << 10
	// stepTime is how long a task may run before it yields its worker.
	stepTime = 2 * time.Millisecond
	// clientPause is how long clients must have sent nothing before jobs borrow their cores.
	clientPause = 10 * time.Millisecond
	// commitInterval is how long a busy task gathers a commit.
	commitInterval = 100 * time.Millisecond
	// batchBytes is the size at which an output starts a new batch.
	batchBytes = 64 << 10
	// readBytes is the size of one read of an input. A read decompresses batches until it has
	// inflatedBytes. Their records are decoded readRecords at a time, so that they stay in the CPU's cache.
	readBytes     = 128 << 10
	inflatedBytes = 1 << 20
	readRecords   = 1 << 10
	// deliveryBytes is the size of one read of an outbox.
	deliveryBytes = 512 << 10
	// taskBytes is about the memory of an idle task, and linkBytes that of each of its inboxes and outboxes.
	taskBytes = 12 << 10
	linkBytes = 3584
	// A task that writes to a sink without an exchange is charged outboxBytes for each of up to assumedOutboxes.
	outboxBytes     = 2 << 10
	assumedOutboxes = 16
	// checkBytes is how much steps allocate between two calls of MemoryLimits.Check.
	checkBytes = 4 << 20
	// pressedDivisor divides the memory for buffers while the node is short of memory.
	pressedDivisor = 4
	// smallJobBytes is the memory of buffers and state below which a job is never suspended.
	smallJobBytes = 4 << 20
	// A suspension lasts at least firstSuspension, and twice as long each time, up to longestSuspension.
	firstSuspension   = 5 * time.Second
	longestSuspension = 5 * time.Minute
	// peerTimeout bounds the wait for other nodes' answers about memory.
	peerTimeout = time.Second
	// idleBufferTime is how long an idle task keeps its buffers, unless memory is scarce. It spans the
	// pauses of an input that comes in bursts.
	idleBufferTime = 10 * time.Second

	// A flush fails if a full queue has taken no record for fullQueueTimeout, or if another obstacle
	// has lasted for blockedTimeout, which outlasts an election. It checks every obstacleInterval.
	fullQueueTimeout = 5 * time.Second
	blockedTimeout   = 30 * time.Second
	obstacleInterval = time.Second

	// A retry waits for firstRetryDelay, then twice as long each time, up to retryDelay.
	firstRetryDelay = 2 * time.Millisecond
	retryDelay      = 100 * time.Millisecond
	// The pause between two polls of a flush is the time that it has waited, divided by flushPollDivisor,
	// within the same bounds. With doubling pauses a flush could take twice as long as its work.
	flushPollDivisor = 16
	// errorDelay is the pause after an error that is unlikely to pass soon.
	errorDelay = 2 * time.Second
	// recheckDelay gathers changes of topics and permissions into one check by each task.
	recheckDelay = 100 * time.Millisecond
	// inputWait is the timeout of a wait for input. It only causes a needless step.
	inputWait = 24 * time.Hour
)
