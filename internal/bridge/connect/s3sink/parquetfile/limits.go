package parquetfile

const (
	// maxDepth bounds the nesting of a schema. Parquet's levels must fit in a byte.
	maxDepth = 50
	// maxColumns bounds the leaves of a schema.
	maxColumns = 5000
	// rowGroupBytes is the size of rows after which a row group ends. A writer holds one in memory.
	rowGroupBytes = 16 << 20
	// pageBufferBytes is shared by the columns of a file for the pages that they are filling.
	pageBufferBytes = 4 << 20
	// usualPrecision is the precision of a decimal whose schema has none. It is the most that Spark,
	// Athena and DuckDB read as a decimal.
	usualPrecision = 38
)
