package wal

import (
	"time"

	"github.com/polylog-mq/polylog/internal/store/cache"
)

const (
	// DefaultFileSize is the size of a file unless chosen otherwise.
	DefaultFileSize = 64 << 20
	// MinFileSize is the smallest file size Open accepts. Sizes are multiples
	// of 4 KiB.
	MinFileSize = 16 << 10
	// MaxHardState bounds the body of a hard state frame, since every file
	// repeats one per group.
	MaxHardState = 64
	// MaxBody is the largest frame body, in bytes. A body that does not fit into a normal file
	// gets an oversized file.
	MaxBody = 256 << 20
	// MaxGroups bounds the groups of a WAL, so that the hard states at the head of a file leave
	// room for frames.
	MaxGroups = 1024

	// For smallMemory after a small batch, a flush should take stepTime, but at least stepLatencies
	// times as long as the shortest one, or too much of the disk's time would go to latency. Its size
	// stays between leastStepBytes and stepBytes.
	stepTime       = 20 * time.Millisecond
	smallMemory    = time.Second
	stepLatencies  = 8
	leastStepBytes = 256 << 10
	stepBytes      = 4 << 20
	// A disk is slow if stepBytes take it longer than stepTime. Speeds are in bytes per second, and count as
	// at most fastDisk, so that it takes several slow commits to make a disk slow, whatever its speed.
	slowDisk = stepBytes * int64(time.Second/stepTime)
	fastDisk = 2 * slowDisk
	// On a slow disk up to maxInFlight commits overlap. Their latencies overlap too, so overlapTime and
	// overlapLatencies replace stepTime and stepLatencies. The mark that ends each takes up to maxFiller bytes.
	maxInFlight      = 4
	overlapTime      = 7 * time.Millisecond
	overlapLatencies = 4
	maxFiller        = pageSize + headerSize
	// A batch below smallBytes is small, and may exceed that size. paceSpan is the window of the moving averages.
	smallBytes = 64 << 10
	paceSpan   = 8
	// When a write is smaller than aheadBelow and goes to disk blocks that were never written,
	// it is padded with zeros to the next multiple of aheadBytes.
	aheadBelow = 64 << 10
	aheadBytes = 256 << 10
	// sumAhead is the body size from which Append computes the checksum. Combining two
	// checksums costs as much as checksumming 5 KB.
	sumAhead  = 8 << 10
	fillChunk = 1 << 20 // bytes per write when filling a file or erasing a torn tail
	// Fill allocates n bytes only if n + n/fillHeadroom bytes are free. When it allocates a
	// whole file, that margin is enough for a checkpoint.
	fillHeadroom = 8
	maxHandles   = 64             // sealed files kept open for reading
	readAhead    = 1 << 20        // read size during recovery
	endRoom      = 2 * headerSize // bytes reserved at the end of a file for a durability mark and the seal frame
	pageSize     = cache.PageSize // writes end on a page boundary, so that no page is read back first
	maxFileSize  = 1 << 30        // offsets within an entry are 32 bits wide
)
