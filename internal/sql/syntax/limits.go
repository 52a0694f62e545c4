package syntax

const (
	// MaxStatementBytes bounds the text of a statement, also after variables are substituted.
	MaxStatementBytes = 1 << 20
	// maxTokens bounds the words, literals and symbols of a statement, and so the memory of its tree.
	maxTokens = 200_000
	// MaxDepth bounds the levels of an expression.
	MaxDepth = 500
	// maxSources bounds the streams, tables and subqueries that one statement reads.
	maxSources = 100
	// maxIntervalYears bounds an INTERVAL.
	maxIntervalYears = 10_000
	// maxNameBytes bounds an identifier.
	maxNameBytes = 1024
	// maxTypeDepth bounds the levels of a type, and maxTypeParts the types that it consists of.
	maxTypeDepth = 50
	maxTypeParts = 10_000
)
