package items

import "time"

const (
	// A write of a claimed key looks at the claim every claimRetry, and fails after claimTimeout.
	claimRetry   = 20 * time.Millisecond
	claimTimeout = 5 * time.Second

	// memoryDivisor limits the total size of all items to memory.refuse-above divided by this
	// number. Items live in memory, and a checkpoint or a snapshot needs several times their
	// size.
	memoryDivisor = 8

	// A Redis transaction counts as interrupted from longestMulti after its beginning, until its mark expires. Both are
	// in ms.
	longestMulti = 60_000
	markLifetime = 3_600_000
	// overlapRetry is the pause before a failed write of an overlap is repeated.
	overlapRetry = time.Second

	// An iteration reads firstPage items of each shard at first, and doubles that up to maxPage.
	firstPage = 8
	maxPage   = 1024

	// buckets is the number of parts in which a mirror compares the items of two clusters.
	buckets = 1 << 14
	// changeBytes is about how many bytes of items one Changes holds.
	changeBytes = 16 << 20
	// copiesAtOnce bounds a mirror's writes in flight.
	copiesAtOnce = 256
	// recheckRounds is the number of comparisons after which a mirror looks again at the items that it has not copied.
	recheckRounds = 6
)
