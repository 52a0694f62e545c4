package sqlscript

const (
	// maxNesting bounds the scripts that run inside each other through RUN SCRIPT.
	maxNesting = 16
	// excerptRunes is the most characters of a line that an error shows.
	excerptRunes = 120
	// shownRecords is the most unchecked records that are listed for a stream or table.
	shownRecords = 5
)
