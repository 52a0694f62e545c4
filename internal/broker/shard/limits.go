package shard

import (
	"time"

	"github.com/polylog-mq/polylog/internal/state/txn"
)

// Limits.
const (
	// minSpliceBytes is the size from which a batch with Append.NoCopy is spliced instead of
	// copied. Combining checksums costs as much as checksumming 5 KB.
	minSpliceBytes = 8 << 10

	// Connections pause at 1/pauseDivisor of the budget, so that requests already read
	// still fit, even in a single shard.
	pauseDivisor = 4

	// debtThreshold is the value of the store's Health.Debt (its backlog of rewriting, where 1
	// is the limit) above which producers are slowed.
	debtThreshold = 0.5
	// pauseCheckInterval is how often the budget is rechecked while connections are paused.
	pauseCheckInterval = 20 * time.Millisecond

	// maxHealthAge is the maximum age of the cached health. It is far shorter than the time
	// that producers need to fill the store's reserved disk space.
	maxHealthAge = 10 * time.Millisecond
	// alarmSpreadTime is how long the other nodes may take to learn of a memory alarm: three status reports.
	alarmSpreadTime = 3 * time.Second

	// ResendDelay is the retry delay for a command that a shard did not accept.
	ResendDelay = 100 * time.Millisecond

	// MaxDelay is the age from which a client's request is dropped if a network partition or a
	// frozen process has held it up.
	MaxDelay = 2 * time.Second
	// AbandonDelay is how long a client's request must have waited for a leader before it is
	// dropped because the client has disconnected. The delay ensures that a planned leadership
	// transfer does not drop the request of a client that closes without waiting for the
	// answer.
	AbandonDelay = 250 * time.Millisecond
	// leaderTimeout is how long clients' requests wait while a group has no leader, or its
	// leader cannot be reached: enough for an election with a split vote.
	leaderTimeout = 4 * time.Second

	// exemptBytes is the most that a connection may have in flight without being paused for the others.
	exemptBytes = 4 << 10
	// ProposalOverhead is the budget charged per proposal in addition to its bytes.
	ProposalOverhead = 64

	// maxDedupKeys bounds a node's deduplication keys, which are kept for five minutes: half a
	// GB at about 65 bytes each, or 27,000 per second.
	maxDedupKeys = 8 << 20

	// maxMarkPartitions bounds the partitions that one Mark command names.
	maxMarkPartitions = txn.MaxTargets

	// idsPerChunk bounds the topic ids in one chunk of a tenant's index of streams.
	idsPerChunk = 256

	// gapSearchOffsets bounds the offsets that one step of a search for gaps covers, and
	// gapSearchBytes one read of that search, in bytes.
	gapSearchOffsets = 1 << 18
	gapSearchBytes   = 256 << 10

	// backgroundWorkers bounds the goroutines that run tasks which may block on disk.
	backgroundWorkers = 4

	// queryRepeatInterval is how long a node waits for a leader before it repeats a query.
	queryRepeatInterval = 3 * time.Second
	// watchTime is how long a leader holds a query that waits for records. It is less than
	// queryRepeatInterval, so that such a query is not repeated.
	watchTime = 2500 * time.Millisecond
	// viewCacheTime is how long lists reuse the view of a remote partition.
	viewCacheTime = time.Second
	// maxServedQueries bounds the queries of one other node that a node works on at a time.
	maxServedQueries = 1 << 17
	// maxViewsPerQuery bounds the partitions that one query names.
	maxViewsPerQuery = 1 << 12
	// maxRemoteReadBytes bounds one read of a remote partition, except for its first batch.
	maxRemoteReadBytes = 4 << 20
	// maxReplyBytes bounds the reply to a query. The transport's largest message is larger.
	maxReplyBytes = 132 << 20

	// MaxTargets bounds the partitions that one append command names.
	MaxTargets = 1 << 12
)

// widestTopics is the number of topics whose replicas and leaders the planner spreads over the nodes.
const widestTopics = 64
