package budget

import "time"

const (
	// Allowance is how many bytes of requests, and how many of answers, a client may hold
	// without using the memory budget.
	Allowance = 32 << 10

	// DefaultLimit is the memory budget, in bytes, if the memory limit is unknown.
	DefaultLimit = 512 << 20
	// minLimit and maxLimit bound the memory budget, in bytes.
	minLimit = 32 << 20
	maxLimit = 2 << 30
	// memoryDivisor sets the memory budget to 1/memoryDivisor of the process's memory limit.
	memoryDivisor = 4

	// offerDivisor bounds optional memory, such as a larger fetch: one client gets at most
	// the free bytes of a pool divided by this number.
	offerDivisor = 4
	// overdrawFactor bounds answers that were built before their size was known: with them
	// a pool holds at most this multiple of its limit.
	overdrawFactor = 2
	// oversizeFactor bounds an oversize request and an oversize answer that are admitted together,
	// as a multiple of the budget.
	oversizeFactor = 3
	// A client is modest, and may bypass the queue, while it holds at most limit/modestDivisor
	// bytes of a pool. Together such clients take at most limit/passingDivisor.
	modestDivisor  = 32
	passingDivisor = 4
	// modestWait is how long a modest client (see modest.go) waits for memory before the pool
	// disconnects the clients that hold memory without transferring data.
	modestWait = 500 * time.Millisecond
	// goneInterval is how often a waiting client is checked for having disconnected.
	goneInterval = time.Second

	// stallTime is the time within which a client that holds reserved memory must transfer
	// another sixteenth of that amount, or be disconnected.
	stallTime = time.Minute
	// contendedStallTime replaces stallTime while other clients wait for memory.
	contendedStallTime = 10 * time.Second
	// minStallTime is the lower bound to which contendedStallTime shrinks as more clients
	// compete. While a modest client is kept waiting, every client that holds pool memory must
	// also transfer leastProgress bytes per minStallTime.
	minStallTime  = time.Second
	leastProgress = 32 << 10
	// fewClients is the number of competing clients above which contendedStallTime shrinks.
	fewClients = 64
	// stuckTime is how long a client that holds more than a pool's limit, and is waiting for
	// the server, may block oversize reservations in the other pool (see oversize.go).
	stuckTime = 30 * time.Second
	// progressDivisor defines progress: a client has made progress once it has transferred
	// 1/progressDivisor of its reserved bytes.
	progressDivisor = 16
	// sweepInterval is how often clients that hold reserved memory are checked for stalls.
	sweepInterval = 250 * time.Millisecond
)
