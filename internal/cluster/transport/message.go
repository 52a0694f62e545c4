package transport

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/segment"
)

// A message consists of the header's length, the header, and the data of its entries or
// records, whose lengths are in the header. So encoding never copies data, and decoding
// slices a single buffer.

// The kinds of messages.
const (
	messageRaft     = 1
	messageSnapshot = 2
)

// encode returns a message as consecutive parts, which alias m. It uses the memory of the empty slices
// head and parts, if there is room.
func encode(m *replica.Message, head []byte, parts [][]byte) (_ [][]byte, size int) {
	head = codec.AppendUvarint(append(head, 0, 0, 0, 0), m.Group)
	parts = append(parts, nil)
	if m.Raft != nil {
		head = appendRaft(append(head, messageRaft), m.Raft, m.History)
		for _, e := range m.Raft.GetEntries() {
			parts = append(parts, e.GetData())
		}
	} else {
		head = appendSnapshot(append(head, messageSnapshot), m.Snapshot)
		for i := range m.Snapshot.Pages {
			parts = append(parts, m.Snapshot.Pages[i].Key, m.Snapshot.Pages[i].Value)
		}
		parts = append(parts, m.Snapshot.Body)
	}
	binary.LittleEndian.PutUint32(head, uint32(len(head)-4))
	parts[0] = head
	for _, p := range parts {
		size += len(p)
	}
	return parts, size
}

// decode reads a message, which aliases b.
func decode(b []byte) (m replica.Message, err error) {
	if len(b) < 4 || uint64(binary.LittleEndian.Uint32(b)) > uint64(len(b)-4) {
		return m, fmt.Errorf("%w: a message of %d bytes", codec.ErrMalformed, len(b))
	}
	end := 4 + int(binary.LittleEndian.Uint32(b))
	r, data := codec.NewReader(b[4:end]), b[end:]
	m.Group = record.ShardID(r.Uvarint(math.MaxUint32))
	switch kind := r.Byte(); kind {
	case messageRaft:
		m.Raft, m.History = readRaft(&r, &data)
	case messageSnapshot:
		m.Snapshot = readSnapshot(&r, &data)
	default:
		r.Fail("a message of kind %d", kind)
	}
	if len(data) > 0 {
		r.Fail("%d bytes of data left over", len(data))
	}
	if err := r.Close(); err != nil {
		return replica.Message{}, fmt.Errorf("decoding a message: %w", err)
	}
	return m, nil
}

// entrySize returns the size of a Raft message with one entry, given its first bytes. It returns 0 for
// any other message, and if the header is incomplete.
func entrySize(b []byte) int {
	if len(b) < 4 || uint64(binary.LittleEndian.Uint32(b)) > uint64(len(b)-4) {
		return 0
	}
	end := 4 + int(binary.LittleEndian.Uint32(b))
	r := codec.NewReader(b[4:end])
	r.Uvarint(math.MaxUint32)
	if r.Byte() != messageRaft || raftpb.MessageType(r.Byte()) != raftpb.MsgApp {
		return 0
	}
	has := r.Byte()
	for range raftNumbers {
		r.Uvarint(math.MaxUint64)
	}
	for range bits.OnesCount8(has & (raftContext | raftHistory | raftSnapshot)) {
		r.Bytes(math.MaxInt32)
	}
	entries, _, _, _ := r.Uvarint(math.MaxInt32), r.Byte(), r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)
	if size := r.Uvarint(math.MaxInt32); entries == 1 && r.Close() == nil {
		return end + int(size)
	}
	return 0
}

// take reads a length from r and cuts that many bytes off data. Length 0 gives nil.
func take(r *codec.Reader, data *[]byte) []byte {
	n := r.Uvarint(math.MaxInt32)
	if n > uint64(len(*data)) {
		r.Fail("%d bytes of data announced, %d left", n, len(*data))
		return nil
	}
	if n == 0 {
		return nil
	}
	b := (*data)[:n:n]
	*data = (*data)[n:]
	return b
}

