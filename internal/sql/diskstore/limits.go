package diskstore

import "time"

const (
	// Pebble takes its memtables from its cache, and reads are slow unless much of that is left.
	// So a memtable is an eighth of the cache, whose size is within these bounds, in bytes.
	minCacheBytes = 8 << 20
	maxCacheBytes = 256 << 20
	maxOpenFiles  = 256
	// stallFiles is the number of level 0 files at which Pebble stops writes until it has compacted.
	stallFiles = 200

	// syncInterval is how old a write may be that a crash loses while newer ones keep coming.
	syncInterval = 30 * time.Second
)
