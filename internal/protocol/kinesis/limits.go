package kinesis

import "time"

// Amazon's limits.
const (
	maxNameLen = 128
	maxKeyLen  = 256 // characters of a partition key

	// Sizes of a record, data and key together, in KiB.
	defaultRecordKiB = 1024
	maxRecordKiB     = 10 * 1024

	maxPutRecords = 500
	maxPutBytes   = 10 << 20
	maxGetRecords = 10_000
	maxGetBytes   = 10 << 20

	minRetentionHours = 24
	maxRetentionHours = 8760

	onDemandShards = 4
	maxConsumers   = 20
	maxTags        = 50
	maxTagKeyLen   = 128
	maxTagValueLen = 256
	maxPolicyLen   = 20 << 10

	// maxKeyIDLen bounds the id of a stream's encryption key, in characters.
	maxKeyIDLen = 2048

	// maxAsked is the highest limit that a list request may set. A page has at most
	// shardsPerPage items in ListShards, and otherwise namesPerPage.
	maxAsked      = 10_000
	shardsPerPage = 1000
	namesPerPage  = 100

	// tokenLife is how long an iterator or a pagination token is valid.
	tokenLife   = 5 * time.Minute
	maxTokenLen = 512

	// missedLife is how long a shard's count of missed records outlasts the last read that skipped some.
	// expectedLife is how long a reader may take from the end of a shard to a child, and itemTimeout how long
	// a request waits to store either.
	missedLife   = time.Hour
	expectedLife = time.Hour
	itemTimeout  = 2 * time.Second

	// A subscription lasts subscriptionLife. A new subscription cannot replace it until
	// takeoverPause has passed. While there are no records, it receives an empty event at the
	// heartbeat interval.
	subscriptionLife = 5 * time.Minute
	takeoverPause    = 5 * time.Second
	heartbeat        = 5 * time.Second

	// Per-second limits of a shard, if its stream enables them; see throttle.go.
	putBytesRate   = 1 << 20
	putRecordsRate = 1000
	getBytesRate   = 2 << 20
	getCallsRate   = 5
)

// Polylog's own limits.
const (
	// maxOpenShards bounds the open shards of one stream, so that the shards created by one
	// UpdateShardCount fit in topic.MaxKinesisShards.
	maxOpenShards = 2000
	// maxBatch is the max.message.bytes of a stream created through Kinesis. batchSlack is the
	// most bytes that a record takes in a batch in addition to its key and data.
	maxBatch   = 11 << 20
	batchSlack = 32
	// segmentSpan is the segment.ms of a stream created through Kinesis. It bounds how long
	// records outlive their retention.
	segmentSpan = time.Hour

	// keptBatch is the largest batch whose memory is kept for the next request.
	keptBatch = 1 << 20
	// readStep is how many bytes are read from the log at a time, and eventBytes how many
	// an event carries.
	readStep   = 512 << 10
	eventBytes = 1 << 20

	// A request that meets a stream change in progress retries every retryPause, for at most
	// retryTimeout.
	retryPause   = 20 * time.Millisecond
	retryTimeout = 10 * time.Second

	// quietBeforeMerge is how long shards must have had no writes through other protocols
	// before they can be merged.
	quietBeforeMerge = 24 * time.Hour
	// clockSkew is how far in the future the time of an iterator may lie.
	clockSkew = time.Second
	// ageWindow is the interval over which IteratorAges keeps a maximum.
	ageWindow = time.Minute
	// maxViolations bounds what one ValidationException lists.
	maxViolations = 10
)