// raftNumbers is how many numbers follow the flags of a Raft message.
const raftNumbers = 8

// The flag bits of a Raft message.
const (
	raftReject = 1 << iota
	raftSnapshot
	raftContext
	raftHistory
)

func appendRaft(dst []byte, m *raftpb.Message, history []byte) []byte {
	has := byte(0)
	if m.GetReject() {
		has |= raftReject
	}
	if m.Snapshot != nil {
		has |= raftSnapshot
	}
	if m.Context != nil {
		has |= raftContext
	}
	if history != nil {
		has |= raftHistory
	}
	dst = append(dst, byte(m.GetType()), has)
	for _, v := range [raftNumbers]uint64{
		m.GetTo(), m.GetFrom(), m.GetTerm(), m.GetLogTerm(), m.GetIndex(), m.GetCommit(), m.GetVote(), m.GetRejectHint(),
	} {
		dst = codec.AppendUvarint(dst, v)
	}
	if m.Context != nil {
		dst = codec.AppendBytes(dst, m.Context)
	}
	if history != nil {
		dst = codec.AppendBytes(dst, history)
	}
	if m.Snapshot != nil { // a snapshot offer: members, index and term
		meta, err := proto.Marshal(m.Snapshot)
		if err != nil {
			meta = nil // cannot happen: it has no required fields and no strings
		}
		dst = codec.AppendBytes(dst, meta)
	}
	dst = codec.AppendUvarint(dst, uint(len(m.Entries)))
	for _, e := range m.Entries {
		dst = codec.AppendUvarint(append(dst, byte(e.GetType())), e.GetTerm())
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, e.GetIndex()), uint(len(e.GetData())))
	}
	return dst
}

func readRaft(r *codec.Reader, data *[]byte) (m *raftpb.Message, history []byte) {
	type block struct {
		m      raftpb.Message
		kind   raftpb.MessageType
		values [raftNumbers]uint64
		reject bool
	}
	b := &block{kind: raftpb.MessageType(r.Byte())}
	has := r.Byte()
	for i := range b.values {
		b.values[i] = r.Uvarint(math.MaxUint64)
	}
	m, v := &b.m, &b.values
	m.Type = &b.kind
	m.To = &v[0]
	m.From = &v[1]
	m.Term = &v[2]
	m.LogTerm = &v[3]
	m.Index = &v[4]
	m.Commit = &v[5]
	m.Vote = &v[6]
	m.RejectHint = &v[7]
	b.reject = has&raftReject != 0
	m.Reject = &b.reject
	if has&raftContext != 0 {
		m.Context = r.Bytes(math.MaxInt32)
	}
	if has&raftHistory != 0 {
		history = r.Bytes(math.MaxInt32)
	}
	if has&raftSnapshot != 0 {
		m.Snapshot = &raftpb.Snapshot{}
		if err := proto.Unmarshal(r.Bytes(math.MaxInt32), m.Snapshot); err != nil {
			r.Fail("a snapshot's offer: %v", err)
		}
	}
	m.Entries = readEntries(r, data)
	return m, history
}

func readEntries(r *codec.Reader, data *[]byte) []*raftpb.Entry {
	n := r.Count(math.MaxInt32, 4)
	if n == 0 {
		return nil
	}
	type block struct {
		e           raftpb.Entry
		kind        raftpb.EntryType
		term, index uint64
	}
	blocks, entries := make([]block, n), make([]*raftpb.Entry, n)
	for i := range blocks {
		b := &blocks[i]
		b.kind, b.term, b.index = raftpb.EntryType(r.Byte()), r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)
		b.e.Type, b.e.Term, b.e.Index, b.e.Data = &b.kind, &b.term, &b.index, take(r, data)
		entries[i] = &b.e
	}
	return entries
}

// maxSnapshotKind is the last kind that this version knows.
const maxSnapshotKind = replica.SendRetained

