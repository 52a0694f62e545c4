package local

const (
	// defaultInboxBytes is the size at which an inbox stops its sender.
	defaultInboxBytes = 1 << 20
	// activeSources is how many partitions a query that ends reads at a time, unless it joins or needs time order.
	activeSources = 4
	// readBytes is how much is read from an input at a time.
	readBytes = 256 << 10
	// stepOutputBytes is the output after which a task ends its step.
	stepOutputBytes = 1 << 20
)

// What a sandbox takes from a server's defaults.
const (
	defaultMemoryBytes = 1 << 30
	defaultRecordBytes = 1 << 20
)

const (
	// maxPartitions bounds the partitions of a sandbox's topic.
	maxPartitions = 1000
	// keptProblems is the number of entries in a sandbox's processing log.
	keptProblems = 1000
)
