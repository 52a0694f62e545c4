package store

import "time"

const (
	// Spaces is the number of key spaces of each kind in one State. They are numbered from 0.
	Spaces = 64

	// A table's chunks grow from minChunk to maxChunk bytes. An entry of more than largeEntry
	// bytes has a chunk to itself.
	minChunk   = 256
	maxChunk   = 1 << offsetBits
	largeEntry = maxChunk / 4
	// minSlots is the size of an empty table's index.
	minSlots = 8
	// maxEntries and maxChunks bound one table in memory, with room to spare in a slot's bits.
	maxEntries = 1 << (hashBits - 2)
	maxChunks  = 1 << (chunkBits - 1)

	// maintainBytes is how many bytes of chunks one call of Maintain cleans or evicts.
	maintainBytes = 512 << 10
	// A read of many entries from a Copy takes between minPage and maxPage of them at a time, and
	// stops after maxPageBytes.
	minPage      = 8
	maxPage      = 1024
	maxPageBytes = 1 << 20
	// maxRewrittenBytes is the size up to which a Space is logged again when buckets expire.
	maxRewrittenBytes = 64 << 10

	// flushInterval is how long a Copy gathers changes, unless they reach maxGatheredBytes, or
	// minGatheredBytes while memory is short.
	flushInterval    = 10 * time.Second
	maxGatheredBytes = 16 << 20
	minGatheredBytes = 256 << 10
)
