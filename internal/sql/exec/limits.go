package exec

import (
	"time"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Limits that users can reach.
const (
	// maxExplodedRows is the most rows that table functions make from one row.
	maxExplodedRows = 100_000
	// maxComputedBytes is the size of one row's computed values from which a step computes no more.
	maxComputedBytes = 64 << 20
	// maxRowOutputBytes bounds the records that one row leads to.
	maxRowOutputBytes = 16 << 20
	// leastStepLimit is the state and output that one step may write however low Config.Memory is.
	leastStepLimit = 40 << 20
	// maxExplodedSteps bounds the work of lambdas for all rows that table functions make from one row.
	maxExplodedSteps = 16_000_000
	// maxClockLead is how far a timestamp may be ahead of the clock in a query with windows, where
	// one such row would close every window until then.
	maxClockLead = time.Hour
	// maxOpenSessions bounds the open session windows of one key, or their pages once they are paged.
	maxOpenSessions = 100_000
	// A join of a stream with a table keeps a replaced row until the stream has caught up with the change,
	// and then until the table's timestamps have passed it by maxVersionAge. A task keeps at most maxVersions
	// rows with which the stream has caught up.
	maxVersionAge = time.Hour
	maxVersions   = 100_000
	// maxVersionsOfKey bounds the later versions of a key before which a change from another partition is sorted in.
	maxVersionsOfKey = 1000
	// maxCorrectedVersions bounds the versions of a key that one correction concerns.
	maxCorrectedVersions = 1000
	// Late rows are a burst once a task has had burstRows more of them than one in lateWeight of its recent rows.
	burstRows  = 10
	lateWeight = 10
	// tombstoneAge is how long a query remembers a deleted key of a table whose keys cannot move, in case
	// partitions are added. It is the default of delete.retention.ms.
	tombstoneAge = 24 * time.Hour
)

// Sizes of the units of work. No result depends on them.
const (
	// batchBytes is the size at which a batch of rows is passed on, however few rows it has.
	batchBytes = 256 << 10
	// stageVectorBytes is the size of a stage's vectors from which its batches have fewer rows.
	stageVectorBytes = 8 << 20
	// yieldComparisons is how many comparisons a sort does between two calls of Config.Yield.
	yieldComparisons = 4096
	// stepOutputBytes and stepExplodedRows are the output at which a step leaves the rest of its
	// batch of records to the next step.
	stepOutputBytes  = 1 << 20
	stepExplodedRows = 16 << 10
	// retryBytes is the size of computed values from which rows are evaluated again one by one. It is
	// below maxComputedBytes, and the size at which package expr fails the rest of a batch.
	retryBytes = 16 << 20
	// batchLambdas is how many calls of functions with lambdas a batch may need, if it has several rows.
	// stepLambdaSteps is their work at which an operator ends its step.
	batchLambdas    = 16
	stepLambdaSteps = 1_000_000
	// silentWork is how many groups or stored rows an operator visits in one call, whatever it emits.
	silentWork = 4096
	// stepsInMemory is how many steps must fit Config.Memory.
	stepsInMemory = 16
	// pageSessions is the most sessions of a page.
	pageSessions = 128
	// A chained source scans the timestamps of a backlog from largeBacklog records on, and keeps the lowest of
	// about backlogRanges ranges. After scansPerRead batches it processes one, so that its progress shows.
	largeBacklog  = 16 << 10
	backlogRanges = 4096
	scansPerRead  = 64
	// mergeBytes is the size at which a sink writes the changes that it holds back for merging.
	mergeBytes = 1 << 20
	// heldGroupBytes is the largest group whose result waits for the end of its batch, and heldSlots the size of their index.
	heldGroupBytes = 1 << 10
	heldSlots      = 1 << 10
)

// Intervals, in ms.
const (
	// markInterval is the shortest time between two marks that follow no rows.
	markInterval = 100
	// quietInterval is how long a chained source must have no rows before its time passes its own timestamps.
	quietInterval = 500
	// settleInterval is how long idle senders hold the watermark back once another has resumed with old rows.
	settleInterval = 1000
	// clockTolerance is how far a watermark may be ahead of the clock before that counts as the cause of late rows.
	clockTolerance = 60_000
	// orderTolerance is how far rows may be out of order, unreported, in a stage that takes them as they come.
	orderTolerance = 1000
	// compactableAge is the age from which a table's record is assumed to have replaced others in a compaction.
	compactableAge = 60_000
	// retryInterval is how long a task waits after the answer "not yet".
	retryInterval = 10
	// clockInterval is the step of a watermark that runs with the clock. While no result is due, a task
	// moves it after longestClockSleep, or after sendersClockSleep if it sends the watermark on, or if the
	// watermark waits for the present.
	clockInterval     = 100
	sendersClockSleep = 1000
	longestClockSleep = 10_000
)

// maxCollectedBytes is the part of a group of a table that its collecting calls share. The rest is for the other calls.
const maxCollectedBytes = types.MaxValueBytes / 8 * 7
