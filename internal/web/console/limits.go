package console

import "time"

const (
	// sessionTime is how long a login lasts after the last request. Beyond maxSessions, the
	// least recently used session is dropped.
	sessionTime = 12 * time.Hour
	maxSessions = 10_000
	// maxNotes bounds the messages that wait to be shown after an action.
	maxNotes = 256
	// maxForm bounds the body of a request, in bytes.
	maxForm = 32 << 20
	// actionTime bounds how long an action waits for the broker.
	actionTime = 30 * time.Second

	// tick is the interval between samples, and between refreshes of live pages.
	tick = 5 * time.Second
	// groupTicks is the number of ticks between samples of consumer groups.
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

	// maxScan and maxScanBytes bound the records that one scan of a dead-letter queue or topic
	// reads.
	maxScan      = 10_000
	maxScanBytes = 32 << 20
	// scanStep is how many bytes a scan reads at a time, unless a batch is larger. It fits the
	// memory budget's allowance, so a scan of small records never waits.
	scanStep = 16 << 10
	// maxPayload is how many bytes of a payload are shown.
	maxPayload = 1 << 20
	// maxPreview is how many bytes of a payload a list shows.
	maxPreview = 300
	// maxIndent is the depth beyond which JSON is indented no further.
	maxIndent = 20
	// maxSchemas bounds the compiled schemas that are cached.
	maxSchemas = 64
	// maxJobs bounds the redrives that are remembered.
	maxJobs = 20
)
