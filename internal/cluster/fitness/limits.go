package fitness

import "time"

const (
	// StallLimit is how long a write may be pending before the node gives up leadership, and hungAfter before
	// it sheds its clients.
	StallLimit = time.Second
	hungAfter  = 7 * time.Second

	// partialAfter is how long a node may miss a peer that other nodes still reach. It gives them time to notice
	// that the peer is dead, if it is. It must also be short: after a cut between two nodes, leadership must move
	// well before their requests time out at 4 s.
	partialAfter = 900 * time.Millisecond
	// A node has a poor link if it has had strayCuts such gaps within outageWindow, beside those to the peer that it misses most.
	strayCuts = 2
	// hiccupLimit replaces partialAfter for a peer that has returned sooner than that, within hiccupMemory.
	hiccupLimit  = 5 * time.Second
	hiccupMemory = 10 * time.Minute

	// A node sheds its clients once it has lacked a majority for shedAfter within shedWindow. With the 1.1 s that
	// it takes to notice silence, that is longer than a network's usual hiccup, and lets clients move within 10 s.
	shedAfter  = 6 * time.Second
	shedWindow = 30 * time.Second
	// A link is flapping after flapOutages outages within outageWindow, until it has worked for longestCalm.
	// A node that has shed its clients admits them after calmPerOutage for each outage but the first, or longestCalm.
	flapOutages   = 3
	outageWindow  = 2 * time.Minute
	calmPerOutage = 10 * time.Second
	longestCalm   = 30 * time.Second
	// A gap of pauseAfter between two samples means that the process was paused. For pauseGrace after that, its
	// connections seem silent although the network may work.
	pauseAfter = time.Second
	pauseGrace = 2 * time.Second

	// A commit is delayed once it has been pending for delayedAfter, which its node then reports for delayedFor.
	delayedAfter = time.Second
	delayedFor   = 10 * time.Second
	// CommitLimit is how long a commit may take before its node gives up leadership, unless another node's are delayed too.
	CommitLimit = 5 * time.Second
	// If a follower lags, recurringDelays within shedWindow, or as many seconds of them, have the same effect.
	recurringDelays = 3
	// So do two failed takeovers within takeoverMemory. Those of several groups count as one unless they are takeoversApart.
	takeoverMemory = 10 * time.Minute
	takeoversApart = 3 * time.Second
	// leftBehindAfter is how long a node may be out of sync within shedWindow before it sheds its clients. It
	// takes 4 to 5 s of lag to be out of sync.
	leftBehindAfter = 8 * time.Second
	// lagGrace is how long after its start or a pause a node may lag without becoming unsettled. A new node does
	// until the leaders have reported on it.
	lagGrace = 5 * time.Second

	// freshAlarmFor is how long after its own memory alarm a node does not take over from another node's. It is
	// the shortest stay of shards whose load causes the alarm, and the longest wait of their publishers.
	freshAlarmFor = 10 * time.Second

	// SlowWrite is the typical time of a write above which a disk can be steadily slow.
	SlowWrite = 100 * time.Millisecond
	// SlowFactor is how many times as long as the other nodes' its writes must take for that.
	SlowFactor = 5
	// The typical time is that of the last writeWindow, and takes leastWriteSamples seconds with writes.
	writeWindow       = 30 * time.Second
	leastWriteSamples = 10

	// A node is in a crash loop once loopCrashes processes in a row have each crashed within longestLoopLife.
	loopCrashes     = 3
	longestLoopLife = 2 * time.Minute
	// leastLoopExit is the least uptime that ends a crash loop.
	leastLoopExit = 10 * time.Second
)

// These are the waits before a node leads again: after any trouble, a memory alarm, a poor link, and a slow disk.
var (
	settling = waits{first: 10 * time.Second, longest: 80 * time.Second, apart: 5 * time.Second}
	alarmed  = waits{first: 30 * time.Second, longest: 30 * time.Minute}
	linked   = waits{first: time.Minute, longest: 30 * time.Minute}
	slowed   = waits{first: time.Minute, longest: 30 * time.Minute}
)

// caughtUp is the wait before a node that was left behind admits clients again.
var caughtUp = waits{first: 2 * time.Second, longest: 30 * time.Second}
