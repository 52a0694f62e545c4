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
	// headroomChunks is the margin, in chunks, that Grow keeps between the memory in use and
	// the budget. The margin lets the WAL's writer continue while Grow's goroutine waits for a
	// processor.
	headroomChunks = 8

	// poison is the byte that overwrites freed heap chunks. Repeated, it is not a valid frame,
	// batch or length.
	poison = 0xDB
)
