package transport

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// testCluster holds a cluster's certificate authority, members and running nodes.
type testCluster struct {
	t         *testing.T
	cluster   [16]byte
	authority member.Authority
	recovery  string
	members   atomic.Pointer[member.Snapshot]
	state     *member.State
}

func newTestCluster(t *testing.T, name string) *testCluster {
	w := &testCluster{t: t, state: member.New()}
	copy(w.cluster[:], name)
	var err error
	if w.authority, err = NewAuthority(w.cluster, rand.Reader); err != nil {
		t.Fatal(err)
	}
	w.members.Store(w.state.Snapshot())
	return w
}

// apply applies a membership command.
func (w *testCluster) apply(cmd member.Command) record.NodeID {
	w.t.Helper()
	r, err := w.state.Apply(1, cmd)
	if err != nil {
		w.t.Fatal(err)
	}
	w.members.Store(w.state.Snapshot())
	return r.Node
}

// heard is a message that a node has received.
type heard struct {
	from    record.NodeID
	message replica.Message
	body    string
}

type node struct {
	*Peers
	id          record.NodeID
	self        Self
	address     string
	heard       chan heard
	linked      chan uint64
	unreachable chan record.NodeID
	refused     chan error
	admit       func(*Request) (*Admission, error)
}

func (n *node) Receive(from record.NodeID, m replica.Message) {
	n.heard <- heard{from: from, message: m}
}

func (n *node) Received(from record.NodeID, _ uint64, b []byte) {
	n.heard <- heard{from: from, body: string(b)}
}

func (n *node) Stalled(record.NodeID) {}

func (n *node) Unreachable(id record.NodeID) {
	select {
	case n.unreachable <- id:
	default:
	}
}

func (n *node) Linked(_ record.NodeID, session uint64) {
	select {
	case n.linked <- session:
	default:
	}
}

func (n *node) Admit(_ context.Context, r *Request) (*Admission, error) { return n.admit(r) }

// start runs a node on a port of its own.
func (w *testCluster) start(id record.NodeID, nonce uint64) *node {
	w.t.Helper()
	n := &node{
		id:          id,
		heard:       make(chan heard, 1024),
		linked:      make(chan uint64, 16),
		unreachable: make(chan record.NodeID, 16),
		refused:     make(chan error, 16),
	}
	n.Peers = New(Options{
		Logger: slog.New(slog.DiscardHandler), Host: n, Worker: n, Gate: n, Members: w.members.Load, Level: 1, Secret: []byte("what all know"),
		Refused: func(err error) { n.refused <- err },
	})
	n.pingTimeout = time.Hour // never time out, even on a busy machine
	key, err := NewKey(rand.Reader)
	if err != nil {
		w.t.Fatal(err)
	}
	public, err := PublicKey(key)
	if err != nil {
		w.t.Fatal(err)
	}
	certificate, err := Vouch(w.authority, w.cluster, w.recovery, id, public)
	if err != nil {
		w.t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		w.t.Fatal(err)
	}
	n.address = l.Addr().String()
	n.self = Self{
		Cluster:     w.cluster,
		Node:        id,
		Key:         key,
		Certificate: certificate,
		Authority:   w.authority.Certificate,
		Nonce:       nonce,
		Address:     n.address,
	}
	if err := n.Become(n.self); err != nil {
		w.t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- n.Serve(l) }()
	w.t.Cleanup(func() {
		n.Close()
		if err := <-served; err != nil {
			w.t.Error(err)
		}
	})
	return n
}

func vote(term uint64) replica.Message {
	return replica.Message{Group: 1, Raft: &raftpb.Message{Type: raftpb.MsgVote.Enum(), Term: new(term)}}
}

// until sends m repeatedly until a message arrives, because the first attempts may be lost.
func (n *node) until(to *node, m replica.Message) heard {
	for {
		n.Send(to.id, m)
		select {
		case h := <-to.heard:
			return h
		case <-n.unreachable:
		}
	}
}

