package dynamodb

// Amazon's limits; sizes are in bytes, of JSON where it is a row or a key.
const (
	maxRow        = 400 << 10
	maxKey        = 3 << 10
	maxPage       = 1 << 20
	maxExpression = 4 << 10
	maxDepth      = 32
	maxDigits     = 38
	maxIndexes    = 20
	tablesPerPage = 100
)

// Our own.
const (
	// maxAttempts is how often a write is tried while others change the same item.
	maxAttempts = 100
	// deletesAtOnce is how many rows of a deleted table are removed at a time.
	deletesAtOnce = 256
)
