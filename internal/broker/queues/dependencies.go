package queues

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/store"
)

// Shard is the part of *shard.Shard that a shard's queues use.
type Shard interface {
	Loop
	Log
	Records
	// LetterNumber returns the number under which a dead letter goes to another shard.
	LetterNumber(own uint64) uint64
}

// Loop runs all work on a shard's queues serially. Its methods, except Expect,
// may be called from any goroutine.
type Loop interface {
	// Post runs fn on the loop.
	Post(fn func())
	// PostAfterCommitted is Post for a leader's read; see shard.Member.
	PostAfterCommitted(fn func())
	// Expect tells the loop that n more functions will be posted soon, so that the loop waits
	// for them instead of sleeping. A negative n lowers the expected number. Expect must be
	// called on the loop.
	Expect(n int)
	// RunRead runs fn outside the loop. It may wait for the disk or the bucket to read p.
	RunRead(p *shard.Partition, fn func())
	// Closed reports whether the node is closing.
	Closed() bool
}

// Log is the shard's Raft group. Its methods may be called from any goroutine.
type Log interface {
	// Propose and ProposeOwn submit a command while this node leads; see shard.Member.
	Propose(kind shard.Kind, body []byte, done func(result any, err error))
	ProposeOwn(kind shard.Kind, body []byte, done func(result any, err error))
	// ID returns the shard's id.
	ID() record.ShardID
	// Leads reports whether this node leads the shard; Term returns the current
	// leader's term. LeadsAlone reports that no other node can lead.
	Leads() bool
	Term() record.Term
	LeadsAlone() bool
	// Shared reports whether other nodes can lead the shard and there is a transport to
	// them. Incarnation counts the starts of this node.
	Shared() bool
	Incarnation() uint64
	// Remote reports whether this node's clients lack a replica of the shard, and MayBeRemote whether
	// another node's may.
	Remote() bool
	MayBeRemote(node record.NodeID) bool
	// Others returns the other nodes whose clients use the shard.
	Others() []record.NodeID
	// SendToPeer sends a message to the queues of the same shard on another node, in order.
	// It reports false, and sends nothing, if there is no connection.
	SendToPeer(to record.NodeID, body []byte) bool
	// Unavailable and Overdue say when a client's request stops waiting for the leader; see
	// shard.Member.
	Unavailable() bool
	Overdue(since time.Duration) bool
	// UnavailableError is the error of a request that has stopped waiting; see shard.Member.
	UnavailableError(sent bool) error
	// Abandoned reports whether a request was held up and its client has gone.
	Abandoned(client shard.Client, since time.Duration) bool
	// RecentStall returns when a node's connection resumed after a stall, 0 unless that is recent.
	RecentStall(node record.NodeID) time.Duration
	// ConfirmLead asks the majority whether this node leads.
	ConfirmLead(done func(error))
	// Submit submits a proposal that must not be refused. Its Done calls ProposalDone,
	// which translates the error.
	Submit(p replica.Proposal)
	ProposalDone(p replica.Proposal, err error) error
	// FinishWith runs fn on the loop; closing the node waits for it.
	FinishWith(fn func())
	// CatchUp calls done once all earlier proposals have been applied or have failed.
	CatchUp(done func())
	// HeldTTL and TimeOffset describe log time; see shard.Shard.
	HeldTTL(e *replica.Entry) int64
	TimeOffset() record.LogTime
	// Proposer returns the proposer for another shard.
	Proposer(id record.ShardID) shard.Proposer
}

// Records gives access to the shard's stored records. All methods except Read and FindGaps
// must be called on the shard's loop.
type Records interface {
	// Read adds records of a partition to dst; see store.Store.Read. A deleted partition adds
	// nothing. It returns store.ErrOnDisk if dst.InMemory is set and the disk would have to be
	// read. It waits for tiered records, unless dst.NoWait is set.
	Read(dst *store.Result, p *shard.Partition, from, limit record.Offset, maxBytes int) error
	// FindGaps finds transaction markers and aborted records; see shard.Shard.
	FindGaps(p *shard.Partition, from, limit record.Offset) (gaps []lease.Gap, to record.Offset, err error)
	// Partition returns a partition that is defined here, otherwise nil.
	Partition(id record.PartitionID) *shard.Partition
	// Deliver appends a batch as a part of the entry that is being applied; see
	// shard.Shard.
	Deliver(e *replica.Entry, t shard.Target, batch []byte, pos uint32, bytes int64) error
	// Trim removes the records of a partition below an offset.
	Trim(now record.LogTime, p *shard.Partition, below record.Offset)
	// Recompact updates the partition's compaction settings in the store.
	Recompact(p *shard.Partition)
	// KeepSettled gives the store a way to look up a partition's settled records, or nil if
	// only the log start offset matters. NoteSettled reports newly settled bytes.
	KeepSettled(p record.PartitionID, by store.Settled)
	NoteSettled(bytes int64)
	// Source returns a reader of the pages of one kind in the shard's durable
	// checkpoint.
	Source(k shard.PageKind) func(from, to []byte, yield func(key, value []byte) error) error
}

// Definitions is the part of the metadata group that queues use. Its methods may be called from
// any goroutine.
type Definitions interface {
	// IsRestrictedLink reports whether a queue takes only the messages of an SNS topic with a denial. It takes no lock.
	IsRestrictedLink(tenant, name string) bool
	// SettingsFor calls done with the lease settings for a topic's partition, nil if the topic
	// is not known.
	SettingsFor(p *shard.Partition, done func(*QueueSettings))
	// HoldsExpiry reports whether idle queues must be kept for now.
	HoldsExpiry() bool
	// Owner returns the owner identity of a session of this node or, if its
	// number is 0, of this incarnation of the node.
	Owner(session uint64) route.Owner
	// Post runs fn on the loop of the metadata group.
	Post(fn func())
}
