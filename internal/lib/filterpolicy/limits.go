package filterpolicy

// Amazon's limits on a policy.
const (
	maxKeys         = 5   // distinct keys that have values
	maxCombinations = 150 // see alternative.combinations
	maxWildcards    = 3   // in one pattern
	maxNumber       = 1_000_000_000
)

// maxDepth bounds the levels of a key, whether they are written as objects or with dots.
const maxDepth = 100

// All policies together may take maxSteps for a message, and maxStepsPerByte more for each of its
// bytes, so that a simple policy works on a message of any size.
const (
	maxSteps        = 8_000_000
	maxStepsPerByte = 16
)

// An index is built only for more than fewScalars values, or several objects, and only when more than
// fewTests tests have asked for them. Below that a scan is cheaper.
const (
	fewScalars = 4
	fewTests   = 8
)
