package record

const (
	// MaxInflated is the largest decompressed size of one batch's records, in bytes. A larger
	// batch is still stored and served unchanged; only code that parses its records (Records)
	// rejects it.
	MaxInflated = 64 << 20

	// maxZstdWindow bounds the window that a zstd frame may request before producing output.
	// Clients use up to 8 MiB, or more with `--long`.
	maxZstdWindow = 32 << 20

	// sumStep is how many bytes Builder checksums at a time, while they are in the CPU
	// cache.
	sumStep = 16 << 10

	// maxPooledBuffer is the largest decompression buffer that is kept for
	// reuse.
	maxPooledBuffer = 4 << 20
)