func appendSnapshot(dst []byte, m *replica.SnapshotMessage) []byte {
	dst = codec.AppendBool(append(dst, byte(m.Kind)), m.Last)
	dst = codec.AppendUvarint(codec.AppendUvarint(codec.AppendUvarint(dst, m.At), m.Least), m.Term)
	dst = codec.AppendBytes(codec.AppendBytes(dst, m.Conf), m.After)
	dst = codec.AppendVarint(codec.AppendUvarint(dst, m.Range.Partition), m.Range.From)
	dst = codec.AppendVarint(codec.AppendVarint(dst, m.Range.Next), m.From)
	dst = codec.AppendUvarint(dst, uint(len(m.Pages)))
	for i := range m.Pages {
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, uint(len(m.Pages[i].Key))), uint(len(m.Pages[i].Value)))
	}
	dst = codec.AppendUvarint(dst, uint(len(m.Runs)))
	for i := range m.Runs {
		dst = appendRun(dst, &m.Runs[i])
	}
	dst = codec.AppendUvarint(dst, uint(len(m.Body)))
	return binary.LittleEndian.AppendUint32(dst, m.Sum)
}

func readSnapshot(r *codec.Reader, data *[]byte) *replica.SnapshotMessage {
	m := &replica.SnapshotMessage{Kind: replica.SnapshotKind(r.Byte()), Last: r.Bool()}
	if m.Kind == 0 || m.Kind > maxSnapshotKind {
		r.Fail("a message about snapshots of kind %d", m.Kind)
	}
	m.At = record.Index(r.Uvarint(math.MaxUint64))
	m.Least = record.Index(r.Uvarint(math.MaxUint64))
	m.Term = record.Term(r.Uvarint(math.MaxUint64))
	m.Conf, m.After = r.Bytes(math.MaxInt32), r.Bytes(math.MaxInt32)
	m.Range.Partition, m.Range.From = record.PartitionID(r.Uvarint(math.MaxUint64)), readOffset(r)
	m.Range.Next, m.From = readOffset(r), readOffset(r)
	for range r.Count(math.MaxInt32, 2) {
		m.Pages = append(m.Pages, store.Page{Key: take(r, data), Value: take(r, data)})
	}
	for range r.Count(math.MaxInt32, 9) {
		m.Runs = append(m.Runs, readRun(r))
	}
	m.Body = take(r, data)
	for i := range 4 {
		m.Sum |= uint32(r.Byte()) << (8 * i)
	}
	return m
}

func readOffset(r *codec.Reader) record.Offset {
	return record.Offset(r.Varint(math.MinInt64, math.MaxInt64))
}

func appendRun(dst []byte, r *store.Run) []byte {
	dst = codec.AppendUvarint(append(dst, r.Priority, byte(r.Flags)), r.Partition)
	dst = codec.AppendUvarint(dst, uint32(r.Epoch))
	for _, v := range [...]int64{int64(r.Base), int64(r.Last), int64(r.LogTime), r.MaxTimestamp, int64(r.FirstID.Time)} {
		dst = codec.AppendVarint(dst, v)
	}
	return codec.AppendUvarint(codec.AppendUvarint(codec.AppendUvarint(dst, r.FirstID.Seq), r.Pos), r.Len)
}

func readRun(r *codec.Reader) store.Run {
	run := store.Run{Priority: r.Byte(), Flags: segment.RunFlags(r.Byte()), Partition: record.PartitionID(r.Uvarint(math.MaxUint64))}
	run.Epoch = record.Epoch(uint32(r.Uvarint(math.MaxUint32)))
	run.Base, run.Last, run.LogTime = readOffset(r), readOffset(r), record.LogTime(readOffset(r))
	run.MaxTimestamp, run.FirstID.Time = int64(readOffset(r)), record.LogTime(readOffset(r))
	run.FirstID.Seq, run.Pos, run.Len = r.Uvarint(math.MaxUint64), uint32(r.Uvarint(math.MaxUint32)), uint32(r.Uvarint(math.MaxUint32))
	return run
}
