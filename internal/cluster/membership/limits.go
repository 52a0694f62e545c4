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
	// lingerTime is how long a retired node may keep its connections while it stops.
	lingerTime = 2 * time.Second
	// A node with more than promptPeers peers rests between steps, restPerPeer for each further one.
	promptPeers = 8
	restPerPeer = 3 * time.Millisecond
	// handOverTime is how long after its leader's last report a shard may lack a leader
	// without counting as a fault, if all its voters are alive.
	handOverTime = 3 * time.Second
	// measureEvery is how often a node adds up the sizes of its replicas while none is arriving.
	measureEvery = 5 * time.Second
	// These are the default LoadRules. A leader samples its shards' load loadSamples times in loadWindow, and
	// reports the busiestPartitions of each.
	loadWindow        = 5 * time.Minute
	leaderRest        = 10 * time.Minute
	replicaRest       = time.Hour
	leastLoad         = 4 << 20
	loadSamples       = 60
	busiestPartitions = 3
	// freeingTime is how long a node's disk may still hold a replica that has moved away.
	freeingTime = 5 * time.Minute
	// unheardAfter is how long a node's connection may be silent; it corresponds to two missed
	// heartbeats.
	unheardAfter = 1100 * time.Millisecond
	// verdictFor is how long the verdict of a node that comes and goes outlasts its last report.
	verdictFor = time.Minute
	// handOverRest is the pause after a failed leadership transfer.
	handOverRest = 5 * time.Second
	// lagTime is how long a replica may lag behind its leader and still count as in sync.
	lagTime = 3 * time.Second
	// readerLease is how long Java and librdkafka fetch from a follower before they ask the leader again.
	readerLease = 5 * time.Minute
	// adviceAfter is how long a problem must last before it is logged. Brief problems are
	// normal: a stopping node sees no majority for a moment, and a starting node sees old
	// addresses.
	adviceAfter = 2 * time.Second
	// callTime bounds the wait for an answer of Calls.
	callTime = 3 * time.Second
	// commandTime is the timeout of a membership command, answerTime that of a single attempt.
	commandTime = 10 * time.Second
	answerTime  = 2 * time.Second
	retryDelay  = 100 * time.Millisecond
	// seedDelay is the pause between rounds of asking the seeds; seedTime is the timeout per
	// seed.
	seedDelay = 300 * time.Millisecond
	seedTime  = 2 * time.Second
	// upgradeRetry is how long a standalone node waits before it tries again to finish its upgrade.
	upgradeRetry = 30 * time.Second
	// remindEvery is how often a node logs that it is still waiting for a seed. The first
	// message is not a warning, since nodes never start at the same moment; the reminders are.
	remindEvery = 30 * time.Second
	// joinTimeout is how long a node with an invitation tries to join.
	joinTimeout = 30 * time.Second
	// rebuildTime is how long a node with unusable data asks to be replaced before it tries to
	// open that data again.
	rebuildTime = 30 * time.Second
	// shedOwnerTime is how long a node has reported that it sheds its clients before the others delete its exclusive
	// queues. A node that has just recovered deletes them itself, and must not lose its new clients.
	shedOwnerTime = 5 * time.Second
	// neededTime bounds how long a stopping node waits until it is safe to stop, and leaveTime
	// how long it waits for its leadership transfers. drainLook is the polling interval during
	// those transfers.
	neededTime = 5 * time.Second
	leaveTime  = 2 * time.Second
	drainLook  = 20 * time.Millisecond
	// maxCauses bounds the findings that one message lists.
	maxCauses = 12
	// tokenAddresses bounds the addresses in an invitation, which people copy.
	tokenAddresses = 5
	// LeastSecret is the shared secret's minimum length in bytes. An attacker who obtained the
	// HMAC from a join request could guess a shorter secret offline.
	LeastSecret = 16
	maxFile     = 1 << 20
)
