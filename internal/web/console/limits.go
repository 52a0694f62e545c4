package console

import "time"

const (
	// sessionTime is how long a login lasts after the last request, maxSessions how
	// many there are at most: the one that was unused for longest goes first.
	sessionTime = 12 * time.Hour
	maxSessions = 10_000
	// maxNotes bounds the messages that wait to be shown after an action.
	maxNotes = 256
	// maxForm bounds the body of a request, in bytes.
	maxForm = 32 << 20
	// actionTime bounds how long an action waits for the broker.
	actionTime = 30 * time.Second

	// tick is how often numbers are taken, and live pages drawn again.
	tick = 5 * time.Second
	// groupTicks is after how many ticks consumer groups are looked at.
	groupTicks = 3
	// maxTraced bounds the queues and topics whose history is kept, maxGroups the
	// groups, maxParts the partitions of one group that are drawn and listed,
	// maxEvents the list of changes.
	maxTraced = 20_000
	maxGroups = 2000
	maxParts  = 500
	maxEvents = 200

	// pageRows is how many rows a list shows at a time, maxFound how many names the
	// search finds.
	pageRows = 100
	maxFound = 50
	// maxNeeds is how many problems the overview lists.
	maxNeeds = 12

	// maxScan and maxScanBytes bound the records that one look at dead letters or at a
	// topic reads.
	maxScan      = 10_000
	maxScanBytes = 32 << 20
	// scanStep is how many bytes a scan reads at a time, unless a batch is larger. It fits the
	// allowance of the memory budget, so that a look at small records does not wait.
	scanStep = 16 << 10
	// maxPayload is how many bytes of a payload are shown.
	maxPayload = 1 << 20
	// maxPreview is how many bytes of it a list shows.
	maxPreview = 300
	// maxIndent is the depth beyond which JSON is indented no further.
	maxIndent = 20
	// maxSchemas bounds the compiled schemas that are cached.
	maxSchemas = 64
	// maxJobs bounds the redrives that are remembered.
	maxJobs = 20
)
