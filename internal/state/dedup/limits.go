package dedup

const (
	// batches is how many of a producer's last batches are remembered: as many
	// as a Kafka producer may have in flight.
	batches = 5
	// ExpiryMs is how long a silent producer is remembered, in ms
	// (producer.id.expiration.ms).
	ExpiryMs = 24 * 60 * 60 * 1000
	// lookMs is the granularity of producer expiry, in ms, so that many producers share a tick.
	lookMs = 60_000
	// leavesPerTick is the most leaves that one tick processes.
	leavesPerTick = 64
	// MaxProducers bounds the (partition, producer) pairs of a shard, at about 200 MB. Beyond
	// it, the longest-idle producers are evicted.
	MaxProducers = 1 << 20
	// slotsPerLeaf is the number of producers in a checkpoint page. It matches a 64-bit mask,
	// and is small enough that one busy producer rewrites little.
	slotsPerLeaf = 64
	// pageVersion is the first byte of every checkpoint page, and firstVersion the oldest
	// readable version. Version 1 has no coordinator epochs.
	pageVersion  = 2
	firstVersion = 1

	// KeyWindowMs is how long a deduplication key suppresses duplicates, in ms.
	KeyWindowMs = 5 * 60 * 1000
	// keyLookMs is the granularity at which expired keys are freed, in ms.
	keyLookMs = 10_000
	// keysPerBlock is the number of keys in a page of Keys, about 3 KB.
	keysPerBlock = 128
	// maxBlock is an exclusive upper bound of block numbers.
	maxBlock = 1 << 50
	// keysPageVersion is the first byte of every page of Keys.
	keysPageVersion = 1
)