func TestNodesTalk(t *testing.T) {
	w := newTestCluster(t, "town")
	a, b := w.start(1, 1), w.start(2, 1)
	a.Know(map[record.NodeID]string{2: b.address})
	if h := a.until(b, vote(7)); h.from != 1 || h.message.Raft.GetTerm() != 7 {
		t.Errorf("got %+v", h)
	}
	if h := b.until(a, vote(8)); h.from != 2 || h.message.Raft.GetTerm() != 8 { // b learned a's address from the hello
		t.Errorf("got %+v", h)
	}
	session := <-a.linked
	for _, body := range []string{"one", "two", strings.Repeat("three", maxFrame)} {
		for session == 0 || !a.Work(2, session, 9, []byte(body)) {
			session = <-a.linked
		}
		select {
		case h := <-b.heard:
			if h.body != body {
				t.Errorf("got %d bytes, want %d", len(h.body), len(body))
			}
		case session = <-a.linked: // a busy machine may break a connection
		}
	}
	if a.Work(2, session+100, 9, []byte("late")) || a.Work(3, 0, 9, []byte("to nobody")) {
		t.Error("a message without a connection is taken")
	}
}

// The name stands for a stale entry of DNS. It is no valid name, so no server is asked.
func TestANodeIsDialledWhereItHasConnectedFrom(t *testing.T) {
	w := newTestCluster(t, "one")
	a, moved := w.start(1, 1), w.start(2, 1)
	_, port, _ := net.SplitHostPort(moved.address)
	moved.self.Address = net.JoinHostPort("stale..invalid", port)
	if err := moved.Become(moved.self); err != nil {
		t.Fatal(err)
	}
	moved.Know(map[record.NodeID]string{1: a.address})
	for <-a.linked == 0 {
		t.Log("node 2 cannot be dialled yet")
	}
	if h := a.until(moved, vote(7)); h.from != 1 || a.Peers.address(2) != moved.self.Address {
		t.Errorf("node %d was heard, and knows node 2 as %s", h.from, a.Peers.address(2))
	}
}

func TestWhoIsRefused(t *testing.T) {
	w := newTestCluster(t, "town")
	a := w.start(1, 1)
	key := func(n *node) []byte {
		public, err := PublicKey(n.self.Key)
		if err != nil {
			t.Fatal(err)
		}
		return public
	}
	info := member.Info{Peers: a.address, Level: 1}
	w.apply(&member.Found{Node: 1, Key: key(a), Authority: w.authority, Info: info})
	b, c := w.start(2, 1), w.start(3, 1)
	w.apply(&member.Join{Vouched: true, Key: key(b), Info: info})
	w.apply(&member.Join{Vouched: true, Key: key(c), Info: info})
	b.Know(map[record.NodeID]string{1: a.address})
	for <-b.linked == 0 {
	}
	w.apply(&member.Retire{Node: 2})
	a.Know(map[record.NodeID]string{2: ""})
	if err := <-b.refused; !errors.Is(err, ErrRetired) {
		t.Errorf("a retired node is refused with %v", err)
	}

	c.Know(map[record.NodeID]string{1: a.address})
	c.until(a, vote(1))
	copied := w.start(3, 2)
	copied.self.Key, copied.self.Certificate = c.self.Key, c.self.Certificate
	if err := copied.Become(copied.self); err != nil {
		t.Fatal(err)
	}
	copied.Know(map[record.NodeID]string{1: a.address})
	if err := <-copied.refused; !errors.Is(err, ErrCloned) {
		t.Errorf("a copy is refused with %v", err)
	}
	c.until(a, vote(2))

	w.apply(&member.SetLevel{Level: 2})
	d := w.start(4, 1)
	d.Know(map[record.NodeID]string{1: a.address})
	if err := <-d.refused; !errors.Is(err, ErrLevel) {
		t.Errorf("an old program is refused with %v", err)
	}

	stranger := newTestCluster(t, "elsewhere").start(1, 1)
	stranger.Know(map[record.NodeID]string{2: a.address})
	for range 2 { // connection attempts
		stranger.Send(2, vote(3))
		select {
		case <-stranger.unreachable:
		case <-stranger.linked:
			t.Error("a stranger is let in")
		}
	}
	select {
	case h := <-a.heard:
		t.Errorf("a stranger says %+v", h)
	default:
	}
}

