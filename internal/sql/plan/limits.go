package plan

const (
	// maxColumns bounds the columns of a relation and of a SELECT.
	maxColumns = 4096
	// maxWindowsPerRow bounds the hopping windows that one row belongs to.
	maxWindowsPerRow = 10_000
	// maxRank bounds the rows that QUALIFY keeps for one key.
	maxRank = 1000
	// maxLookupKeys bounds the keys that a pull query looks up. With more it scans the table.
	maxLookupKeys = 10_000
)
