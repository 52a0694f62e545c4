// Package fault lists bugs that are deliberately planted in the product to check that the
// simulator finds them. Without the build tag "planted", On is constant false and the compiler
// removes them.
package fault

// Bug is a planted bug. Each constant's comment names the package that contains it.
type Bug uint8

// The bugs.
const (
	None Bug = iota
	// AckBeforeSync acknowledges what was written and not synced (store/wal).
	AckBeforeSync
	// DropTail forgets the last entry of every log at a restart (store).
	DropTail
	// LoseLog drops all entries above the checkpoint at a restart, and the node keeps voting
	// (store).
	LoseLog
	// RecycleEarly recycles WAL files whose records are still needed (store).
	RecycleEarly
	// CheckpointAhead starts recovery after entries that no checkpoint covers (store).
	CheckpointAhead
	// SkipChecksum delivers sealed records without verifying their checksum (store).
	SkipChecksum
	// BlindScrubber ignores the damage that it reads (store).
	BlindScrubber
	// RepairDropsRun leaves out some of the records that it copies (replica).
	RepairDropsRun
	// EvictBeforeAdd evicts the records of an upload that has only begun (broker).
	EvictBeforeAdd
	// GapAfterSnapshot installs a snapshot without raising the local log start offsets (replica).
	GapAfterSnapshot
	// AddAfterAbort adds an object whose upload was aborted (state/tier).
	AddAfterAbort
	// TombstoneOverTier removes tombstones although older records of their keys are tiered (broker).
	TombstoneOverTier
	// ColdIsOutOfRange reports a tiered offset as out of range (broker).
	ColdIsOutOfRange
	// ColdIsCompacted skips tiered records, as if compaction had removed them (broker).
	ColdIsCompacted
	// MixCompacted repairs a compacted partition from two members' copies (replica).
	MixCompacted
	// BelowLogStart delivers records that were deleted (broker, store).
	BelowLogStart
	// SkipDedup appends repeated batches of idempotent producers again (broker).
	SkipDedup
	// ForgetDedup restores shards without their idempotent producer state (broker).
	ForgetDedup
	// StampBeforeAgreement lets a node that has just started trust its own clock (cluster/membership).
	StampBeforeAgreement
	// RewindWithoutStep follows a clock backward although log time has not stepped forward (replica).
	RewindWithoutStep
	// StepAfterRewind lets a new leader step forward to the time that its predecessor has taken back (replica).
	StepAfterRewind
	// RewindSkipsLeases leaves the deadlines of timed leases in the future (state/lease).
	RewindSkipsLeases
	// RewindDropsDelayed schedules delayed records by log time, which can go back (broker).
	RewindDropsDelayed
	// RestoreForgetsOffset restores a base as if its log time had never been rewound (replica).
	RestoreForgetsOffset
	// ReorderBatches swaps the first two batches that a partition gets in one
	// entry (broker).
	ReorderBatches
	// LowWatermark shows a high watermark that is one too low (broker).
	LowWatermark
	// HighWatermark reports a high watermark that is one too high (broker).
	HighWatermark
	// LoseOffset acknowledges some offset commits without storing them (broker).
	LoseOffset
	// CommitClearsMissed forgets a group's missed records at its next commit (state/group).
	CommitClearsMissed
	// UncommittedPartitionHidden omits an assigned partition without a commit from the lag (ops/lag).
	UncommittedPartitionHidden
	// ZombieCommit accepts commits from members that the group has fenced (broker).
	ZombieCommit
	// StaleRead answers with committed offsets without asking the majority
	// (broker).
	StaleRead
	// GreedyRetention retains only half of the required data (broker).
	GreedyRetention
	// ForgetVote forgets at a restart whom a member has voted for (replica).
	ForgetVote
	// PoisonCommand panics when a client commits an offset for an invalid partition (broker).
	PoisonCommand
	// LoseDecision forgets, at a leader change, the transactions that are decided but not yet
	// completed everywhere (broker).
	LoseDecision
	// StableAhead lets readers of committed data read one record of the oldest
	// open transaction (broker).
	StableAhead
	// ForgetAborted restores partitions without their aborted transactions (state/topic).
	ForgetAborted
	// CompactDropsLatest lets compaction keep the first record of a key that it
	// meets, not the last (store).
	CompactDropsLatest
	// CompactIgnoresDirtyPoint compacts up to the log end, including open transactions and
	// records that are not yet durable (store).
	CompactIgnoresDirtyPoint
	// SkipRevocation assigns a partition to a consumer group member without asking the current
	// owner to revoke it (state/group).
	SkipRevocation
	// ForgetClaims converts a classic group without its members' assignments (state/group).
	ForgetClaims
	// KeepOwner does not free the partitions of a member that has gone (state/group).
	KeepOwner
	// LoseSettle confirms some settle commands without applying them (state/lease).
	LoseSettle
	// ForgetRedelivered delivers after a change of leadership as if nothing had
	// been delivered before (state/lease).
	ForgetRedelivered
	// LoseReturned forgets the records that a session gives back when it ends
	// (state/lease).
	LoseReturned
	// GiveTwice gives some records to two consumers (state/lease).
	GiveTwice
	// LoseLetter settles some dead letters without delivering them (broker).
	LoseLetter
	// RepeatLetter delivers some dead letters twice (broker).
	RepeatLetter
	// DropUnsettled makes a rewrite drop the record that follows settled records (store).
	DropUnsettled
	// EagerOwner delivers records before the delivery is logged and without confirming
	// leadership, in queues with message groups or a single active consumer (broker).
	EagerOwner
	// ShortLease expires timed leases after half their duration (state/lease).
	ShortLease
	// BreakGroup delivers some records while another record of their message group is in flight
	// (state/lease).
	BreakGroup
	// FireEarly delivers scheduled records when half of their time has passed
	// (broker).
	FireEarly
	// ForgetReturn fails to count some of the times that a consumer returns a record to its
	// queue (state/lease).
	ForgetReturn
	// KeepCancelled delivers scheduled records that were cancelled (broker).
	KeepCancelled
	// LoseAck confirms some share group acknowledgements without applying them (state/lease).
	LoseAck
	// ForeignAck accepts a member's acknowledgements of records that another member has
	// acquired (state/lease).
	ForeignAck
	// ShortLock ends the locks of share groups long before their time (state/lease).
	ShortLock
	// SettleAbandoned settles one of the records of a share group lock whenever the lock ends
	// without an acknowledgement (state/lease).
	SettleAbandoned
	// ForgetLast makes a node that becomes leader again omit to tell Raft about the last entry
	// that it wrote bypassing Raft (replica).
	ForgetLast
	// TwoVoters adds or removes voters one at a time, so that a group can have exactly two
	// (replica).
	TwoVoters
	// EarlyVote gives a vote to members that have not caught up (replica).
	EarlyVote
	// ReuseRaftID gives a node that returns to a group without its data its former Raft id
	// (replica).
	ReuseRaftID
	// ForgetSender restores groups without the last applied command of each sender
	// (state/dedup).
	ForgetSender
	// AcceptGap applies a sender's commands although earlier ones are missing (state/dedup).
	AcceptGap
	// ForgetLeases makes a new leader ignore the leases that earlier leaders granted (broker).
	ForgetLeases
	// OldAttachment makes a node accept messages that a leader sent before the node reattached
	// to that leader (broker).
	OldAttachment
	// LateDelivery hands deliveries from strict queues to consumers however long ago the leader
	// sent them (broker).
	LateDelivery
	// StaleRoute confirms a change of definitions, such as a new binding, before the other
	// nodes have applied it (broker).
	StaleRoute
	// ExpireByOwnCount lets any node delete a queue that its own clients do not use (broker).
	ExpireByOwnCount
	// UnloggedRefusal does not log the sequence number of a forwarded command that was refused
	// (broker).
	UnloggedRefusal
	// TrustOldFolder admits a node that has less data than it acknowledged (replica).
	TrustOldFolder
	// IgnoreDivergence follows a leader that contradicts committed entries (replica).
	IgnoreDivergence
	// SkipFence appends batches to a closed Kinesis shard (broker).
	SkipFence
	// SkipDedupKey appends batches whose deduplication key the partition has already seen
	// (broker).
	SkipDedupKey
	// ForgetDedupKey restores shards without their deduplication keys (broker).
	ForgetDedupKey
	// DeliverTaken delivers entries that were already delivered to another consumer of the
	// group (state/redisstream).
	DeliverTaken
	// ForgetPending leaves the pending entries of groups out of checkpoints
	// (state/redisstream).
	ForgetPending
	// ForgetMessages leaves the messages of idempotent producers out of checkpoints
	// (state/redisstream).
	ForgetMessages
	// TrimPending also removes pending entries in a trim that should remove only acknowledged
	// entries (state/redisstream).
	TrimPending
	// SkipBarrier reads a node's local state without first confirming with a majority that the
	// state is current (broker).
	SkipBarrier
	// StaleQuery lets a leader answer another node's query without confirming that it still leads (broker).
	StaleQuery
	// ResendAbandoned forwards clients' commands after a network partition, however old the
	// commands are (broker).
	ResendAbandoned
	// ForwardCommit forwards a transaction's offsets from a node that is not their coordinator (broker).
	ForwardCommit
	// ReuseSchemaID assigns the highest id again after its schema was deleted (state/subject).
	ReuseSchemaID
	// IgnoreEpoch lets a task's earlier owner continue and commit after another has claimed the
	// task (state/job, bridge/job).
	IgnoreEpoch
	// AcceptRepeat appends records from an outbox that the target already has (state/job).
	AcceptRepeat
	// HalfCommit applies some commits without their changelog records (state/job).
	HalfCommit
	// FlushUncommitted writes a task's changes to the local store before their commit is durable,
	// and keeps them if it is lost (sql/task, sql/store).
	FlushUncommitted
	// MarkOvertakesRows lets a source's progress mark count records that it has not read yet (sql/exec).
	MarkOvertakesRows
	// EndsBeforeDelivery reads a derived topic's ends before its writers have delivered their rows (sql/task).
	EndsBeforeDelivery
	// StaleWriterIdleness trusts that a writer is idle without confirming it at a later barrier (sql/task).
	StaleWriterIdleness
	// SecondWriterIgnored takes a derived topic's watermark from only one of its writers (sql/task).
	SecondWriterIgnored
	// ShallowBarrier does not wait for the queries that write a writer's input (sql/task).
	ShallowBarrier
	// StoredDivisionRounded rounds decimal quotients in plans that were stored with exact division (sql/function).
	StoredDivisionRounded
	// FreeUncommittedRows frees a buffer that still holds uncommitted rows (sql/exec).
	FreeUncommittedRows
	// WindowUpdatedTwice continues an interrupted row at a window that it has already updated (sql/exec).
	WindowUpdatedTwice
	// StepsStarveDeliveries lets deliveries wait for memory that only they can free (bridge/job).
	StepsStarveDeliveries
	// ConfirmBeforeCommit confirms changes to the database before their records are committed (bridge/connect).
	ConfirmBeforeCommit
	// PositionByChangeLSN resumes after the LSN of the last change instead of that of its commit (bridge/connect).
	PositionByChangeLSN
	// SlotAhead streams from a replication slot that is ahead of the committed position (bridge/connect).
	SlotAhead
	// OffsetsOutsideTransaction stores a sink's offsets after the transaction with its rows (bridge/connect).
	OffsetsOutsideTransaction
	// UploadBeforeIntent uploads files before their range of offsets is committed (bridge/connect).
	UploadBeforeIntent
	// CutUnchecked accepts a cut although a log has grown during the pause (replica).
	CutUnchecked
	// BaseValidTooEarly uses a base for cuts that were taken while it was copied (cluster/backup).
	BaseValidTooEarly
	// DeleteUnderBackup deletes tiered objects that a kept cut needs (cluster/backup).
	DeleteUnderBackup
	// CopyDeletes lets a restored copy delete objects of the original's timeline (cluster/backup).
	CopyDeletes
	// TwoOwners ignores the manifests of another cluster in the same timeline (cluster/backup).
	TwoOwners
	// RecoverKeepsNumbers lets a recovered shard send dead letters and the output of jobs under numbers
	// that it has used before (broker/shard).
	RecoverKeepsNumbers
	// DropBeforePlaced drops a replica as soon as a plan removes it (cluster/membership).
	DropBeforePlaced
	// DropOnReplay drops a replica without a ReadIndex of the metadata (cluster/membership).
	DropOnReplay
	// SameRack ignores racks when it chooses the target of a move (state/member).
	SameRack
	// FlappingPlan plans moves that undo earlier ones (state/member).
	FlappingPlan
	// VoteBeforeCopy plans a vote for a replacement that has none of the data (state/member).
	VoteBeforeCopy
	// JoinTwice gives a node that repeats its request to join a second id (state/member).
	JoinTwice
	// ForgetReplaces admits a replacement as a further node (cluster/membership).
	ForgetReplaces
	// StalePlacement carries out placements without a ReadIndex (cluster/membership).
	StalePlacement
	// FlappingLeader makes the nodes disagree on a shard's preferred leader (cluster/membership).
	FlappingLeader
	// ForgetStart does not store a node's start counter (cluster/membership).
	ForgetStart
	// LevelWithoutAbsent raises the feature level without the nodes that are down (cluster/membership).
	LevelWithoutAbsent
	// LevelBeforeFormat logs the feature level before all nodes have raised their data format
	// (cluster/membership).
	LevelBeforeFormat
	// WelcomeRetired accepts the connections of a retired node (cluster/transport).
	WelcomeRetired
	// MirrorClosesGaps appends a copied batch at the partition's end instead of its own offset (state/topic).
	MirrorClosesGaps
	// MirrorKeepsEpoch gives copied batches the source's leader epochs (broker/shard).
	MirrorKeepsEpoch
	// ForeignProducerInDedup remembers the sequences of the source's producers (broker/shard).
	ForeignProducerInDedup
	// OffsetsBeforeRecords copies group offsets without waiting for any records (bridge/mirror).
	OffsetsBeforeRecords
	// OffsetsBeforeMarker copies group offsets while a transaction below the ends is open (bridge/mirror).
	OffsetsBeforeMarker
	// OverwriteMovedGroup copies offsets to a group that is in use here (state/group).
	OverwriteMovedGroup
	// PromoteBeforeDrained opens a promoted topic that is not completely copied (bridge/mirror).
	PromoteBeforeDrained
	// OpenTransactionAfterFailover opens a topic without aborting its transactions (broker/mirrors).
	OpenTransactionAfterFailover
	// TrashForgetsOffsets drops the groups' offsets when their topic goes to the trash (broker/metadata).
	TrashForgetsOffsets
	// TrashSkipsMarker does not end transactions in a partition that is in the trash (broker/shard).
	TrashSkipsMarker
	// RecoverDropsTrash lets a recovered shard drop the partitions that are in the trash (state/topic).
	RecoverDropsTrash
	// StaleHandle leaves the handle of a restored partition deleted (broker/shard).
	StaleHandle
	// EraseAfterRestore applies a late erasure to a topic that has been restored (state/topic).
	EraseAfterRestore
	// TrashFillsDisk keeps the trash although the disk is short (broker/metadata).
	TrashFillsDisk
	// SealIgnoresEnd seals a partition that has grown since it was found empty (state/topic).
	SealIgnoresEnd
	// RemoteIsEmpty takes a shard without a replica on this node for one that holds nothing (broker,
	// cluster/membership).
	RemoteIsEmpty
	// ResultOnLeaderOnly computes the results of a gateway's commands only on the leader (broker/shard).
	ResultOnLeaderOnly
	// MissingIsDeleted confirms a gateway's publish to a queue that is still being created (broker/shard).
	MissingIsDeleted
	// AwaitMembersOnly lets a new leader deliver without waiting for the gateways (broker/shard).
	AwaitMembersOnly
	// LearnerIsLocal serves clients from a replica that does not vote (broker/shard).
	LearnerIsLocal
	// PromiseAfterDrop holds a node to the promises of a replica that it has dropped (replica).
	PromiseAfterDrop
	// ServeAfterDrop reads a dropped replica's records as if they had been deleted (replica).
	ServeAfterDrop
	// DiscardBeforeMark lets a starved replica discard records without a durable mark (replica).
	DiscardBeforeMark
	// MarkedReplicaServes uses a replica that has discarded records ahead of its log (replica).
	MarkedReplicaServes
	// FullStaysLocal keeps a node's clients on its starved replica (broker/shard).
	FullStaysLocal
	// RepairFillsTarget moves a full node's replica to a node that has no room for it (state/member).
	RepairFillsTarget
	// SlowLeaderFlaps does not lengthen the wait of a disk that is slow again (cluster/fitness).
	SlowLeaderFlaps
	// UnknownLoadIsZero lets a new leader take the load before its election for zero (cluster/membership).
	UnknownLoadIsZero
	// BalanceWithoutMargin moves replicas and leaders for any measured gain, however small (state/member).
	BalanceWithoutMargin
	// TombstoneOnReturn marks a dropped replica's partitions as deleted (store).
	TombstoneOnReturn
	// CreateShardTwice begins a new shard again at a node that has dropped it (replica).
	CreateShardTwice
	// PurgeCountsAsAck reports purged records as acknowledged (state/lease).
	PurgeCountsAsAck
	// UnroutableCountsAsDelivered counts a dead letter without a target as dead-lettered (broker).
	UnroutableCountsAsDelivered
	// UnsearchedMeansAbsent does not report the offsets that a search could not read (ops/inspect).
	UnsearchedMeansAbsent
	// EvictedMeansAcknowledged takes a removal that the history has forgotten for an acknowledgement (state/lease).
	EvictedMeansAcknowledged
	// StepAppliedTwice makes a finisher ignore the steps that other shards than the home have committed (broker/intents).
	StepAppliedTwice
	// StepAfterFence accepts the steps of a sender whose transaction was taken over (state/intent).
	StepAfterFence
	// IntentClearedEarly clears an intent as soon as it is stored (broker/intents).
	IntentClearedEarly
	// LateRemovalUnbounded lets a finisher remove what was written after the transaction began (protocol/redis).
	LateRemovalUnbounded
	// AckPastGap finishes a commit when a later one has been written (store/wal).
	AckPastGap
	// DurableInFlight lets frames record as durable what is still being written (store/wal).
	DurableInFlight
	// TakeoverDropsWill forgets the will of an MQTT connection whose node does not answer.
	TakeoverDropsWill
	// ResendGetsNewKey takes the resend of an unanswered MQTT message of QoS 2 for a new message (broker/mqttstore).
	ResendGetsNewKey
	// ReleaseNotSaved answers a PUBREL before the session has stored that its packet identifier is free (broker/mqttstore).
	ReleaseNotSaved
	// ContactResetsWindow forgets all outages at any contact with the majority (cluster/fitness).
	ContactResetsWindow
	// MemoryKeepsLeaders leaves its shards with a node that has a memory alarm (cluster/fitness).
	MemoryKeepsLeaders
	// HungDiskServes leaves its clients with a node whose disk hangs (cluster/fitness).
	HungDiskServes
	// IgnoreLevel reports a node's whole verdict before the feature level allows it (cluster/membership).
	IgnoreLevel
	end

	// The simulator does not speak Kafka's protocol, so their packages' tests plant the following bugs.

	// FollowerOutOfRange lets a follower answer OFFSET_OUT_OF_RANGE (protocol/kafka).
	FollowerOutOfRange
	// RedirectToLagging sends consumers to a follower that is not in sync (cluster/membership).
	RedirectToLagging
)

