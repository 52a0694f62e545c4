package redis

import "time"

// Limits of the Redis protocol server.
const (
	// maxArgs is the most arguments of a command (Redis: 1024 * 1024). maxBulk is the most
	// bytes of one argument, so that it fits a record with room for the others.
	maxArgs = 1 << 20
	maxBulk = 16 << 20
	// maxCommand bounds a command in all, in bytes.
	maxCommand = 64 << 20
	// The limits for a client that has yet to authenticate, as in Redis.
	maxStrangeArgs = 10
	maxStrangeBulk = 16 << 10

	// firstBuffer is how much is read at a time at first, keptBuffer the largest buffer
	// that is kept for the next command.
	firstBuffer = 16 << 10
	keptBuffer  = 64 << 10
	// keptBytes is the most bytes of buffers that a connection keeps between commands.
	keptBytes = keptBuffer + 4*gathered
	// keptDivisor bounds the kept buffers of all connections: they are at most the memory budget
	// divided by this number. With more connections only small buffers are kept.
	keptDivisor = 4
	// copies is the factor between the size of a command or reply and the memory reserved for
	// it. A command is copied into a batch, and a reply is copied when its buffer grows.
	copies = 2
	// entryOverhead is about how many bytes an entry takes in an answer beside its fields. It also
	// bounds what a member of a sorted set takes beside its name.
	entryOverhead = 64

	// maxPolledBytes is the most bytes of commands that the poller runs at a time, and of replies
	// that a flusher writes. Larger work is left to the connections' goroutines, which can use all
	// cores. It must not exceed firstBuffer.
	maxPolledBytes = 4 << 10
	// maxPolledCommands is the longest pipeline that the poller runs.
	maxPolledCommands = 3

	// creationLocks is how many streams a single node can create at the same time.
	creationLocks = 1 << 10

	// gathered is how many bytes of answers are gathered before they are written.
	gathered = 64 << 10
	// piecewiseBytes is the size above which a range of entries is measured before it is written.
	piecewiseBytes = 4 << 20
	// maxReply bounds an answer that is built in memory, in bytes, as does the memory budget.
	// It is also XREAD's default MAXSIZE.
	maxReply = 256 << 20
	// briefReply is the most bytes that each further command may add to the reply of an EXEC
	// once that reply has reached maxReply.
	briefReply = 128
	// maxListed bounds the pending entries that one answer lists.
	maxListed = 1 << 20
	// maxCountedBytes bounds the entries that are read to count those of a compacted topic. Each counts with
	// entryOverhead.
	maxCountedBytes = 256 << 20

	// A batch is submitted when it reaches maxBatchCount entries or maxBatchBytes bytes.
	maxBatchCount = 1 << 10
	maxBatchBytes = 256 << 10
	// maxOpen is how many batches, each for another stream, are being filled at a time.
	maxOpen = 16
	// maxKeptBatch is the largest batch whose memory is kept.
	maxKeptBatch = 1 << 20

	// Bounds on the size of one log read, in bytes.
	leastRead = 256
	mostRead  = 1 << 20

	// knownStreams is how many streams a connection remembers by their keys.
	knownStreams = 1 << 10
	// maxRecreations is how often a command creates its stream while other clients delete it.
	maxRecreations = 16
	// maxScanHidden bounds the keys that one SCAN passes over because the client may not
	// describe them.
	maxScanHidden = 1 << 10
	// maxPattern bounds a pattern that filters a reply, in bytes, and maxInner its characters
	// between two stars. A match then takes at most 16 steps for each byte of a name.
	maxPattern = 16 << 10
	maxInner   = 1 << 10
	// maxCachedCounts bounds the counts of streams that are kept for clients with restricted
	// rights.
	maxCachedCounts = 1 << 10
	// maxQueued is how many commands a transaction has at most, and maxQueuedBytes how
	// many bytes in all.
	maxQueued      = 1 << 16
	maxQueuedBytes = 64 << 20
	// A transaction runs from leastOverlapped to overlapWindow writes to strings at the same time, and all transactions
	// together up to maxOverlapping. Each takes a goroutine, which costs a busy server more than a few writes save.
	leastOverlapped = 8
	overlapWindow   = 128
	maxOverlapping  = 2048
	// A transaction waits for the keys that expire within a margin: minExpiryMargin and twice the usual duration of
	// transactions, but at most maxExpiryMargin. It waits for a stream's deletion until expiredStreamWait after that time.
	minExpiryMargin   = 5 * time.Millisecond
	maxExpiryMargin   = 50 * time.Millisecond
	expiredStreamWait = time.Second
	// maxChosenBytes bounds the members, as item.Member.Size counts them, that an intent names for its removals.
	maxChosenBytes = 4 << 20
	// A transaction of up to maxSnapshotCommands reads is run up to snapshotAttempts times, until no other client has
	// changed its keys meanwhile. So is a read of several keys, before it locks them.
	maxSnapshotCommands = 16
	snapshotAttempts    = 4

	// maxUnsentPushes is the most bytes of messages that wait for one subscriber, as is Redis'
	// default client-output-buffer-limit. The limit is also at most the memory budget divided by
	// unsentPushesDivisor.
	maxUnsentPushes     = 32 << 20
	unsentPushesDivisor = 4
	// laggingPushes is the bytes of waiting messages above which a subscriber is disconnected once the
	// memory budget is overdrawn, so that the rest is left to the subscribers that keep up.
	laggingPushes = 128 << 10

	// defaultTrimStep is how many entries a trim with ~ removes at a time, and trimSteps how
	// many such steps it takes without a LIMIT. Both match Redis' defaults.
	defaultTrimStep = 100
	trimSteps       = 100

	// watchLease is the lifetime of the cluster-wide lock for transactions with WATCH, and so
	// how long a failed node can block such transactions. watchRetry is how often a waiting
	// transaction retries the lock.
	watchLease = 10 * time.Second
	watchRetry = 2 * time.Millisecond
	// leastPause is the shortest interval at which a blocked read is retried without having
	// been woken by an event.
	leastPause = 20 * time.Millisecond

	// readTimeout is how long a client may take for the next readStep bytes of a command that
	// it has begun. A connection without an unfinished command may stay idle forever.
	readTimeout = 30 * time.Second
	readStep    = 64 << 10
	// writeTimeout is how long a client may take to read some of its answer.
	writeTimeout = 60 * time.Second
	// maxViewTime is how long trimmed entries are kept for a reply that is sent in pieces.
	maxViewTime = 10 * time.Minute
	// forever is the duration used for a wait without a timeout.
	forever = 100 * 365 * 24 * time.Hour
)
