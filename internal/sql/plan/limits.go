package plan

const (
	// maxColumns bounds the columns of a relation and of a SELECT.
	maxColumns = 4096
	// maxKeys bounds the expressions of a GROUP BY, a PARTITION BY or an ORDER BY, and the equalities of an ON.
	maxKeys = 64
	// maxPlanColumns bounds the columns that a statement's sources have and that it computes.
	maxPlanColumns = 20_000
	// maxPlanParts bounds the nodes of a statement's selected expressions, and the parts of their
	// types. Stars and aliases repeat expressions, so the statement's length does not bound them.
	maxPlanParts = 1_000_000
	// maxWindowsPerRow bounds the hopping windows that one row belongs to.
	maxWindowsPerRow = 10_000
	// maxAssumedFields bounds the fields that a statement names although no sampled record has them.
	maxAssumedFields = 64
	// maxSampledSchemas bounds the schemas of sampled records that add columns to those of the latest schema.
	maxSampledSchemas = 16
	// maxRank bounds the rows that QUALIFY keeps for one key.
	maxRank = 1000
	// maxLookupKeys bounds the keys that a pull query looks up. With more it scans the table.
	maxLookupKeys = 10_000
)