var names = [...]string{
	"none", "ack-before-sync", "drop-tail", "lose-log", "recycle-early", "checkpoint-ahead", "skip-checksum",
	"blind-scrubber", "repair-drops-run",
	"evict-before-add", "gap-after-snapshot", "add-after-abort", "tombstone-over-tier",
	"cold-is-out-of-range", "cold-is-compacted",
	"mix-compacted",
	"below-floor", "skip-dedup", "forget-dedup",
	"stamp-before-agreement", "rewind-without-step", "step-after-rewind",
	"rewind-skips-leases", "rewind-drops-delayed", "restore-forgets-offset",
	"reorder-batches", "low-watermark", "high-watermark", "lose-offset",
	"commit-clears-missed", "uncommitted-partition-hidden",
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
	"deliver-taken", "forget-pending", "forget-messages", "trim-pending", "skip-barrier", "stale-query",
	"resend-abandoned", "forward-commit", "reuse-schema-id",
	"ignore-epoch", "accept-repeat", "half-commit", "flush-uncommitted", "mark-overtakes-rows",
	"ends-before-delivery", "stale-writer-idleness", "second-writer-ignored", "shallow-barrier", "stored-division-rounded",
	"free-uncommitted-rows", "window-updated-twice", "steps-starve-deliveries",
	"confirm-before-commit", "position-by-change-lsn", "slot-ahead", "offsets-outside-transaction", "upload-before-intent",
	"cut-unchecked", "base-valid-too-early", "delete-under-backup", "copy-deletes", "two-owners", "recover-keeps-numbers",
	"drop-before-placed", "drop-on-replay", "same-rack",
	"flapping-plan", "vote-before-copy", "join-twice", "forget-replaces", "stale-placement", "flapping-leader",
	"forget-start", "level-without-absent", "level-before-format", "welcome-retired",
	"mirror-closes-gaps", "mirror-keeps-epoch", "foreign-producer-in-dedup", "offsets-before-records", "offsets-before-marker",
	"overwrite-moved-group", "promote-before-drained", "open-transaction-after-failover",
	"trash-forgets-offsets", "trash-skips-marker", "recover-drops-trash", "stale-handle", "erase-after-restore", "trash-fills-disk",
	"seal-ignores-end",
	"remote-is-empty", "result-on-leader-only", "missing-is-deleted", "await-members-only",
	"learner-is-local", "promise-after-drop", "serve-after-drop",
	"discard-before-mark", "marked-replica-serves", "full-stays-local", "repair-fills-target", "slow-leader-flaps",
	"unknown-load-is-zero", "balance-without-margin",
	"tombstone-on-return", "create-shard-twice",
	"purge-counts-as-ack", "unroutable-counts-as-delivered",
	"unsearched-means-absent", "evicted-means-acknowledged",
	"step-applied-twice", "step-after-fence", "intent-cleared-early", "late-removal-unbounded",
	"ack-past-gap", "durable-in-flight",
	"takeover-drops-will", "resend-gets-new-key", "release-not-saved",
	"contact-resets-window", "memory-keeps-leaders", "hung-disk-serves", "ignore-level",
	FollowerOutOfRange: "follower-out-of-range", RedirectToLagging: "redirect-to-lagging",
}

// String returns the bug's name.
func (b Bug) String() string { return names[b] }

// All lists the bugs that the simulator must catch.
func All() []Bug {
	var all []Bug
	for b := None + 1; b < end; b++ {
		all = append(all, b)
	}
	return all
}
