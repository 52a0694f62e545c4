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
	// maxRegexpSize bounds the instructions of a regular expression, with its repetitions written out.
	maxRegexpSize = 20_000
	// maxSearchWork bounds a pattern's instructions times the bytes that one call's searches read.
	maxSearchWork = 128_000_000
)

// The rates at which calls pay with Context.Steps.
const (
	searchWorkPerStep = 16
	valueBytesPerStep = 128
	freeValueBytes    = 1024
)
