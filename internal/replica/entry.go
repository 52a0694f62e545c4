package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// Every entry that a leader proposes begins with a header, described in docs/format/replica.md.
// Raft's own entries (a new leader's empty entry and membership changes) have no header.
const (
	entryVersion    = 1
	entryHeaderSize = 10
	flagHold        = 1 << 0
	flagSelf        = 1 << 1 // only in a cutMeta
	flagHistory     = 1 << 2 // only in a cutMeta
	flagMark        = 1 << 6 // only in a cutMeta
)

var errEntry = errors.New("unknown entry format")

// EntryBody returns the part of a logged entry that the state machine applies, or nil for one of
// Raft's own entries.
func EntryBody(e *store.Entry) ([]byte, error) {
	if raftpb.EntryType(e.Kind) != raftpb.EntryNormal || len(e.Data) == 0 {
		return nil, nil
	}
	_, body, err := parseEntry(e.Data)
	return body, err
}

// cutMeta is a group's checkpoint metadata, apart from its index and pages. The store keeps it
// as the group's opaque Conf. It is encoded as an entry header (the log time of the last entry,
// and whether expiry was suspended), the member id if it differs from the node id, the history
// if one is kept, and Raft's ConfState.
type cutMeta struct {
	header
	self MemberID // 0 means the node id
	conf *raftpb.ConfState
	// history is nil in what the earliest releases have written.
	history history
	// mark is fullness.mark, or 0. It is encoded last.
	mark record.Index
}

func (m cutMeta) append(dst []byte) ([]byte, error) {
	flags := len(dst) + 1
	dst = m.appendFixed(dst)
	if m.self.Revision() > 0 {
		dst[flags] |= flagSelf
		dst = binary.LittleEndian.AppendUint64(dst, uint64(m.self))
	}
	if m.history != nil {
		dst[flags] |= flagHistory
		dst = m.history.appendTo(dst)
	}
	dst, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(m.appendExtension(dst), m.conf)
	if err != nil {
		return nil, fmt.Errorf("encoding the members: %w", err)
	}
	if m.mark > 0 {
		dst[flags] |= flagMark
		dst = binary.LittleEndian.AppendUint64(dst, uint64(m.mark))
	}
	return dst, nil
}

func parseCutMeta(b []byte) (m cutMeta, err error) {
	m.conf = &raftpb.ConfState{}
	if end := len(b) - 8; end >= entryHeaderSize && b[1]&flagMark != 0 {
		m.mark = record.Index(binary.LittleEndian.Uint64(b[end:]))
		if m.mark == 0 {
			return m, errEntry
		}
		b = bytes.Clone(b[:end])
		b[1] &^= flagMark
	}
	if len(b) >= entryHeaderSize+8 && b[1]&flagSelf != 0 {
		b = bytes.Clone(b)
		b[1] &^= flagSelf
		m.self = MemberID(binary.LittleEndian.Uint64(b[entryHeaderSize:]))
		if m.self.Revision() == 0 {
			return m, errEntry
		}
		b = slices.Delete(b, entryHeaderSize, entryHeaderSize+8)
	}
	if len(b) >= entryHeaderSize && b[1]&flagHistory != 0 {
		r := codec.NewReader(b[entryHeaderSize:])
		m.history = readHistory(&r)
		if r.Err() != nil {
			return m, fmt.Errorf("decoding the history: %w", r.Err())
		}
		b = slices.Concat(b[:entryHeaderSize], b[len(b)-r.Len():])
		b[1] &^= flagHistory
	}
	var conf []byte
	if m.header, conf, err = parseEntry(b); err != nil {
		return m, err
	}
	return m, proto.Unmarshal(conf, m.conf)
}

// asSelf rewrites another member's encoded cutMeta with this member's id and mark.
func asSelf(conf []byte, self MemberID, mark record.Index) ([]byte, error) {
	m, err := parseCutMeta(conf)
	if err != nil {
		return nil, err
	}
	m.self, m.mark = self, mark
	return m.append(nil)
}

// Bootstrap returns the first checkpoint of a group with the given voters. It must be written
// on each of them before the group is opened (a node added later calls Add). Its index is 1,
// so that the log always follows a checkpoint that lists the members.
func Bootstrap(g record.ShardID, voters ...record.NodeID) (store.GroupCut, error) {
	m := cutMeta{conf: &raftpb.ConfState{}}
	for _, v := range voters {
		m.conf.Voters = append(m.conf.Voters, uint64(v))
	}
	conf, err := m.append(nil)
	return store.GroupCut{Group: g, Applied: 1, Term: 1, Conf: conf, CompactTo: 1}, err
}

// joining returns the initial checkpoint of a member that joins a group. It holds only the
// member id.
func joining(g record.ShardID, self MemberID) (store.GroupCut, error) {
	conf, err := cutMeta{self: self, conf: &raftpb.ConfState{}}.append(nil)
	return store.GroupCut{Group: g, Conf: conf}, err
}
