package replica

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// StateMachine interprets a group's entries. Its methods run on the group's loop, one
// at a time, and must not block.
type StateMachine interface {
	// Encode appends to dst the body of one entry that holds the commands of batch, in order,
	// and possibly commands that the state machine adds. It is called on the leader only; now
	// is the log time that Apply will see. An empty batch is a tick: NextDeadline has passed.
	// It is called again for the same batch if Raft dropped the entry. dst is reused once the
	// entry is proposed and must not be retained.
	Encode(dst []byte, now record.LogTime, batch []Proposal) []byte

	// Apply applies a committed entry. On the member that proposed the entry, batch holds the
	// proposals that Encode was given, and Apply stores the results in them (the group calls
	// Done afterwards). On other members, and once those proposals have been answered with
	// ErrUnknown, batch is nil. The outcome must be a function of the state and the entry
	// alone. e.Data is immutable and may be retained, unless all proposals of the entry are
	// Bulk, or the state machine is a Retainer that says otherwise.
	Apply(e Entry, batch []Proposal)

	// NextDeadline returns the log time at which the state needs a tick. It is called after
	// every Apply, every LeaderChanged and every function given to Post, and must be cheap.
	NextDeadline() (record.LogTime, bool)

	// LeaderChanged reports the leader, 0 if unknown. If the argument self is true, this member
	// leads and has applied all entries of earlier terms.
	LeaderChanged(self bool, leader record.NodeID, term record.Term)

	// Freeze captures the current state for a checkpoint. It is called only after the
	// previously frozen state has been encoded completely.
	Freeze()

	// EncodePages emits pages of the frozen state, with a nil value for a page that no longer
	// exists. It stops when more() returns false or all pages are emitted, and reports whether
	// all pages were emitted. The emitted slices belong to the receiver.
	EncodePages(emit func(key, value []byte), more func() bool) (done bool)

	// Restore replaces the whole state by that of a checkpoint. The slices passed to yield()
	// are valid only during that call, and an error from yield() must be returned.
	Restore(pages PageSource) error

	// SnapshotRanges lists the records that a member needs, in addition to the pages, to hold
	// this state. Unlike the other methods it runs concurrently with the loop, may block, and
	// must not touch the machine's own state.
	SnapshotRanges(pages PageSource) ([]Range, error)
}

// Spiller is a StateMachine that keeps some of its state only in the durable checkpoint.
// Durable is called on the group's loop once the latest checkpoint is durable.
type Spiller interface{ Durable() }

// Opener is a StateMachine that needs its Group. Opened is called after Restore and before any
// other method.
type Opener interface{ Opened(g *Group) }

// Movable is a StateMachine whose replica can leave the node. Its methods run on the group's loop.
type Movable interface {
	// MembersChanged is called when Group.Status may have other members, or Group.Starved has changed,
	// possibly in the middle of applying entries.
	MembersChanged()
	// Stopping is called when Group.Dropped has become true, before the pending requests fail.
	Stopping()
	// Dropped is the last call from a dropped group. The state must become empty, and must no
	// longer use the store.
	Dropped()
}

// PageSource walks over the pages of a checkpoint in the order of their keys.
type PageSource func(yield func(key, value []byte) error) error

// Entry is a committed entry.
type Entry struct {
	Index record.Index
	Term  record.Term
	// Now is the log time of everything in the entry.
	Now record.LogTime
	// Rewound is by how many ms this entry sets log time back, usually 0. The state must adjust its
	// stored times before it applies the commands. Offset is the sum of all rewinds so far.
	Rewound, Offset record.LogTime
	// Hold is set if log time may be wrong, or if the cluster is paused after a restore: expiry and
	// retention must delete nothing in this entry. ShortTTLs exempts TTLs up to ShortTTL.
	Hold, ShortTTLs bool
	// Data is the body that Encode returned.
	Data []byte
	// Base is the position of Data within the stored entry; add it to a position in Data to get
	// a run's position.
	Base int
}

// Stamp returns a time that, unlike Now, never decreases. It suits durations, but is not a date.
func (e *Entry) Stamp() record.LogTime { return e.Now + e.Offset }

// Range is the records [From, Next) of a partition.
type Range struct {
	Partition  record.PartitionID
	From, Next record.Offset
	// Tiered is set only by SnapshotRanges, if the records below From are in object storage. The
	// range may then be empty. A member that lacks some of those records must raise its local log
	// start offset to From.
	Tiered bool
}

// Proposal is a command submitted to a group.
type Proposal interface {
	// Size returns the proposal's size in bytes, for back-pressure and batching. It must not
	// change.
	Size() int
	// Done reports the outcome, exactly once, on the group's loop: nil (applied, results are in
	// place) or one of this package's errors. Once the host has stopped it may be called by
	// Propose itself.
	Done(err error)
}

// Bulk is a Proposal whose encoded bytes Apply does not retain. The buffer of an entry
// with only such proposals is recycled.
type Bulk interface {
	Proposal
	// Bulk returns how many bytes Splice references instead of copying. Those bytes must not
	// change before Done is called. After ErrUnknown they must never change, since they may
	// still be written.
	Bulk() (spliced int)
}

// Laned is a Proposal that later proposals may overtake while it waits for the disk, except those of
// the same lane. Lane must not change; 0 means that nothing may overtake the proposal.
type Laned interface{ Lane() uint64 }

// Retainer is a StateMachine that keeps no bytes of some entries, so that their memory can be reused.
// Retains reports whether the latest Apply may have kept any of Entry.Data.
type Retainer interface{ Retains() bool }

// Splicer is a StateMachine that can reference large parts of proposals instead of
// copying them; the WAL assembles the entry.
type Splicer interface {
	StateMachine
	// Splice is Encode for a batch of Bulk proposals. Parts omitted from dst are
	// appended to splices, with At set to the current length of dst.
	Splice(dst []byte, splices []store.Splice, now record.LogTime, batch []Proposal) ([]byte, []store.Splice)
}
