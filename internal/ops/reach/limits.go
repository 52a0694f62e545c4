package reach

const (
	// maxPaths bounds the paths of one direction in an answer.
	maxPaths = 1000
	// policiesAtOnce bounds the topics that are matched with policies in one turn of the metadata's loop.
	policiesAtOnce = 256
)
