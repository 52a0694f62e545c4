package lease

// Limits.
const (
	// maxName bounds the names in settings, maxSettings their encoding, in bytes.
	maxName     = 255
	maxSettings = 4096
	// maxChanges bounds the sets in one report, maxItems each list of one set's
	// change, maxDeaths the records of one Death.
	maxChanges = 1 << 20
	maxItems   = 1 << 20
	maxDeaths  = 1 << 16
	// maxAttempts is the value at which a record's return count saturates.
	maxAttempts = 1<<16 - 1

	// pageVersion begins the value of every page.
	pageVersion = 1
	// A chunk with more than manySpans spans is kept and written as a bitmap, and reverts to
	// spans when it has fewer than fewSpans. On a checkpoint page, asBitmap is written in place
	// of the span count to announce a bitmap.
	manySpans = 512
	fewSpans  = 128
	asBitmap  = chunkSize + 1
	// ttlsPerPage and deadPerPage bound what a page holds.
	ttlsPerPage = 512
	deadPerPage = 512
	// timedLeasesPerPage is how many consecutive offsets a page of timed leases covers.
	// maxOwner bounds an owner's name, in bytes.
	timedLeasesPerPage = 512
	maxOwner           = 255
	// endsPerTick bounds the timed leases that expire in one log entry. minEndsToPurge is the
	// smallest number of deadlines at which stale ones are purged.
	endsPerTick    = 4096
	minEndsToPurge = 1024
	// maxSources bounds the dead-letter sources that a partition remembers.
	maxSources = 1 << 16
)

// Limits of annotations.
const (
	// MaxAnnotations bounds the annotations of one record, and MaxShardAnnotations those of a shard, in
	// bytes. In the shard's total, each annotated record counts annotationOverhead more.
	MaxAnnotations      = 4 << 10
	MaxShardAnnotations = 8 << 20
	annotationOverhead  = 128
	// annotationBytesPerItem is how many bytes of annotations count as one item of a report.
	annotationBytesPerItem = 64
)

// Limits of a dispatcher.
const (
	// minWindow and maxWindow bound how many offsets the delivery window of a priority extends
	// beyond the records delivered so far. After a crash at most that many undelivered records
	// are flagged as redelivered. The window exceeds minWindow at high delivery rates
	// (SetWindow).
	minWindow = 1024
	maxWindow = 8 * minWindow
	// maxDelayedRanges is how many ranges of settled records may wait to be reported.
	maxDelayedRanges = 1 << 10
	// maxParked bounds the scanned records that wait for others of their group;
	// at the limit the dispatcher stops scanning. They take 2 MB.
	maxParked = 120_000
	// maxReadyGroups bounds the look-ahead of a Receive. Once this many other message groups
	// have a deliverable record, the Receive stops scanning for more records of its own group,
	// because other receivers then have enough work.
	maxReadyGroups = 1024
	// A tenant of a Fair set is busy if it has at least busyMinRecords records in
	// flight, and more than one in busyDivisor of all in flight.
	busyMinRecords = 30
	busyDivisor    = 10
	// skipsPerRecord is the most records of busy tenants that are skipped per delivered record,
	// on average. maxSkipBudget is the most that are skipped in a row.
	skipsPerRecord = 16
	maxSkipBudget  = 1 << 10
	// shrinkLeases is the smallest size at which the lease table is freed when it becomes
	// empty.
	shrinkLeases = 1 << 8
)

// Limits of share groups.
const (
	// MaxGroupLen and MaxMemberLen bound the ids of groups and members, in bytes.
	MaxGroupLen  = 1<<15 - 1
	MaxMemberLen = maxOwner
	// MaxAcquired bounds the records that one Exchange takes, MaxAcks its acknowledgements.
	MaxAcquired = 1 << 15
	MaxAcks     = 2 * MaxAcquired
	// maxShares bounds the shares of a shard.
	maxShares = 1 << 16
	// maxSetAside bounds the records of a share that wait for a retry or for the dead-letter
	// topic. At the limit, members get no records that were never delivered.
	maxSetAside = 100_000
	// maxRedriveDistance is how many offsets below its start offset a share remembers archived
	// records. It bounds the cost of a redrive, which writes one page for every chunk by which
	// the start offset moves back.
	maxRedriveDistance = 1 << 29
)

// maxCopied bounds the settled ranges, and the return counts, of a Copy.
const maxCopied = 1 << 18
