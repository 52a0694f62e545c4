package membership

import "time"

const (
	// DefaultPort is where nodes listen for each other.
	DefaultPort = "7633"

	// stepEvery is how often a member checks for work, reportEvery how often it sends
	// its status report, and aliveFor how long a report stays valid.
	stepEvery   = 250 * time.Millisecond
	reportEvery = time.Second
	aliveFor    = 4 * time.Second
	// A node gives up leadership when its disk has stalled for slowDisk, or it has not reached
	// a live node for partialAfter, which lets reports of a dead one expire. It leads again
	// after steadyAfter without trouble. handOverRest is the pause after a failed hand-over.
	slowDisk     = time.Second
	partialAfter = 2500 * time.Millisecond
	steadyAfter  = 10 * time.Second
	handOverRest = 5 * time.Second
	// lagTime is how long a replica may lag behind its leader and still count as in sync.
	lagTime = 3 * time.Second
	// adviceAfter is how long replicas must be known to differ before the log says what to do.
	// A node that is about to stop sees no majority for a moment, and would give the wrong advice.
	adviceAfter = 2 * time.Second
	// callTime bounds the wait for an answer of Calls.
	callTime = 3 * time.Second
	// commandTime bounds a command about members, answerTime one try of it.
	commandTime = 10 * time.Second
	answerTime  = 2 * time.Second
	retryDelay  = 100 * time.Millisecond
	// seedDelay is how often seeds are asked anew, seedTime how long one may take.
	seedDelay = 300 * time.Millisecond
	seedTime  = 2 * time.Second
	// remindEvery is how often a node that waits for a seed logs that.
	remindEvery = 30 * time.Second
	// joinTimeout is how long a node with an invitation tries to join.
	joinTimeout = 30 * time.Second
	// neededTime bounds how long a stopping node waits until it is safe to stop, leaveTime how
	// long it waits for its hand-overs. drainLook is the polling interval for those.
	neededTime = 5 * time.Second
	leaveTime  = 2 * time.Second
	drainLook  = 20 * time.Millisecond
	// LeastSecret is the shared secret's minimum length in bytes: an attacker who
	// obtains a proof could guess a shorter one.
	LeastSecret = 16
	maxFile     = 1 << 20
)
