package shard

import (
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Component is a part of a shard's state other than its partitions. After construction it is
// used only on the shard's loop.
type Component interface {
	// Kinds returns the kinds of commands that the component applies.
	Kinds() []Kind
	// Apply applies a command. The argument end is the position in the entry's data at which
	// the payload ends. Results go into the Command passed as local, which is nil unless this
	// node or one without a replica proposed the command. The result must stay unchanged until the
	// end of the entry. A returned error means that the command could not be decoded,
	// which stops the process; refusals go into local.Err.
	Apply(e *replica.Entry, kind Kind, payload []byte, end int, local *Command) error
	// AppendResult encodes a Command.Result of Apply, which is not nil, for a node that has
	// proposed the command and has no replica. ReadResult decodes it there.
	AppendResult(dst []byte, result any) []byte
	ReadResult(r *codec.Reader) any
	// Tick is called after the commands of every entry; e.Hold forbids expiry.
	Tick(e *replica.Entry)
	// RewindTime is called before the commands of an entry that sets log time back (ADR 4). Timers
	// must still fire, and no past event may stay dated after e.Now.
	RewindTime(e *replica.Entry)
	NextDeadline() (record.LogTime, bool)
	LeaderChanged(self bool, leader record.NodeID, term record.Term)
	// Reset empties the state. Sections then registers the parts that go into checkpoints, each
	// under a page kind.
	Reset()
	Sections(add func(Kind, Section))
}

// Section is a part of the state that is saved in checkpoints.
type Section interface {
	Freeze()
	EncodePages(emit func(key, value []byte), more func() bool) bool
	RestorePage(key, value []byte) error
	Restored() error
}

// Forgetter is a component with per-partition state, notified when a partition is
// deleted.
type Forgetter interface {
	Component
	Forget(p record.PartitionID)
}

// LocalityWatcher is a component that is notified after its shard's Remote has changed. While the
// shard is remote, the component may still apply entries, but must not show clients that state.
type LocalityWatcher interface {
	Component
	LocalityChanged()
}

// RecoveryWatcher is a component that is notified when Node.Recoveries has changed for any data shard.
type RecoveryWatcher interface {
	Component
	ShardRecovered()
}

// PartitionComponent is a component that is also notified of changes to the shard's
// partitions.
type PartitionComponent interface {
	Component
	// Defined is called when a partition is defined, or has new settings; Dropped when
	// it is gone.
	Defined(p *Partition)
	Dropped(p *Partition)
	// Named is called on the leader when the topic of an already defined partition
	// becomes known.
	Named(p *Partition)
	// EntryApplied is called at the end of an entry, when its records can be read. If it
	// returns an error, the process exits.
	EntryApplied() error
	// Durable reports that the last checkpoint is durable; see replica.Spiller.
	Durable()
	// Finish proposes any deferred work. It is called from any goroutine when the node
	// closes.
	Finish()
}

// Listener is notified, on the shard's loop, of changes to the records of one
// partition.
type Listener interface {
	// Appended reports a batch that the entry has appended.
	Appended(e *replica.Entry, a AppendedBatch)
	// TransactionEnded reports a transaction marker that the entry has appended.
	TransactionEnded(marker record.Offset)
	// Trimmed reports that the records below start are gone, and why.
	Trimmed(start record.Offset, why removal.Reason)
}

// AppendedBatch is a batch as a Listener sees it.
type AppendedBatch struct {
	First, Last record.Offset
	Priority    uint8
	Records     int64
	// OpensTransaction is set for a transaction's first batch in the partition.
	OpensTransaction bool
	// Copied is set if a mirror has appended the batch, perhaps after a gap. Origin is then what its source assigned.
	Copied bool
	Origin topic.Origin
	// BatchInfo comes from the publisher. Bytes for a whole command are reported with its first
	// batch.
	BatchInfo
}
