package transport

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/store"
)

// samples returns one message of every kind.
func samples() []replica.Message {
	app := &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), To: new(uint64(2 + 7<<32)), From: new(uint64(1)), Term: new(uint64(3)), LogTerm: new(uint64(2)),
		Index: new(uint64(9)), Commit: new(uint64(8)), Entries: []*raftpb.Entry{
			{Type: raftpb.EntryNormal.Enum(), Term: new(uint64(3)), Index: new(uint64(10)), Data: []byte("records")},
			{Type: raftpb.EntryConfChangeV2.Enum(), Term: new(uint64(3)), Index: new(uint64(11))},
		},
	}
	answer := &raftpb.Message{
		Type: raftpb.MsgAppResp.Enum(), To: new(uint64(1)), From: new(uint64(2)), Term: new(uint64(3)), Reject: new(true),
		RejectHint: new(uint64(4)), Context: []byte("8 bytes."), Vote: new(uint64(1)),
	}
	offer := &raftpb.Message{Type: raftpb.MsgSnap.Enum(), To: new(uint64(1)), From: new(uint64(2)), Snapshot: &raftpb.Snapshot{
		Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(5)), Term: new(uint64(1)), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2}}},
	}}
	return []replica.Message{
		{Group: 3, Raft: app},
		{Group: 3, Raft: app, History: []byte("marks")},
		{Group: 0, Raft: answer},
		{Group: 1, Raft: offer},
		{Group: 5, Snapshot: &replica.SnapshotMessage{Kind: replica.WantPages, At: 7, Least: 6, After: []byte("k")}},
		{Group: 5, Snapshot: &replica.SnapshotMessage{
			Kind: replica.SendPages, At: 7, Term: 2, Conf: []byte("conf"), Last: true, Sum: 77,
			Pages: []store.Page{{Key: []byte("a"), Value: []byte("b")}, {Key: []byte("c"), Value: []byte("d")}},
		}},
		{Group: 5, Snapshot: &replica.SnapshotMessage{
			Kind: replica.SendData, From: 3, Range: replica.Range{Partition: 9, From: 3, Next: 8}, Body: []byte("batches"), Sum: 1 << 31,
			Runs: []store.Run{{
				Partition:    9,
				Priority:     1,
				Flags:        2,
				Epoch:        4,
				Base:         3,
				Last:         7,
				LogTime:      11,
				MaxTimestamp: -1,
				FirstID:      record.EntryID{Time: 5, Seq: 6},
				Pos:          0,
				Len:          7,
			}},
		}},
	}
}

func encoded(m *replica.Message) []byte {
	parts, _ := encode(m, nil, nil)
	return slices.Concat(parts...)
}

func TestMessagesAreReadBack(t *testing.T) {
	for i, m := range samples() {
		parts, size := encode(&m, nil, nil)
		b := slices.Concat(parts...)
		if len(b) != size {
			t.Errorf("message %d: %d bytes are said to be %d", i, len(b), size)
		}
		got, err := decode(b)
		if err != nil {
			t.Fatalf("message %d: %v", i, err)
		}
		if again := encoded(&got); !bytes.Equal(again, b) || got.Group != m.Group || !bytes.Equal(got.History, m.History) {
			t.Errorf("message %d is read back as another: %x, not %x", i, again, b)
		}
		if m.Raft != nil && m.Raft.Snapshot != nil && !proto.Equal(m.Raft.Snapshot, got.Raft.Snapshot) {
			t.Errorf("message %d: %v, not %v", i, got.Raft.Snapshot, m.Raft.Snapshot)
		}
		if m.Raft != nil &&
			(got.Raft.GetTo() != m.Raft.GetTo() || got.Raft.GetTerm() != m.Raft.GetTerm() || len(got.Raft.Entries) != len(m.Raft.Entries)) {
			t.Errorf("message %d: %v, not %v", i, got.Raft, m.Raft)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, m := range samples() {
		f.Add(encoded(&m))
	}
	f.Add((&hello{from: 1, to: 2, level: 1, address: "a:1"}).appendTo(nil))
	f.Add([]byte((&Token{Addresses: []string{"a:1"}}).String()))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := decode(b); err == nil {
			if again, err := decode(encoded(&m)); err != nil {
				t.Fatalf("%+v is not read back: %v", again, err)
			}
		}
		if h, err := parseHello(b); err == nil {
			if again, err := parseHello(h.appendTo(nil)); err != nil || !reflect.DeepEqual(again, h) {
				t.Fatalf("%+v is read back as %+v: %v", h, again, err)
			}
		}
		if token, err := ParseToken(string(b)); err == nil {
			if again, err := ParseToken(token.String()); err != nil || again.String() != token.String() {
				t.Fatalf("%+v is read back as %+v: %v", token, again, err)
			}
		}
		r := newReader(bytes.NewReader(b))
		r.pools = true
		entrySize(b)
		for {
			if _, err := r.next(); err != nil {
				break
			}
		}
	})
}

