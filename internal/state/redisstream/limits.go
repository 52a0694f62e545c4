package redisstream

// Limits.
const (
	// MaxNameLen bounds the names of groups and consumers, in bytes.
	MaxNameLen = 1 << 10
	// MaxGroups bounds the groups of a partition, MaxConsumers the consumers of a group.
	MaxGroups    = 1 << 16
	MaxConsumers = 1 << 16
	// MaxPendingEntries bounds the loans of all groups of a shard.
	MaxPendingEntries = 1 << 25
	// MaxIDs bounds the entries that one command names.
	MaxIDs = 1 << 16

	// MaxWindowSeconds and MaxWindowSize bound a Window (Redis: the same).
	MaxWindowSeconds = 86_400
	MaxWindowSize    = 10_000
	// maxRemembered bounds the messages of idempotent producers that a shard remembers.
	maxRemembered = 1 << 19

	// pendingEntriesPerPage is how many loans a page has at most, maxUnpacked how many pages of a
	// shard are unpacked at a time: under 2 MB.
	pendingEntriesPerPage = 256
	maxUnpacked           = 128

	// maxSifted bounds the entries after the first pending one that a trim looks at one by
	// one, and with that for how long it holds up its shard.
	maxSifted = 1 << 20
	// duePerTick bounds the producers, and the streams, that one tick expires.
	duePerTick = 256
)
