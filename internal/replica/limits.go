package replica

import "time"

// DefaultMoveRate is the default of Options.MoveRate, in bytes per second.
const DefaultMoveRate = 64 << 20

const (
	// maxProposalBytes bounds one proposal; more is ErrTooLarge. It has room for
	// the largest message of RabbitMQ 3, 128 MiB, and its headers.
	maxProposalBytes = 130 << 20
	// maxHostBytes bounds the proposals held by all of a host's groups.
	maxHostBytes = 128 << 20
	// maxUncommittedBytes is the limit at which Raft drops proposals. The window of entries in
	// flight is far smaller.
	maxUncommittedBytes = 64 << 20

	// maxMessageBytes bounds the entries of one message to a follower. maxInflightMessages and
	// maxInflightBytes bound the messages that a follower has not acknowledged.
	maxMessageBytes     = 1 << 20
	maxInflightMessages = 256
	maxInflightBytes    = 16 << 20
	// maxApplyBytes bounds the entries applied per raft.Ready. maxRounds bounds how many of
	// them one group handles in a row before other groups get a turn.
	maxApplyBytes = 4 << 20
	maxRounds     = 4

	// maxInboxMessages and maxInboxBytes bound the peer messages in a loop's inbox; further
	// ones are dropped, as a network might. Messages without payload (votes, heartbeats,
	// responses) are counted separately, so that they are not dropped together with entries.
	maxInboxMessages = 4096
	maxInboxBytes    = 64 << 20
	// maxReads bounds a group's pending ReadIndex requests.
	maxReads = 4096

	// maxSpareBodies bounds the bytes of entry buffers that a loop keeps for reuse.
	// Their sizes are multiples of bodyStep.
	maxSpareBodies = 8 << 20
	bodyStep       = 64 << 10
	// A group tracks at most maxPooledEntries entries in a Buffer. A leader uses one only while no follower
	// lacks more than maxPooledLag entries.
	maxPooledEntries = 256
	maxPooledLag     = 12
	// stepEntries is how many full entries fit into the largest flush.
	stepEntries = 4
	// poison overwrites recycled buffers, all of them in tests (tuning.poison). It is not a valid
	// entry version.
	poison = 0xDB

	// tickInterval is Raft's unit of time. A follower campaigns after one to two times
	// electionTicks without a message.
	tickInterval   = 100 * time.Millisecond
	electionTicks  = 10
	heartbeatTicks = 1
	// readTicks is the time after which an unanswered read fails. It is as long as a node may go without an answer
	// before it counts as cut off. A shorter time would fail all reads at a distant node that keeps its clients.
	readTicks = 4 * electionTicks
	// readRepeatTicks is the time after which an unanswered read asks the leader again.
	readRepeatTicks = 3
	// smallGroup is the most members with which a leader answers polls at once.
	smallGroup = 5
	// stuckTicks is how long proposals wait before they time out when the majority responds but
	// cannot write.
	stuckTicks = 10 * electionTicks
	// handOverTicks is how long a leadership transfer waits for the entries in flight.
	handOverTicks = 5
	// slowDiskTicks is how long writes may stall before a node transfers its leaderships.
	// hungDiskTicks is how long they may stall before the process exits (disk.go).
	slowDiskTicks = 10
	hungDiskTicks = 200
	// retainedTicks is how often a starved member asks its leader which records are retained.
	retainedTicks = 20
	// peerTicks is how often Status.Peers is refreshed.
	peerTicks = 10

	// maxHistory bounds the marks, up to two per term, by which members compare their logs.
	maxHistory = 128
	// A group samples at most one entry in sampleMs of log time, and keeps maxSamples of them: over four minutes.
	sampleMs   = 1000
	maxSamples = 256
	// historyTicks is how often a leader sends its history to a member that answers. After
	// silentTicks without an answer, every append and heartbeat carries it.
	historyTicks = 20
	silentTicks  = 3
	// conflictTicks is how long this member neither follows nor votes for a member that has
	// contradicted its committed entries. It is long enough for the other members to hold an
	// election.
	conflictTicks = 5 * electionTicks
	// askDivergedTicks is how often a member with conflicting entries is asked whether a
	// majority follows it.
	askDivergedTicks = 5

	// minTickSpacing is the minimum interval between the empty entries (ticks) proposed for a
	// deadline that stays in the past, as a deadline may while expiry is suspended.
	minTickSpacing = time.Second
	// maxDeadlineWait caps a deadline timer, in milliseconds.
	maxDeadlineWait = 24 * 60 * 60 * 1000

	// A caller of Help steps a loop itself if at most mostHelped events are waiting, and the
	// loop's latest step answered at most fewAnswered times as many proposals as there are
	// events waiting.
	mostHelped  = 128
	fewAnswered = 4

	// restTime is how long nothing is written before the log counts as idle.
	restTime = 10 * time.Millisecond

	// After a commit that answered leastRound to mostRound callers, the loop waits up to
	// roundTime for their next requests (see round). Failed attempts back off by up to
	// mostSkipped commits.
	leastRound  = 8
	mostRound   = 256
	roundTime   = 500 * time.Microsecond
	mostSkipped = 1024

	// encodeSlice is how long a loop encodes checkpoint pages before returning to its
	// groups.
	encodeSlice = 2 * time.Millisecond
	// maxReplay is the estimated replay time that triggers a checkpoint.
	maxReplay = time.Second
	// cutRetry is the retry delay for a checkpoint on a full disk.
	cutRetry = time.Second

	// promoteLag is how many entries a learner may be behind to be promoted.
	promoteLag = 64
	// A member is not in sync if it lacks more than lagBytes of committed entries, or lacks an
	// entry that the leader applied between lagTicks and 2*lagTicks ago.
	lagBytes = 32 << 20
	lagTicks = 10

	// snapshotDataBytes bounds the records in one message of a snapshot.
	snapshotDataBytes = 1 << 20
	// snapshotRetryTicks is how long a snapshot request waits for an answer before another
	// member is asked.
	snapshotRetryTicks = 5
	// snapshotIdleTicks is how long a snapshot offer stays valid without a sign that the member
	// is fetching it.
	snapshotIdleTicks = 50
	// snapshotAliveTicks is how often a member tells the leader that it is still fetching a
	// snapshot.
	snapshotAliveTicks = 10
	// repairRetryTicks is how long a repair waits for an answer before it asks another member.
	// repairRounds is how often it asks each member before it pauses.
	repairRetryTicks = 20
	repairRounds     = 3
	// minRepairPause and maxRepairPause bound the pause before a failed repair is tried again.
	minRepairPause = 500 * time.Millisecond
	maxRepairPause = 30 * time.Second
	// repairCutTicks is the time between the checkpoints that repairs request, repairWaitTicks
	// how long a finished repair waits for its checkpoint.
	repairCutTicks  = 5
	repairWaitTicks = 600
	// maxServing bounds queued snapshot requests. Further ones are dropped, and their
	// senders retry.
	maxServing = 64
	// maxPageSessions bounds the checkpoints held open for other members to read; an unused one
	// is closed after pageSessionIdle.
	maxPageSessions = 8
	pageSessionIdle = 10 * time.Second
)

