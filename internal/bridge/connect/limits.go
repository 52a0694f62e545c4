package connect

import "time"

const (
	// MaxNameLen bounds a connector's name, in bytes.
	MaxNameLen = 200
	// MaxConfigBytes bounds the names and values of a connector's settings together.
	MaxConfigBytes = 256 << 10
	// maxTransforms bounds the transforms of a connector, and also its predicates.
	maxTransforms = 64
	// maxStateBytes bounds the state that a sink stores for one partition.
	maxStateBytes = 32 << 10
	// maxRejected bounds the rejected offsets at or above its position that a sink's task remembers. The
	// dead letter of one that it has forgotten is repeated if the record is read again.
	maxRejected = 100_000
	// KeepDeleted is how long the position of a deleted connector is kept.
	KeepDeleted = 7 * 24 * time.Hour
	// keepReceipts is how long the counts of a plugin.Receiver are kept after its last request.
	keepReceipts = 90 * 24 * time.Hour
	// expiryMargin is how much later it is removed, so that no request is creating it again at that moment.
	expiryMargin = time.Hour

	// pendingBytes is the size of uncommitted changes from which a source is not ready, and a sink gets no
	// records. pollBytes is the size from which a Poll reads no more.
	pendingBytes = 1 << 20
	pollBytes    = 1 << 20
	// pollCopies is the factor between the size of polled records and the memory that is reserved for them,
	// their converted values and a request. Without spare memory, a Poll reads until it has leastPollBytes.
	pollCopies     = 3
	leastPollBytes = 32 << 10
	// bytesPerEncoder is how much of jobs.memory a node needs for each file that it encodes at a time, beyond the first.
	bytesPerEncoder = 96 << 20
	// wakeBytes is the size of changes that is worth a step while a commit is in flight.
	wakeBytes = 256 << 10
	// A queue's task asks for at most maxCredit messages at once, and for none while its connector has
	// maxHeldBytes unsettled. It commits its counts at most every countInterval, as a node does those of
	// a plugin.Receiver.
	maxCredit     = 256
	maxHeldBytes  = 16 << 20
	countInterval = time.Second

	// After a temporary error a task pauses for firstPause, then twice as long each time, up to maxPause.
	firstPause = time.Second
	maxPause   = time.Minute
	// A task commits at least every heartbeatInterval. It counts as absent after silentTime, which allows
	// for differences between the nodes' clocks.
	heartbeatInterval = 15 * time.Second
	silentTime        = time.Minute
	// gateInterval is how often a task that waits for the parents of a Kinesis shard asks for their progress.
	gateInterval = 250 * time.Millisecond
	// stuckTime is how long records may wait for a task before that is a problem.
	stuckTime = 2 * time.Minute
	// rejectionTime is how long a rejected record counts as a problem.
	rejectionTime = 5 * time.Minute
	// A sink copies its position to its group every groupInterval, and every groupRefresh if it is
	// unchanged, so that the offsets do not expire.
	groupInterval = 5 * time.Second
	groupRefresh  = time.Hour

	// validateTimeout bounds the connection test of a validation, and a change of offsets outside.
	validateTimeout = 15 * time.Second
	// inspectTimeout bounds a look at the outside system for a status, which is reused for inspectReuse.
	inspectTimeout = 3 * time.Second
	inspectReuse   = 15 * time.Second
	// A flush looks at its connector every flushInterval, and fails once that has had a problem for flushPatience.
	flushInterval = time.Second
	flushPatience = 10 * time.Second
	// pluginReuse is how long Service.Instantiate returns the same plugin.
	pluginReuse = 15 * time.Second
	// closeTimeout bounds the wait for the connectors' goroutines when the node stops.
	closeTimeout = 5 * time.Second
)
