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
