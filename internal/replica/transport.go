package replica

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// Transport carries messages to other members. It may drop, delay, duplicate
// and reorder them, but never alters one. What arrives is given to the
// receiver's Host.Receive.
type Transport interface {
	// Send hands m over and never blocks. The message and all bytes in it are
	// immutable from then on, also to the sender. It is called from any loop
	// and from StepWork.
	Send(to record.NodeID, m Message)
}

// Message is a message between members of a group: a Raft message or a snapshot message.
type Message struct {
	Group    record.ShardID
	Raft     *raftpb.Message
	Snapshot *SnapshotMessage
	// History may accompany Raft. It summarizes the entries that
	// the sender has applied, and is opaque to the transport.
	History []byte
	// Buffer, if set, holds the message's only entry, and the message has one reference to it. A
	// transport may release that once it has copied the bytes, or pass it on to Host.Receive, but only
	// once.
	Buffer *Buffer
}

// Class is a message's traffic class. A message must never wait behind one of a later class,
// because late heartbeats cause elections.
type Class uint8

const (
	// ClassUrgent is for votes, heartbeats and all answers: they are small.
	ClassUrgent Class = iota
	// ClassLog is for all MsgApp, even empty ones: if one overtook another, Raft would
	// resend everything after it.
	ClassLog
	// ClassBulk is for snapshots.
	ClassBulk
)

// Class returns the message's traffic class.
func (m *Message) Class() Class {
	switch {
	case m.Snapshot != nil:
		return ClassBulk
	case m.Raft.GetType() == raftpb.MsgApp:
		return ClassLog
	default:
		return ClassUrgent
	}
}

// Size returns the approximate size of the message's payload in bytes: its entries, pages and
// records.
func (m *Message) Size() (n int) {
	for _, e := range m.Raft.GetEntries() {
		n += len(e.GetData()) + entryOverhead
	}
	if s := m.Snapshot; s != nil {
		n += len(s.Body)
		for i := range s.Pages {
			n += len(s.Pages[i].Key) + len(s.Pages[i].Value)
		}
	}
	return n
}

// SnapshotKind says what a SnapshotMessage is about.
type SnapshotKind uint8

const (
	// WantPages requests the pages of the durable checkpoint whose index is in the field At,
	// starting after the key in the field After (empty: all pages). If that checkpoint no
	// longer exists, or the field At is 0, the answering member starts over with a checkpoint
	// whose index is no lower than the field Least.
	WantPages SnapshotKind = iota + 1
	// SendPages answers WantPages. It carries Pages, and the checkpoint's index, term and
	// configuration in the fields At, Term and Conf. The field Last is set if no page follows.
	SendPages
	// WantData asks for the records of Range. Only a member that has applied the index in the
	// field At may answer.
	WantData
	// SendData carries Runs, with their bytes in Body: all records from the requested offset
	// (From) to Range.Next. Records of that range that are absent were deleted, so the receiver
	// does not need them. If the sender has evicted records of the range, the field Least holds
	// its local log start offset, and the receiver adopts that offset.
	SendData
	// Fetching tells the leader that the snapshot it offered is being fetched.
	Fetching
	// WantRepair asks for the records of Range, starting at the offset in the field From, to
	// replace damaged ones.
	WantRepair
	// SendRepair answers WantRepair like SendData. The field At holds the sender's applied
	// index, and the field Least its compaction epoch for the partition. The field Last is set
	// if the sender has no good copy.
	SendRepair
	// WantRetained asks the leader which records the group retains.
	WantRetained
	// SendRetained answers WantRetained with a list of Retained in Body, as of the entry that the
	// fields At and Term name.
	SendRetained
)

// SnapshotMessage carries a snapshot to a member that is too far behind for the log (ADR 4, "Snapshots
// are pulled"). The receiver pulls: every message with pages or data answers a request
// and echoes its position (After, From), so that lost, late or duplicate messages do no harm.
type SnapshotMessage struct {
	Kind  SnapshotKind
	At    record.Index
	Least record.Index
	Term  record.Term
	Conf  []byte
	After []byte
	Pages []store.Page
	Last  bool
	From  record.Offset
	Range Range
	Runs  []store.Run
	Body  []byte
	Sum   uint32 // CRC32C of the pages' keys and values, or of Body
}
