package rabbit

import "time"

const (
	// handshakeTime is how long a client may take from connecting until
	// its connection is open.
	handshakeTime = 10 * time.Second
	// refusalDelay is how long a client that failed to log in waits for its
	// answer (RabbitMQ: one second).
	refusalDelay = time.Second
	// closeTime is how long a client may take to answer when the server closes its connection.
	closeTime = 5 * time.Second
	// lingerTime is how long a client may take to close its end.
	lingerTime = time.Second
	// At shutdown, a connection is closed after shutdownQuietTime without input, or after
	// shutdownReadTime at the latest.
	shutdownQuietTime = 20 * time.Millisecond
	shutdownReadTime  = 200 * time.Millisecond
	// overdueReadTime is how long the last read from a client that seems silent may take.
	overdueReadTime = 50 * time.Millisecond
	// writeTimeout is how long a client may take to accept the next maxWrite bytes. A client
	// that takes longer is disconnected.
	writeTimeout = 30 * time.Second
	maxWrite     = 1 << 20

	// A connection's read buffer, in bytes: it begins small, grows to what a frame needs or
	// to maxReadBuffer when reads fill it, and shrinks when the connection is idle.
	minReadBuffer = 4 << 10
	maxReadBuffer = 256 << 10

	// maxPolledRead is the largest read, in bytes, that the poller handles. Larger ones go to
	// the connection's goroutine.
	maxPolledRead = 16 << 10
	// maxIdleWriters is how many connections keep a goroutine that waits for further output. A broadcast
	// of large messages would otherwise leave one for each subscriber.
	maxIdleWriters = 1024
	// idleTime is how long a connection is idle before it gives up large buffers. One without them is parked after
	// idleTime/parkSooner, since clients that connect in a burst would otherwise all have a goroutine at once.
	idleTime   = time.Second
	parkSooner = 10

	// bodyCopies is the multiple of its size that a message reserves from the memory budget: it
	// is assembled from its frames, and then copied into a batch or, if it is large, into the log.
	bodyCopies = 2
	// The buffer of a large message has room for the batch encoding: recordPrefix bytes before
	// the body, and after it recordSuffix bytes plus propertyCopies times the size of the
	// properties.
	recordPrefix   = 128
	recordSuffix   = 4 << 10
	propertyCopies = 4
	// bodyGrowth is the factor by which the buffer of a large message grows as its frames arrive.
	bodyGrowth = 4
	// maxKeptProperties is the largest properties buffer, in bytes, that a channel may hold
	// without reserving it from the memory budget.
	maxKeptProperties = 4 << 10
	// maxAllowedQueues bounds the routing keys whose authorization a connection caches.
	maxAllowedQueues = 256
	// maxUnfinished bounds the unfinished messages and open transactions of one connection, as a
	// multiple of the memory budget. The bound is never below maxTransactionBytes.
	maxUnfinished = 2

	// A batch of publishes is handed to the broker when it has this many
	// messages or bytes, or when the burst ends.
	maxBatchCount = 4096
	maxBatchBytes = 256 << 10
	// maxOpenBatches bounds a channel's open batches. Starting a batch for more than
	// maxPackedTargets queues flushes the others.
	maxOpenBatches   = 4096
	maxPackedTargets = 64
	// maxKeptBatch is the largest batch buffer that is used again, in bytes.
	maxKeptBatch = 1 << 20
	// maxBatchesInFlight bounds a connection's batches in flight; beyond it reading pauses.
	maxBatchesInFlight = 1024

	// After publishing to a queue whose consumers lag, a connection pauses reading for up to
	// yieldSteps steps of yieldStep.
	yieldStep  = 500 * time.Microsecond
	yieldSteps = 20

	// maxDeadLettering is the most queues whose dead-lettering a connection waits for; see
	// mayDeadLetter.
	maxDeadLettering = 16

	// outboxHigh is the outbox size, in bytes, at which consumers get no more credit.
	outboxHigh = 512 << 10
	// maxFlushBytes is the most bytes that Flush writes without the writer.
	maxFlushBytes = 16 << 10
	// maxKeptOutput is the largest outbox buffer that is reused, in bytes. It must exceed
	// outboxHigh by at least windowBytes; otherwise a busy consumer would allocate a new buffer
	// for each write.
	maxKeptOutput = 2 * (outboxHigh + windowBytes)
	// smallOutput is the largest outbox buffer, in bytes, that is kept while the connection is
	// idle or memory is scarce. It is also the total size of the deliveries for which a
	// consumer gets credit without a memory reservation.
	smallOutput = 8 << 10
	// A consumer's window is the number of deliveries that may be in transit from the broker to
	// the outbox, regardless of the prefetch count. It is windowBytes divided by the average
	// message size, clamped to between minWindow and maxWindow.
	windowBytes = 512 << 10
	minWindow   = 16
	maxWindow   = 2048

	// maxHoldTime is how long deliveries wait in a link that takes none, before they return to their queue.
	maxHoldTime = 2 * time.Second
	// yieldInterval is how often a channel that holds deliveries back looks for idle consumers of their queues.
	yieldInterval = 250 * time.Millisecond
	// parkedOverhead is the estimated size of a batch without its messages, in bytes.
	parkedOverhead = 1 << 10

	// partitionCheckInterval is how often consumed topics are checked for new partitions, in ms.
	partitionCheckInterval = 5000
	// replanInterval is how often a topic consumer redistributes its credit when it has too
	// little to give some to every partition.
	replanInterval = 20 * time.Millisecond

	// streamQuantum is how many bytes a stream consumer receives before the connection's other
	// stream consumers have their turn.
	streamQuantum = 64 << 10
	// minStreamRead and maxStreamRead bound the bytes that are reserved for one read of a stream,
	// unless its next batch is larger.
	minStreamRead = 2 << 10
	maxStreamRead = 64 << 10
	// maxFilters is the most x-stream-filter values that a stream consumer may set.
	maxFilters = 64
	// streamWaitTimeout is the timeout of a stream consumer's wait, which is then simply
	// renewed.
	streamWaitTimeout = 24 * time.Hour
	// streamRereadDelay is the pause before a stream consumer reads a damaged record again.
	streamRereadDelay = time.Second

	// maxConsumers is how many consumers a channel may have.
	maxConsumers = 65_535
	// maxTransaction is how many messages and settles a transaction may hold,
	// and maxTransactionBytes how many bytes of messages.
	maxTransaction      = 100_000
	maxTransactionBytes = 256 << 20

	// The counters of deleted exchanges are pruned when the map of counters reaches twice its
	// size after the last pruning, but not before it has 2 * minExchangeCounts entries.
	minExchangeCounts = 1_000

	// alarmPollInterval is how often a blocked connection rechecks resources.
	alarmPollInterval = 250 * time.Millisecond
)
