package console

import (
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
)

const (
	// sessionTime is how long a login lasts after the last request. Beyond maxSessions, the
	// least recently used session is dropped.
	sessionTime = 12 * time.Hour
	maxSessions = 10_000
	// maxNotes bounds the action results that are stored until a page shows them.
	maxNotes = 256
	// maxForm bounds the body of a request, in bytes.
	maxForm = 32 << 20
	// actionTime bounds how long an action waits for the broker.
	actionTime = 30 * time.Second
	// judgeTime bounds how long a page waits for the health checks, before it shows their previous result.
	judgeTime = 3 * time.Second

	// tick is the interval between samples, and between refreshes of live pages.
	tick = ops.SampleInterval
	// groupTicks is the number of ticks between samples of consumer groups.
	groupTicks = 3
	// maxTraced bounds the queues and topics whose history is kept, and maxGroups bounds the
	// groups. maxParts bounds the partitions that are drawn and listed per group. maxEvents
	// bounds the list of recent changes.
	maxTraced = 20_000
	maxGroups = 2000
	maxParts  = 500
	maxEvents = 200

	// pageRows is the number of rows on one page of a list. maxFound is the maximum number of
	// search results.
	pageRows = 100
	maxFound = 50
	// maxNeeds is how many findings the overview lists.
	maxNeeds = 12

	// maxScan bounds the records that one scan of a dead-letter queue or topic reads.
	maxScan = 10_000
	// maxPayload is how many bytes of a payload are shown.
	maxPayload = 1 << 20
	// maxPreview is how many bytes of a payload a list shows.
	maxPreview = 300
	// maxIndent is the depth beyond which JSON is indented no further.
	maxIndent = 20

	// maxSQLStatements bounds the statements of one run of the SQL editor, maxSQLRows the rows that
	// it shows for each, and maxSQLCell the bytes that it shows of a value.
	maxSQLStatements = 100
	maxSQLRows       = 500
	maxSQLCell       = 1000
	// maxSQLRelations bounds the streams and tables that are listed beside the editor.
	maxSQLRelations = 200

	// maxConnectorFields bounds the fields of a connector's form, and maxConnectorText the bytes pasted into it.
	maxConnectorFields = 4000
	maxConnectorText   = 1_000_000
)
