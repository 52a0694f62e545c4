package cache

// PageSize is the alignment of chunks in memory, and the unit of their sizes.
const PageSize = 4096

const (
	// A chunk has 1/chunkShare of Options.Least, within these bounds, or more for a body
	// that needs it.
	chunkShare    = 16
	leastChunk    = 16 << 10
	greatestChunk = 4 << 20

	// spareChunks is how many free chunks are kept for reuse beyond the budget.
	spareChunks = 4
	// headroomChunks is how far Grow keeps the budget ahead of what is in use: enough for
	// the writer while Grow's goroutine waits for a processor.
	headroomChunks = 8

	// poison overwrites freed heap chunks: it is no valid frame, batch or length.
	poison = 0xDB
)
