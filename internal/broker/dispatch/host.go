package dispatch

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/store"
)

// Shard is what the queues of a shard need of it. *shard.Shard implements it.
type Shard interface {
	Loop
	Log
	Records
}

// Loop is where everything about the queues of a shard happens, one after the other.
// Its methods may be called from any goroutine, but for Expect.
type Loop interface {
	// Post runs fn on the loop.
	Post(fn func())
	// Expect says, on the loop, that n more functions will be posted soon: it waits for
	// them rather than sleep. A negative n takes that back.
	Expect(n int)
	// RunInBackground runs what may wait for a disk, outside the loop.
	RunInBackground(fn func())
	// Closed reports whether the node is closing.
	Closed() bool
}

// Log is the shard's Raft group. Its methods may be called from any goroutine.
type Log interface {
	shard.Seat
	// Leads reports whether this node leads the shard, and Term in which term somebody
	// does. LeadsAlone reports that no other node can.
	Leads() bool
	Term() record.Term
	LeadsAlone() bool
	// Shared reports whether other nodes can lead the shard, and are to be reached. Life
	// counts the starts of this node.
	Shared() bool
	Life() uint64
	// Others returns the other nodes that keep the shard.
	Others() []record.NodeID
	// Say hands a message to the queues of the same shard on another node, in order. It
	// reports false if there is no connection, and has done nothing.
	Say(to record.NodeID, body []byte) bool
	// ConfirmLead asks the majority whether this node leads.
	ConfirmLead(done func(error))
	// Submit proposes what may not be refused. Its Done calls Answered, which returns
	// what the error means.
	Submit(p replica.Proposal)
	Answered(p replica.Proposal, err error) error
	// FinishWith runs fn on the loop; the node does not close before.
	FinishWith(fn func())
	// CatchUp calls done once all that was proposed before is applied or has failed.
	CatchUp(done func())
	// Seat returns the way to another shard.
	Seat(id record.ShardID) shard.Seat
}

// Records is what the shard stores. All but Read belongs to the shard's loop.
type Records interface {
	// Read adds records of a partition to dst; see store.Store.Read. It adds nothing of
	// a partition that is gone. store.ErrOnDisk if dst.InMemory is set and the disk would
	// have to be read.
	Read(dst *store.Result, p *shard.Partition, from, limit record.Offset, maxBytes int) error
	// Partition returns a partition that is defined here, else nil.
	Partition(id record.PartitionID) *shard.Partition
	// Deliver appends a batch as a part of the entry that is being applied; see
	// shard.Shard.
	Deliver(e *replica.Entry, t shard.Target, batch []byte, pos uint32, bytes int64) error
	// Trim removes the records of a partition below an offset.
	Trim(now record.LogTime, p *shard.Partition, below record.Offset)
	// Recompact tells the store anew how the partition is compacted.
	Recompact(p *shard.Partition)
	// KeepSettled tells the store who knows which records of a partition are settled,
	// nil if all are below its floor, and NoteSettled that so many bytes more are.
	KeepSettled(p record.PartitionID, by store.Settled)
	NoteSettled(bytes int64)
	// Source returns what reads the pages of one kind that the shard's durable
	// checkpoint has.
	Source(k shard.PageKind) func(from, to []byte, yield func(key, value []byte) error) error
}

// Definitions is what queues need of the metadata group. Its methods may be called
// from any goroutine.
type Definitions interface {
	// SettingsFor hands done the settings of the lease set of a topic's partition, nil if
	// the topic is not known.
	SettingsFor(p *shard.Partition, done func(*QueueSettings))
	// DeleteUnused deletes a queue if used, which is asked where queues are defined, still
	// returns false. If that fails nobody is told.
	DeleteUnused(queue *shard.Topic, used func() bool)
	// Owner returns what ends with a session of this node or, if its number is 0, with
	// this incarnation of the node.
	Owner(session uint64) route.Owner
	// Post runs fn on the loop of the metadata group.
	Post(fn func())
}
