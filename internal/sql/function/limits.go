package function

// DefaultCollectLimit is the most elements that COLLECT_LIST and COLLECT_SET keep unless a
// property says otherwise.
const DefaultCollectLimit = 1000

const (
	// maxHistogramKeys is the most distinct values that HISTOGRAM counts; it ignores further ones.
	maxHistogramKeys = 1000
	// maxPatternBytes bounds a regular expression, a LIKE or time pattern, a JSON path and a zone's name.
	maxPatternBytes = 4096
	// maxCachedPatterns is the most compiled patterns that one call keeps.
	maxCachedPatterns = 16
	// maxJSONPathSteps bounds a JSON path. Each step reads the text once more.
	maxJSONPathSteps = 64
	// maxSearchPasses bounds how often a search for several matches may read its text.
	maxSearchPasses = 32
)
