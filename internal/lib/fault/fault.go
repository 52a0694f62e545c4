// Package fault names the bugs that are planted in the product to see whether
// the simulator finds them. Without the build tag "planted" On is a constant
// false, and the compiler leaves nothing of them behind.
package fault

// Bug is a planted bug. The comment says where it bites.
type Bug uint8

// The bugs.
const (
	None Bug = iota
	// AckBeforeSync acknowledges what was written and not synced (store/wal).
	AckBeforeSync
	// DropTail forgets the last entry of every log at a restart (store).
	DropTail
	// LoseLog forgets at a restart all entries above the checkpoint and votes on
	// (store).
	LoseLog
	// RecycleEarly gives back WAL files whose records are still wanted (store).
	RecycleEarly
	// CheckpointAhead lets recovery begin behind entries that no checkpoint
	// covers (store).
	CheckpointAhead
	// SkipChecksum delivers sealed records without a look at their checksum
	// (store).
	SkipChecksum
	// BlindScrubber ignores the damage that it reads (store).
	BlindScrubber
	// RepairDropsRun leaves out some of the records that it copies (replica).
	RepairDropsRun
	// MixCompacted repairs a compacted partition from two members' copies (replica).
	MixCompacted
	// BelowLogStart delivers records that were deleted (broker, store).
	BelowLogStart
	// SkipDedup appends repeated batches of idempotent producers again (broker).
	SkipDedup
	// ForgetDedup restores shards without what producers have sent (broker).
	ForgetDedup
	// ReorderBatches swaps the first two batches that a partition gets in one
	// entry (broker).
	ReorderBatches
	// LowWatermark shows a high watermark that is one too low (broker).
	LowWatermark
	// HighWatermark shows one that is one too high (broker).
	HighWatermark
	// LoseOffset answers now and then a commit of offsets that it forgets
	// (broker).
	LoseOffset
	// ZombieCommit takes commits of members that the group has left behind
	// (broker).
	ZombieCommit
	// StaleRead answers with committed offsets without asking the majority
	// (broker).
	StaleRead
	// GreedyRetention keeps half of what it must (broker).
	GreedyRetention
	// ForgetVote forgets at a restart whom a member has voted for (replica).
	ForgetVote
	// PoisonCommand panics when a client commits for a partition that cannot be
	// (broker).
	PoisonCommand
	// LoseDecision forgets, when leadership changes, the transactions whose fate
	// is decided and not yet known everywhere (broker).
	LoseDecision
	// StableAhead lets readers of committed data read one record of the oldest
	// open transaction (broker).
	StableAhead
	// ForgetAborted restores partitions without what was aborted in them
	// (state/topic).
	ForgetAborted
	// CompactDropsLatest lets compaction keep the first record of a key that it
	// meets, not the last (store).
	CompactDropsLatest
	// CompactIgnoresDirtyPoint compacts up to the end of the log, open
	// transactions and what is not durable included (store).
	CompactIgnoresDirtyPoint
	// SkipRevocation gives a member of a consumer group a partition that another one has
	// not been asked to give up (state/group).
	SkipRevocation
	// ForgetClaims converts a classic group without what its members read (state/group).
	ForgetClaims
	// KeepOwner does not free the partitions of a member that has gone (state/group).
	KeepOwner
	// LoseSettle answers now and then a settle that it forgets (state/lease).
	LoseSettle
	// ForgetRedelivered delivers after a change of leadership as if nothing had
	// been delivered before (state/lease).
	ForgetRedelivered
	// LoseReturned forgets the records that a session gives back when it ends
	// (state/lease).
	LoseReturned
	// GiveTwice gives some records to two consumers (state/lease).
	GiveTwice
	// LoseLetter settles some dead letters that it does not deliver (broker).
	LoseLetter
	// RepeatLetter delivers some dead letters twice (broker).
	RepeatLetter
	// DropUnsettled lets a rewrite leave behind the record after some that are
	// settled (store).
	DropUnsettled
	// EagerOwner hands over records of message groups and to single active
	// consumers before that is logged, and without asking whether it still leads
	// (broker).
	EagerOwner
	// ShortLease ends leases by time when half of it has passed (state/lease).
	ShortLease
	// BreakGroup gives some records although somebody has another of their group
	// (state/lease).
	BreakGroup
	// FireEarly delivers scheduled records when half of their time has passed
	// (broker).
	FireEarly
	// ForgetReturn does not count some of the returns (state/lease).
	ForgetReturn
	// KeepCancelled delivers scheduled records that were cancelled (broker).
	KeepCancelled
	// LoseAck answers some acknowledgements of share groups that it forgets (state/lease).
	LoseAck
	// ForeignAck takes acknowledgements of records that another member has acquired
	// (state/lease).
	ForeignAck
	// ShortLock ends the locks of share groups long before their time (state/lease).
	ShortLock
	// SettleAbandoned settles a record of every lock that ends unacknowledged (state/lease).
	SettleAbandoned
	// ForgetLast does not tell Raft, when it leads again, of the last entry that was
	// written without it (replica).
	ForgetLast
	// TwoVoters changes one vote at a time (replica).
	TwoVoters
	// EarlyVote gives a vote to members that have not caught up (replica).
	EarlyVote
	// ReuseRaftID gives a node that returns to a group without its data its former Raft id
	// (replica).
	ReuseRaftID
	// ForgetSender restores groups without how far the lanes of nodes have come
	// (state/dedup).
	ForgetSender
	// AcceptGap applies commands of lanes although earlier ones are missing
	// (state/dedup).
	AcceptGap
	// ForgetLeases adopts no lease of an earlier leader (broker).
	ForgetLeases
	// OldAttachment takes what a leader has said before the node attached anew (broker).
	OldAttachment
	// LateDelivery hands on deliveries of strict queues however old they are (broker).
	LateDelivery
	// StaleRoute answers a definition before the other nodes have it (broker).
	StaleRoute
	// ExpireByOwnCount lets any node delete a queue that its own clients do not use (broker).
	ExpireByOwnCount
	// UnloggedRefusal leaves the number of a refused command out of the log (broker).
	UnloggedRefusal
	// TrustOldFolder lets a node in that has less than it has acknowledged (replica).
	TrustOldFolder
	// IgnoreDivergence follows a leader that contradicts committed entries (replica).
	IgnoreDivergence
	// SkipFence appends batches for a stretch that is closed (broker).
	SkipFence
	// SkipDedupKey appends batches again whose key the partition has taken (broker).
	SkipDedupKey
	// ForgetDedupKey restores shards without the keys that were taken (broker).
	ForgetDedupKey
	// DeliverTaken delivers entries that another consumer of the group has taken
	// meanwhile (state/cursor).
	DeliverTaken
	// ForgetPending leaves the pending entries of groups out of checkpoints (state/cursor).
	ForgetPending
	// ForgetMessages leaves the messages of idempotent producers out of checkpoints
	// (state/cursor).
	ForgetMessages
	// TrimPending lets a trim of acknowledged entries remove pending ones (state/cursor).
	TrimPending
	// SkipBarrier reads a node's own state without asking the majority (broker).
	SkipBarrier
	// ResendAbandoned forwards clients' commands after a network cut, however old they are (broker).
	ResendAbandoned
	// ForwardCommit forwards a transaction's offsets from a node that is not their coordinator (broker).
	ForwardCommit
	end
)

