package redisstream

// Limits.
const (
	// MaxNameLen bounds the names of groups and consumers, in bytes.
	MaxNameLen = 1 << 10
	// MaxGroups bounds the groups of a partition, MaxConsumers the consumers of a group.
	MaxGroups    = 1 << 16
	MaxConsumers = 1 << 16
	// MaxPendingEntries bounds the pending entries of all groups of a shard.
	MaxPendingEntries = 1 << 25
	// MaxIDs bounds the entries that one command names.
	MaxIDs = 1 << 16

	// maxCopiedPending bounds the pending entries that a mirror copies for one group.
	maxCopiedPending = 1 << 16

	// MaxWindowSeconds and MaxWindowSize bound a Window. Redis has the same limits.
	MaxWindowSeconds = 86_400
	MaxWindowSize    = 10_000
	// maxRemembered bounds the messages of idempotent producers that a shard remembers.
	maxRemembered = 1 << 19

	// pendingEntriesPerPage is the most pending entries in a page. maxUnpacked is the most
	// unpacked pages per shard, which take under 2 MB.
	pendingEntriesPerPage = 256
	maxUnpacked           = 128

	// maxSifted bounds how many entries after the first pending one a trim examines
	// individually, and thus how long the trim blocks its shard.
	maxSifted = 1 << 20
	// duePerTick bounds the producers, and the streams, that one tick expires.
	duePerTick = 256
)
