package store

import "time"

const (
	// DefaultTailBytes is the default limit on entries kept in memory.
	DefaultTailBytes = 64 << 20
	// DefaultCheckpointBytes is the default approximate limit on the WAL bytes that
	// recovery reads.
	DefaultCheckpointBytes = 256 << 20

	// checkpointEntries bounds the entries between checkpoints, since each takes some
	// memory.
	checkpointEntries = 256 << 10

	// checkpointRuns bounds the runs between checkpoints, because a sealed file's runs stay in
	// memory until the next checkpoint.
	checkpointRuns = 512 << 10

	// maxLent bounds the bytes of evicted cache chunks that results may pin. Above it, reads
	// copy the records instead. A slow reader of a few bytes pins a whole chunk (ADR 16).
	maxLent = 32 << 20
	// Long-lived results (Result.Lasting) pin at most maxKeptChunks chunks, and only for
	// batches of at least keptBytes.
	maxKeptChunks = 4
	keptBytes     = 64 << 10

	maxHandles = 64      // segment and index files kept open for reading
	cacheBytes = 4 << 20 // decoded index blocks kept

	// Limits of the read path.
	copyBytes         = 512              // a batch in memory up to this size is copied whole rather than split (docs/adr/0008-run-index.md)
	arenaBytes        = 4 << 10          // initial size of a Result's arena
	pieceRuns         = 256              // runs per slice of a runList
	fillRuns          = 64               // runs looked up under a partition's lock at a time
	gapBytes          = 4 << 10          // runs of a file closer than this are read in one go
	maxReadSize       = 4 << 20          // largest file read, unless a single batch is larger
	maxRetries        = 16               // retries of a lookup while the run's file is being replaced
	directBytes       = 128 << 10        // smaller reads always use the page cache
	lookBytes         = 64 << 10         // block size of file.seen
	maxLooked         = 1024             // blocks tracked in file.seen
	pieceBytes        = 1 << 20          // size of a piece; see type pieces
	maxShared         = 1024             // a level 1 file's pieces beyond this number are not cached
	maxPieces         = 24               // pieces in the read cache: 24 MiB in total
	askedPieces       = 64               // uncached pieces whose recent demand is tracked
	worthShare        = 16               // a piece is loaded only if at least 1/16 of it is needed
	longShare         = 2                // runs that average half a piece are cached individually
	aheadBytes        = 1 << 20          // default limit on read-ahead of long runs
	yieldSpan         = 8                // window of the moving average pieces.yield
	pieceMaxIdle      = 512              // cache accesses after which an unused piece may be evicted
	pinShare          = 8                // a result that needs under 1/8 of a piece copies instead of pinning
	keptShare         = 3                // long-lived results pin at most a third of the pieces
	maxJoined         = 4                // a batch that spans more pieces bypasses the cache
	cachedAhead       = 4                // pieces prefetched into the page cache on a repeated read
	askedCached       = 64               // recent page cache prefetches remembered
	aheadPieces       = 8                // read-ahead for sequential readers
	piecesIdleTimeout = 10 * time.Second // idle time after which the piece cache is freed
	aheadReads        = 2                // the least number of read-ahead goroutines; a large machine has one per four cores
	findBytes         = 1 << 20          // read size of a search by time

	// Limits of mapped files; see type mappings. Each holds a file open.
	maxMappings        = 48
	maxMappedDebt      = 256 << 20
	mappedYield        = 2 // readers must use 1/mappedYield of what is loaded
	aheadBlocks        = 6
	mappingIdleTimeout = time.Minute

	// An import starts a new file when its current file exceeds importBytes bytes or importRuns
	// runs.
	importBytes = 256 << 20
	importRuns  = 128 << 10

	// tailIdleTimeout is the idle time after which recent records are evicted from memory. It
	// is long enough for a consumer that starts a minute after the producer stopped. A backlog
	// that has outgrown Options.TailBytes stays for backlogIdleTimeout, since it is often replayed later.
	tailIdleTimeout    = 2 * time.Minute
	backlogIdleTimeout = time.Hour

	// Growing the cache may take the time of the idle processors beyond reservedCPUs, but at least leastGrowthShare of
	// one processor, in bursts of up to growthBurst. Idle time is measured every growthPeriod. A period of
	// staleGrowthPeriod includes a pause of the producers, and says nothing about their load.
	reservedCPUs      = 0.25
	leastGrowthShare  = 0.01
	growthBurst       = 40 * time.Millisecond
	growthPeriod      = 100 * time.Millisecond
	staleGrowthPeriod = 5 * time.Second
	// A mean flush of more than queuingFlushBytes means that producers wait for the disk.
	queuingFlushBytes = 512 << 10
	// To cover n bytes of the WAL, the cache needs an extra n/missedSlack, because frames do
	// not fill chunks completely.
	missedSlack = 3
	// A reader that has stopped is expected back for readerPatience times as long as it had been
	// reading, but at most for readerTimeout. A partition tracks up to maxCursors readers.
	readerPatience = 10
	readerTimeout  = time.Minute
	maxCursors     = 32
	// The cache grows for readers only if they need 1/unreadShare of what it would have to keep.
	unreadShare = 16
	// The budget stays Options.TailBytes/tailMargin ahead of readers' lag, because the WAL's
	// writer continues while KeepUnread waits for a processor.
	tailMargin = 3
	// maxUploadLagFiles is how many WAL files the cache grows to cover for the sake of uploads.
	maxUploadLagFiles = 12

	// Limits of rewrites. A step reads at most one window (windowBytes, windowRuns).
	// rewriteBytes bounds both the input of a rewrite and an output file shared by several
	// partitions. A rewrite tracks up to maxMoved bodies that several partitions share.
	rewriteBytes = 512 << 20
	windowBytes  = 16 << 20
	windowRuns   = 64 << 10
	rewriteChunk = 1 << 20
	maxMoved     = 1 << 20
	// settledAhead is how many offsets of a partition are checked for being settled in one
	// lookup. A rewrite gives a run its own copy of a shared body only if less than
	// 1/sharedShare of the run's records are live.
	settledAhead = 64 << 10
	sharedShare  = 16

	// DefaultCompactionBytes is the default memory for the keys of the partition that is being
	// compacted, enough for about 4.4 million keys. A partition with more keys is compacted in
	// several rounds.
	DefaultCompactionBytes = 128 << 20
	// One in freeSlots slots of a keyMap stays empty.
	freeSlots = 5

	// startDelay delays background work after startup. diskInterval is the maximum age
	// of the free-space figure and the polling interval of a full disk. retryInterval is
	// the delay after a failed rewrite.
	startDelay    = 3 * time.Second
	diskInterval  = 2 * time.Second
	retryInterval = 30 * time.Second

	// The free-space figure is also refreshed once 1/staleShare of that space has been appended, but
	// at least minStaleBytes.
	staleShare    = 16
	minStaleBytes = 1 << 20
	// marginFiles is how many WAL files Health.Room leaves out. The WAL allocates whole files ahead
	// of their use, and checkpoints and rewrites need space too.
	marginFiles = 3

	rewriteStep = 2 << 20 // bytes that Run rewrites between checks for produce traffic

	// scrubBytes is the most that the scrubber reads at once, in bytes.
	scrubBytes = 1 << 20
	// scrubDelay is the longest time from a start to the scrubber's first pass.
	scrubDelay = time.Minute
	// maxLogBytes is how far back in the WAL a group keeps entries for other members, in bytes.
	maxLogBytes = 1 << 30

	// roomInterval is the retry delay for a write on a full disk.
	roomInterval = 250 * time.Millisecond

	// largeRoom is the free space that a large entry requires, in multiples of the entry's
	// size. It exceeds the number of such entries that can be in flight at once.
	largeRoom = 8

	// The ballast's size, and the space that a checkpoint needs beyond its pages.
	ballastBytes   = 32 << 20
	checkpointRoom = 8 << 20

	// deadBytes is the amount of reclaimable data that triggers a checkpoint.
	deadBytes = 64 << 20

	// A disk below smallDiskBytes gets WAL files of at most 1/smallFileShare of its size, but at
	// least minFileBytes. Counted in such files, the pool holds at most smallSpares, a checkpoint is
	// due after smallCheckpointFiles, and groups keep smallLogFiles for other members. The ballast
	// takes at most 1/ballastShare. Below minDiskBytes, Open warns.
	smallDiskBytes       = 1700 << 20
	minDiskBytes         = 128 << 20
	minFileBytes         = 4 << 20
	smallFileShare       = 32
	smallSpares          = 4
	smallCheckpointFiles = 4
	smallLogFiles        = 8
	ballastShare         = 12

	// Default free-space thresholds for DiskFull and DiskWarn. Each is a fraction of the disk
	// (1/fullShare, 1/warnShare), capped at fullBytes or warnBytes.
	fullShare, fullBytes = 25, 1 << 30
	warnShare, warnBytes = 10, 8 << 30
)
