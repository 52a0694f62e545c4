package expr

// MaxRowSteps bounds the work of all lambdas, searches for patterns and functions of large values
// in one clause, for one row. See function.Context.Steps.
const MaxRowSteps = 16_000_000

const (
	// maxNodes bounds the nodes of an expression, each of which takes a vector. The constants in
	// the list of an IN take none, and do not count.
	maxNodes = 10_000
	// maxCheckSteps bounds the sub-expressions and fields that one Check visits. It can visit far more
	// than the text has: REDUCE checks its lambda twice, and a STRUCT gets the fields of its neighbours.
	maxCheckSteps = 1_000_000
	// maxFoldedBytes is how many bytes one Check computes in advance. It leaves the rest to the Program.
	maxFoldedBytes = 1 << 20
	// maxBatchBytes bounds the values that one expression computes for one batch of rows.
	maxBatchBytes = 128 << 20
	// maxLambdaSteps bounds the work of a function with lambdas, and of those inside it, for one
	// row. A step is one node for one element, or bytesPerStep bytes that are read or computed.
	maxLambdaSteps = 1_000_000
	// maxLambdaBytes bounds the values that a lambda computes for one batch of elements.
	maxLambdaBytes = 32 << 20
)

const (
	bytesPerStep = 64
	// rowsPerCheck is how many rows a function computes between two looks at the memory used.
	rowsPerCheck = 8
)
