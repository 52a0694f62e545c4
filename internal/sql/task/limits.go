package task

import "time"

const (
	// maxLogRate bounds the entries that one query writes to the processing log in a second. The
	// nodes have equal shares.
	maxLogRate = 100
	// maxWaitingLogEntries bounds a tenant's entries that wait to be written. More are dropped.
	maxWaitingLogEntries = 256
	// tableCopyAge is how long a node keeps its copy of a table after the last pull query.
	tableCopyAge = 24 * time.Hour
	// tableRebuildAge is how long the copy of a compacted table is used before it is built again.
	tableRebuildAge = 7 * 24 * time.Hour
	// The copy of a table is built again once retention has removed more offsets than the topic still
	// has, and at least minRemovedOffsets.
	minRemovedOffsets = 100_000

	// upkeepInterval is how often an idle task gives up memory and flushes its copy, and
	// standbyInterval how often an idle standby notes that its copy is current.
	upkeepInterval  = time.Second
	standbyInterval = 10 * time.Minute
	// restingInterval replaces upkeepInterval once the copy is flushed, for a state of at most smallStateBytes.
	restingInterval = 30 * time.Second
	smallStateBytes = 16 << 10
	// Expired windows are deleted from a sink once per retention period, but within these bounds.
	shortestTrimInterval = time.Second
	longestTrimInterval  = time.Hour
	// trimReadBytes is how much of a sink one step searches for expired windows.
	trimReadBytes = 1 << 20
	// sweepInterval is how often the local store is searched for copies that nothing needs.
	sweepInterval = time.Minute
	// reopenDelay is the pause after the local store could not be opened.
	reopenDelay = 3 * time.Second
	// logDelay is how long entries of the processing log are gathered.
	logDelay = 100 * time.Millisecond
	// askDelay is the pause before a request that has failed is repeated.
	askDelay = 50 * time.Millisecond
	// The rounds of a topic's writers are roundInterval apart. Without news that grows to quietRoundInterval,
	// and it is idleRoundInterval while all writers are idle.
	roundInterval      = 100 * time.Millisecond
	quietRoundInterval = 5 * time.Second
	idleRoundInterval  = time.Minute
	// unusedRoundInterval replaces idleRoundInterval below a writer that may be unused: see isUnused.
	unusedRoundInterval = time.Second
	// The pauses between two looks at a writer grow from firstPollDelay to longestPollDelay.
	firstPollDelay   = 2 * time.Millisecond
	longestPollDelay = 500 * time.Millisecond
	// heldPatience is how long a survey waits for a writer before it looks at the stopped queries again.
	heldPatience = 5 * time.Second
	// feedRecords is how many records a copy takes between two looks at the clock.
	feedRecords = 4096
)