// Limits of the backup.
const (
	// maxBackupLogBytes is how far back in the WAL a group keeps entries for the backup, but at
	// most the disk's size divided by backupDiskShare. Each start reads that much.
	maxBackupLogBytes = 4 << 30
	backupDiskShare   = 4
	// maxBackupLogEntries bounds the entries that one group keeps for the backup, because each
	// takes memory.
	maxBackupLogEntries = 1 << 18
	// restoredTerms is added to a restored group's term. Kafka's clients then see a leader epoch
	// above any that the lost cluster reached after the cut, and notice the truncation.
	restoredTerms = 1000
)

// tuning holds the limits that tests override.
type tuning struct {
	// entryBytes is the size at which no more proposals are added to an entry.
	entryBytes int
	// entriesInFlight and bytesInFlight bound a group's entries that are proposed and not yet
	// applied. At most smallInFlight entries smaller than worthBytes may be in flight, and only
	// one in a single-member group.
	entriesInFlight int
	bytesInFlight   int
	worthBytes      int
	smallInFlight   int
	// flushHere applies to a host with a single loop. That loop flushes appends of up to this
	// many bytes itself, and leaves larger ones to the flush goroutine.
	flushHere int
	// uncommittedBytes is Raft's own limit.
	uncommittedBytes uint64
	// groupBytes bounds the proposals held by one group.
	groupBytes int64
	// keepBytes and keepLeaderBytes are Options.KeepLog and Options.KeepLogForSlow.
	keepBytes       uint64
	keepLeaderBytes uint64
	// pageBytes bounds the pages in one message of a snapshot.
	pageBytes int
	// moveRate is how fast a node fetches the snapshots of all its groups together, in
	// bytes per second.
	moveRate int64
	// poison overwrites recycled entry buffers, to expose use after free.
	poison bool
}

// lightBytes is the size up to which an entry need not wait for the backlog.
func (t *tuning) lightBytes() int { return min(t.entryBytes/16, t.worthBytes) }

func defaultTuning() tuning {
	return tuning{
		entryBytes:       1 << 20,
		entriesInFlight:  8,
		bytesInFlight:    8 << 20,
		worthBytes:       64 << 10,
		smallInFlight:    4,
		flushHere:        64 << 10,
		uncommittedBytes: maxUncommittedBytes,
		groupBytes:       32 << 20,
		keepBytes:        4 << 20,
		keepLeaderBytes:  64 << 20,
		pageBytes:        256 << 10,
		moveRate:         DefaultMoveRate,
	}
}