// A restarted node is accepted as soon as its previous process has exited or stopped answering.
func TestAProcessReplacesItsPredecessor(t *testing.T) {
	w := newTestCluster(t, "town")
	a, b := w.start(1, 1), w.start(2, 1)
	b.Know(map[record.NodeID]string{1: a.address})
	b.until(a, vote(1))
	b.Close()
	again := w.start(2, 2)
	again.Know(map[record.NodeID]string{1: a.address})
	if h := again.until(a, vote(2)); h.message.Raft.GetTerm() != 2 {
		t.Errorf("got %+v", h)
	}
}

func TestJoin(t *testing.T) {
	w := newTestCluster(t, "town")
	a := w.start(1, 1)
	token := &Token{
		Cluster:   w.cluster,
		Authority: sha256.Sum256(w.authority.Certificate),
		Secret:    [32]byte{1, 2, 3},
		Addresses: []string{a.address},
	}
	a.admit = func(r *Request) (*Admission, error) {
		if !r.Vouched && string(r.Secret) != string(token.Secret[:]) {
			return nil, &Refusal{Reason: "no"}
		}
		return &Admission{Cluster: w.cluster, Node: 7, Key: r.Key}, nil
	}
	key, err := NewKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	join := func(token *Token, secret string) (*Admission, error) {
		x := &Applicant{Key: key, Token: token, Secret: []byte(secret)}
		return x.Join(t.Context(), a.address)
	}
	for _, good := range []struct {
		token  *Token
		secret string
	}{{token, ""}, {nil, "what all know"}} {
		answer, err := join(good.token, good.secret)
		if err != nil || answer.Node != 7 {
			t.Errorf("%+v: %+v, %v", good, answer, err)
			continue
		}
		if public, err := PublicKey(key); err != nil || string(answer.Key) != string(public) {
			t.Error("the key of who joins is another")
		}
	}
	wrong := *token
	wrong.Secret[0]++
	if _, err := join(&wrong, ""); err == nil || err.Error() != "no" {
		t.Errorf("a wrong invitation: %v", err)
	}
	if _, err := join(nil, "something else"); err == nil || !strings.Contains(err.Error(), "secret") {
		t.Errorf("a wrong secret: %v", err)
	}
	elsewhere := *token
	elsewhere.Authority[0]++
	if _, err := join(&elsewhere, ""); !errors.Is(err, errStranger) {
		t.Errorf("another cluster at that address: %v", err)
	}
}

func TestARolledBackNodeIsRefused(t *testing.T) {
	w := newTestCluster(t, "town")
	a, b := w.start(1, 1), w.start(2, 1)
	b.Know(map[record.NodeID]string{1: a.address})
	b.until(a, replica.Message{Group: 1, Raft: &raftpb.Message{Type: raftpb.MsgAppResp.Enum(), Term: new(uint64(3)), Index: new(uint64(10))}})
	b.Close()
	restart := func(last record.Index) *node {
		n := w.start(2, uint64(last))
		n.self.Recovered = map[record.ShardID]replica.Position{1: {Term: 3, Index: last}}
		if err := n.Become(n.self); err != nil {
			t.Fatal(err)
		}
		n.Know(map[record.NodeID]string{1: a.address})
		return n
	}
	old := restart(9)
	if err := <-old.refused; !errors.Is(err, ErrOutdated) {
		t.Errorf("a node that lacks an entry is told: %v", err)
	}
	old.Close()
	select {
	case <-restart(10).linked:
	case <-time.After(time.Minute):
		t.Error("a node that has everything is not let in")
	}
}

// Both sides of a split have the same certificate authority and node ids. A node that joined
// one side is unknown to the other, so comparing keys cannot detect it.
func TestTheSidesOfASplitDoNotMix(t *testing.T) {
	w := newTestCluster(t, "town")
	w.recovery = "first"
	a := w.start(4, 1)
	w.recovery = "second"
	b := w.start(5, 1)
	b.Know(map[record.NodeID]string{4: a.address})
	for range 2 { // connection attempts
		b.Send(4, vote(1))
		select {
		case <-b.unreachable:
		case h := <-a.heard:
			t.Fatalf("a node of the other side says %+v", h)
		}
	}

	b.probeOutsider(b.address)
	b.probeOutsider(newTestCluster(t, "elsewhere").start(1, 1).address)
	b.probeOutsider(a.address)
	if got := b.Outsiders(); len(got) != 1 || got[0] != (Outsider{4, a.address}) {
		t.Errorf("the outsiders are %v", got)
	}
}
