package checkpoint

const (
	// A checkpoint is written in one batch and read once per start, so Pebble needs little
	// memory. The block cache is just large enough for one compaction.
	cacheBytes    = 1 << 20
	memTableBytes = 1 << 20
	maxOpenFiles  = 64
)
