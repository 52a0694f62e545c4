package cache

// PageSize is the alignment of chunks in memory, and the unit of their sizes.
const PageSize = 4096

const (
	// A chunk's size is 1/chunkShare of Options.Least, clamped to [leastChunk, greatestChunk].
	// A larger body gets a larger chunk.
	chunkShare    = 16
	leastChunk    = 16 << 10
	greatestChunk = 4 << 20

	// spareChunks is how many free chunks are kept for reuse beyond the budget.
	spareChunks = 4
	// headroomChunks is how many chunks Grow keeps the budget above the memory in use. That is
	// enough for the WAL's writer while Grow's goroutine waits for a processor.
	headroomChunks = 8

	// poison is the byte that overwrites freed heap chunks. Repeated, it is not a valid frame,
	// batch or length.
	poison = 0xDB
)
