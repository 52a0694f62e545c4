package sim

import (
	"context"
	"maps"
	"net"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// peers is the network as a process sees it, in the place of transport.Peers. Raft's messages travel
// one by one, and all others through connections. Both need the receiver's welcome.
type peers struct {
	p      *process
	o      transport.Options
	self   transport.Self
	caller transport.Caller
	// kept is set if the process has recovered all that was acknowledged under its Raft ids.
	kept    bool
	serving bool
	// known holds the nodes whose address the process has. welcomed holds the process of each that
	// has accepted this one.
	known    map[record.NodeID]bool
	welcomed map[record.NodeID]*process
}

func (p *process) newPeers(o transport.Options) *peers {
	p.peers = &peers{p: p, o: o, known: map[record.NodeID]bool{}, welcomed: map[record.NodeID]*process{}}
	return p.peers
}

// Become implements membership.Peers.
func (t *peers) Become(s transport.Self) error {
	key, err := transport.PublicKey(s.Key)
	t.self, t.caller = s, transport.Caller{Node: s.Node, Key: key, Level: t.o.Level, Count: s.Count, Nonce: s.Nonce}
	t.kept = t.p.n.keeps(s.Recovered)
	return err
}

// Know implements membership.Peers. Like real nodes, processes connect before they have anything to
// send.
func (t *peers) Know(addresses map[record.NodeID]string) {
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		switch {
		case id == t.self.Node:
		case addresses[id] != "":
			t.known[id] = true
			t.p.connect(id)
		default:
			delete(t.known, id)
			if c := t.p.n.w.connections[[2]record.NodeID{t.self.Node, id}]; c != nil && c.session != 0 {
				c.reset(time.Second)
			}
			if left := t.p.n.w.machine(id); left != nil && left.peers != nil {
				delete(left.peers.welcomed, t.self.Node)
			}
		}
	}
}

// greet reports whether a node accepts this process, and says hello if it has not done so yet.
func (t *peers) greet(to record.NodeID) bool {
	n, w := t.p.n, t.p.n.w
	dst := w.node(to)
	switch {
	case dst == nil || dst.down || !t.known[to]:
		return false
	case t.welcomed[to] == dst.process:
		return true
	case !dst.peers.serving || w.cut[[2]record.NodeID{n.id, to}]:
		return false
	}
	if err := t.caller.Check(dst.peers.o.Members(), func() bool { return t.kept }); err != nil {
		t.p.later(upTo(w.net, w.o.NetDelay), func() { t.o.Refused(err) })
		return false
	}
	if n.rolledBack {
		w.fail("node %d accepts the old folder of node %d", to, n.id)
	}
	t.welcomed[to] = dst.process
	dst.peers.Know(map[record.NodeID]string{n.id: t.self.Address})
	return true
}

// Serve implements membership.Peers.
func (t *peers) Serve(net.Listener) error {
	t.serving = true
	return nil
}

// Refuses implements membership.Peers.
func (t *peers) Refuses(id record.NodeID) bool {
	n := t.p.n.w.node(id)
	return n != nil && n.down && !n.w.cut[[2]record.NodeID{t.self.Node, id}]
}

// Recovery implements membership.Peers. 'cluster recover' is not simulated.
func (*peers) Recovery() string { return "" }

// WatchAbandoned implements membership.Peers.
func (*peers) WatchAbandoned([]string) {}

// Outsiders implements membership.Peers.
func (*peers) Outsiders() []transport.Outsider { return nil }

// Close implements membership.Peers.
func (*peers) Close() {}

// joinTime is the timeout of one request to join, as in package transport.
const joinTime = 10 * time.Second