var names = [...]string{
	"none", "ack-before-sync", "drop-tail", "lose-log", "recycle-early", "checkpoint-ahead", "skip-checksum",
	"blind-scrubber", "repair-drops-run", "mix-compacted",
	"below-floor", "skip-dedup", "forget-dedup", "reorder-batches", "low-watermark", "high-watermark", "lose-offset",
	"zombie-commit", "stale-read", "greedy-retention", "forget-vote", "poison-command", "lose-decision",
	"stable-ahead", "forget-aborted",
	"compact-drops-latest", "compact-ignores-dirty-point",
	"skip-revocation", "forget-claims", "keep-owner",
	"lose-settle", "forget-redelivered", "lose-returned", "give-twice", "lose-letter", "repeat-letter",
	"drop-unsettled",
	"eager-owner", "short-lease", "break-group", "fire-early", "forget-return", "keep-cancelled",
	"lose-ack", "foreign-ack", "short-lock", "settle-abandoned",
	"forget-last", "two-voters", "early-vote", "reuse-raft-id", "forget-lane", "accept-gap",
	"forget-leases", "old-attachment", "late-delivery", "stale-route", "expire-by-own-count", "unlogged-refusal", "trust-old-folder",
	"ignore-divergence",
	"skip-fence",
	"skip-once", "forget-once",
	"deliver-taken", "forget-pending", "forget-messages", "trim-pending", "skip-barrier",
	"resend-abandoned", "forward-commit",
}

// String returns the bug's name.
func (b Bug) String() string { return names[b] }

// All lists the bugs.
func All() []Bug {
	var all []Bug
	for b := None + 1; b < end; b++ {
		all = append(all, b)
	}
	return all
}
