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

	// A subscription lasts subscriptionLife, and cannot be taken over in its first
	// takeoverPause. Without records it gets an event every heartbeat.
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
	// maxOpenShards bounds one stream, so that a scaling fits in topic.MaxKinesisShards.
	maxOpenShards = 2000
	// maxBatch is max.message.bytes of a stream that is created here, and batchSlack what
	// a record may take in a batch beside its key and data.
	maxBatch   = 11 << 20
	batchSlack = 32
	// segmentSpan is such a stream's segment.ms, which bounds how long records outlive their
	// retention.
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

	// quietBeforeMerge is for how long no other protocol may have written to shards that
	// are merged.
	quietBeforeMerge = 24 * time.Hour
	// clockSkew is how far in the future the time of an iterator may lie.
	clockSkew = time.Second
	// maxViolations bounds what one ValidationException lists.
	maxViolations = 10
)
