package server

import "time"

const (
	// drainTime is how long requests in flight may take once the server stops. After
	// that the broker, then HTTP, each get closeTime to close; the total stays under a
	// second.
	drainTime = 600 * time.Millisecond
	closeTime = 150 * time.Millisecond
	// stopTime bounds a whole shutdown. It is below the 30 seconds after which systemd and Kubernetes
	// kill the process, which would leave no trace of the cause.
	stopTime = 25 * time.Second

	// auditWait is how long a request may wait for the audit file before the file is written in the background.
	auditWait = time.Second

	// shardTime bounds each of a cluster member's two waits before it serves: for the shards to
	// have leaders, and then for its own replicas to catch up. Time during which the node
	// copies data does not count.
	shardTime = 20 * time.Second
	// progressEvery is how often a starting node reports how much it has copied.
	progressEvery = 5 * time.Second

	// startTime bounds how long a request waits for the server to start. Clients may
	// time out sooner.
	startTime = time.Minute

	// maxRememberedDamage bounds the damaged files that a start verifies, and so its delay.
	// damageFileBytes is enough for their names.
	maxRememberedDamage = 32
	damageFileBytes     = 4 << 10

	// freePortTries bounds the attempts to find a port that is free on both addresses of
	// localhost.
	freePortTries = 8

	// Limits of the HTTP listener.
	httpHeaderTime  = 5 * time.Second
	httpIdleTime    = 2 * time.Minute
	httpHeaderBytes = 32 << 10
	// Each httpBodyStep bytes of a request's body must arrive within httpBodyTime.
	httpBodyStep = 64 << 10
	httpBodyTime = 30 * time.Second
	// httpWriteTime is how long an HTTP/2 connection may take no byte. A response's own deadline
	// cannot end a write that blocks the whole connection.
	httpWriteTime = 30 * time.Second
	// httpLargestBody is the most bytes of an HTTP request's body that any route accepts.
	httpLargestBody = 64 << 20
	// httpFirstBody is how many bytes of an HTTP request's body are read before memory for the
	// whole body is reserved from the memory budget.
	httpFirstBody = 8 << 10
	// An HTTP request reserves httpBodyCopies times the size of its body from the memory
	// budget, because the body is read, decoded and passed on.
	httpBodyCopies = 3
	// An HTTP response reserves httpAnswerCopies times its size from the memory budget while it
	// is built.
	httpAnswerCopies = 3
	// httpGuessedAnswer is the bytes assumed for an HTTP answer while the first one for its URL
	// is being built.
	httpGuessedAnswer = 1 << 20
	// httpKnownAnswers is the number of URLs whose answer sizes are remembered.
	httpKnownAnswers = 1024

	// memoryShare is the part of a container's memory limit that the garbage
	// collector may let the heap grow to.
	memoryShare = 0.9
	// memoryLooks is how often the process's memory is checked. Above the limit each check
	// releases memory, but the garbage collections for that may take at most 1/memoryRelief of
	// the time, because collecting a large heap takes seconds. An alarm clears when usage is
	// 1/memorySlack below the limit.
	memoryLooks  = time.Second
	memoryRelief = 10
	memorySlack  = 16
	// From collectPercent of the limit jobs wait for their garbage to be released, from pressedPercent they get
	// fewer buffers, and from suspendPercent the largest are suspended. For graceTime after jobs have given way,
	// the alarm waits until gracePercent, if the machine has that much to spare.
	collectPercent = 75
	pressedPercent = 85
	suspendPercent = 95
	gracePercent   = 125
	graceTime      = 4 * time.Second
	// leastJobMemory is the least that jobs.memory counts as, in bytes.
	leastJobMemory = 16 << 20
	// A new job is refused if idle jobs would take more than the memory limit divided by fixedJobsDivisor.
	fixedJobsDivisor = 4
	// quietLooks is how many consecutive memory checks must find the memory budget unused
	// before the garbage left by an overload is returned to the operating system.
	quietLooks = 2
	// While the cache holds more than cacheLarge bytes, its limit is adjusted often enough to
	// react to another process that allocates fastestAllocation bytes a second, but at most
	// once per cacheLooks.
	cacheLarge        = 128 << 20
	fastestAllocation = 32 << 30
	cacheLooks        = 20 * time.Millisecond
	// While the kernel reports that tasks stall on memory for highPressure percent of the time
	// or more, the cache is limited to 1/pressedShare of its usual limit.
	highPressure = 10
	pressedShare = 4

	// embeddedFile is the WAL file size of an embedded server, and of one on an in-memory file system,
	// where preallocating a file takes time and memory.
	embeddedFile = 4 << 20
	// garbageBytes is about how much garbage the heap may hold per two cores before it is collected. That
	// amount is kept between leastGarbage and mostGarbage percent of the live heap.
	garbageBytes = 24 << 20
	leastGarbage = 20
	mostGarbage  = 200
	// The garbage of a large heap is bounded to 1/roomDivisor of the room below the memory limit, or to
	// 1/garbageDivisor of that limit if this is more.
	roomDivisor    = 4
	garbageDivisor = 10
	// A large heap is stable after calmTime with little allocation, and may then hold stableGarbage percent of garbage.
	calmTime      = 10 * time.Second
	stableGarbage = 10
	// After a collection, the live heap is measured again at intervals that double from firstPaceRecheck up to
	// lastPaceRecheck.
	firstPaceRecheck = 25 * time.Millisecond
	lastPaceRecheck  = time.Second
)