// apply carries a request to join and its answer. Until the faults are healed, a quarter of the
// answers are lost.
func (p *process) apply(ctx context.Context, a *transport.Applicant, address string) (*transport.Admission, error) {
	w, r, sent := p.n.w, a.Request, !p.over()
	var err error
	if r.Key, err = transport.PublicKey(a.Key); err != nil {
		return nil, err
	}
	r.Vouched = a.Token == nil
	if !r.Vouched {
		r.Secret = a.Token.Secret[:]
	}
	var admission *transport.Admission
	answered := make(chan struct{})
	answer := func(got *transport.Admission, refusal error) {
		if !w.healed && w.net.IntN(4) == 0 {
			got, refusal = nil, syscall.ECONNRESET
		}
		p.later(upTo(w.net, w.o.NetDelay), func() {
			admission, err = got, refusal
			close(answered)
		})
	}
	w.after(upTo(w.net, w.o.NetDelay), func() {
		i := slices.IndexFunc(w.machines, func(n *node) bool { return n.address == address && !n.down && n.peers.serving })
		if i < 0 || !sent {
			answer(nil, syscall.ECONNREFUSED)
			return
		}
		gate := w.machines[i].process
		gate.spawn(func() {
			if got, refusal := gate.peers.o.Gate.Admit(context.Background(), &r); !gate.over() {
				answer(got, refusal)
			}
		})
	})
	ctx, cancel := tasks{p}.WithTimeout(ctx, joinTime)
	defer cancel()
	if !(tasks{p}).Wait(ctx, answered) {
		return nil, ctx.Err()
	}
	return admission, err
}

// Send implements replica.Transport.
func (t *peers) Send(to record.NodeID, m replica.Message) {
	n := t.p.n
	w := n.w
	if t.p.over() {
		return
	}
	if m.Raft != nil {
		w.elections.sent(n, m.Group, m.Raft)
		n.promised(&m)
	}
	t.p.checkOldLevel(&m)
	if m.Snapshot != nil && m.Snapshot.Kind == replica.SendPages && m.Snapshot.Last {
		w.cover.Snapshots++
	}
	if m.Snapshot != nil && m.Snapshot.Kind == replica.SendData {
		id := m.Snapshot.Range.Partition
		logStart, _, _ := t.p.store.Bounds(id) // 0 for a partition that is gone
		if t.p.store.LocalStart(id) > 0 {      // the store's bounds also leave out evicted records
			if p := t.p.partition(id); p != nil {
				logStart = p.LastReplica().LogStartOffset()
			}
		}
		w.servedLogStarts[id] = max(w.servedLogStarts[id], logStart)
	}
	if !t.greet(to) || w.isFrozenOut(w.node(to), silenceTime) {
		w.cover.Lost++
		return
	}
	copies := 1
	if !w.healed && w.net.Float64() < w.o.Duplicate {
		copies, m.Buffer = 2, nil // the reference must not be released twice
	}
	for range copies {
		if w.cut[[2]record.NodeID{n.id, to}] || w.net.Float64() < w.loss {
			w.cover.Lost++
			continue
		}
		arriving := received(m)
		w.cover.Messages++
		delay := upTo(w.net, w.o.NetDelay)
		if !w.healed && w.net.Float64() < lateFraction {
			delay = upTo(w.net, maxLateness)
		}
		if bad := w.badLinksBetween(n, to); bad != nil {
			extra, fits := bad.raftDelay(n, to, &m)
			if !fits {
				continue
			}
			delay += extra
		}
		restores := w.restores
		w.after(delay, func() {
			if dst := w.node(to); dst != nil && w.restores == restores && !dst.down && !slices.Contains(dst.deafTo, arriving.Group) {
				dst.receive(n.id, arriving)
			}
		})
	}
}

// received returns the message to hand to the receiver. Raft modifies the messages that it
// forwards, so rare message types are copied. The frequent types are immutable and are shared.
func received(m replica.Message) replica.Message {
	switch m.Raft.GetType() {
	case raftpb.MsgApp, raftpb.MsgAppResp, raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp:
	default:
		m.Raft = proto.CloneOf(m.Raft)
	}
	return m
}

// A fraction lateFraction of messages between nodes arrives up to maxLateness late, when the
// receiver no longer expects them and the sender may have restarted.
const (
	lateFraction = 0.002
	maxLateness  = 15 * time.Second
)

// receive takes a message off the network.
func (n *node) receive(from record.NodeID, m replica.Message) {
	if n.paused {
		n.arrived = append(n.arrived, func() { n.receive(from, m) })
		return
	}
	n.peers.o.Host.Receive(from, m)
	n.touch()
}