// A large message does not delay other streams. All messages arrive intact and in order within
// their stream.
func TestStreamsTakeTurns(t *testing.T) {
	q := newQueue(work)
	rng := rand.New(rand.NewPCG(1, 2))
	large := make([]byte, 5*maxFrame+3)
	for i := range large {
		large[i] = byte(rng.Uint32())
	}
	sent := map[uint32][][]byte{1: {large, []byte("after it")}, 2: {[]byte("small"), []byte("x")}, 3: {bytes.Repeat([]byte("y"), maxFrame)}}
	for _, id := range []uint32{1, 2, 3} {
		for _, body := range sent[id] {
			if !q.add(id, outgoing{body: body, size: len(body)}) {
				t.Fatal("there is no room")
			}
		}
	}
	var written bytes.Buffer
	for !q.empty() {
		var out output
		q.fill(&out)
		if out.writeTo(&written) != nil {
			t.Fatal("a buffer failed")
		}
	}
	if q.bytes != 0 || q.messages != 0 || len(q.streams) != 0 {
		t.Errorf("%d messages, %d bytes and %d streams are left", q.messages, q.bytes, len(q.streams))
	}
	r := newReader(&written)
	var order []string
	for range 5 {
		in, err := r.next()
		body := in.body
		if err != nil {
			t.Fatal(err)
		}
		for id, bodies := range sent {
			if len(bodies) > 0 && bytes.Equal(bodies[0], body) {
				sent[id] = bodies[1:]
			}
		}
		order = append(order, string(body[:1]))
	}
	if len(sent[1])+len(sent[2])+len(sent[3]) > 0 || r.held != 0 {
		t.Errorf("not all arrived: %v", sent)
	}
	if order[0] != "s" || order[4] != "a" {
		t.Errorf("the order is %q", order)
	}
}

func TestQueuesAreBounded(t *testing.T) {
	q := newQueue(entries)
	if !q.add(1, outgoing{body: []byte("x"), size: 2 * maxQueued}) {
		t.Error("one large message has no room")
	}
	if q.add(1, outgoing{body: []byte("x"), size: 1}) || !q.missed() || q.missed() {
		t.Error("a message beside it has, or nobody is told")
	}
	u := newQueue(urgent)
	for range maxUrgent {
		if !u.add(1, outgoing{body: []byte("x"), size: maxQueued}) {
			t.Fatal("an urgent message is dropped for the bytes of others")
		}
	}
	if u.add(1, outgoing{body: []byte("x")}) {
		t.Error("there is room for any number of messages")
	}
	u.close()
	if u.add(1, outgoing{body: []byte("x")}) || !u.empty() {
		t.Error("a closed queue takes messages")
	}
}

// Large appends of several groups arrive in pooled memory, and the sender's is released only after
// the write.
func TestLargeEntriesArePooled(t *testing.T) {
	q := newQueue(entries)
	sent := map[record.ShardID][]byte{}
	var buffers []*replica.Buffer
	for i, size := range []int{100, leastPooled, maxFrame - 10, 3*maxFrame + 1, replica.MaxBuffer + 1} {
		m := samples()[1]
		m.Group, m.Raft.Entries = record.ShardID(i), m.Raft.Entries[:1]
		m.Raft.Entries[0].Data = bytes.Repeat([]byte{byte(i + 1)}, size)
		sent[m.Group] = encoded(&m)
		if size <= replica.MaxBuffer {
			m.Buffer = replica.NewBuffer(size)
			m.Raft.Entries[0].Data = append(m.Buffer.B[:0], m.Raft.Entries[0].Data...)
			buffers = append(buffers, m.Buffer)
		}
		q.add(uint32(i), outgoing{m: m, size: size})
	}
	var written bytes.Buffer
	for out := new(output); !q.empty(); out.reset() {
		q.fill(out)
		if out.writeTo(&written) != nil {
			t.Fatal("a buffer failed")
		}
	}
	for i, b := range buffers {
		if b.B[0] == byte(i+1) { // Release overwrites that byte
			t.Errorf("buffer %d is not released", i)
		}
	}
	r := newReader(&written)
	r.pools = true
	for range sent {
		in, err := r.next()
		m, errDecode := decode(in.body)
		if err != nil || errDecode != nil || !bytes.Equal(in.body, sent[m.Group]) {
			t.Fatalf("group %d has received other bytes: %v, %v", m.Group, err, errDecode)
		}
		if want := m.Group > 0 && m.Group < 4; (in.buffer != nil) != want {
			t.Errorf("a message of %d bytes is pooled: %t", len(in.body), !want)
		}
	}
	if r.held != 0 {
		t.Errorf("%d bytes are held", r.held)
	}
}
