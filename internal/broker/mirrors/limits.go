package mirrors

const (
	// MaxBytes is how many bytes of batches an Append should have at most. A single batch may be larger.
	MaxBytes = 4 << 20
	// maxPositions bounds the partitions of one query.
	maxPositions = 1 << 20
)
