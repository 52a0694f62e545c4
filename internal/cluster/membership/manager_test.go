package membership

import (
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// fakeNode is a manager's broker, transport and clock.
type fakeNode struct {
	Broker
	Peers
	clock.Scheduler
	now        time.Time
	addresses  map[record.NodeID]string
	firstStart bool
}

func (*fakeNode) Format() uint32                    { return 1 }
func (*fakeNode) RaiseFormat(uint32) error          { return nil }
func (*fakeNode) NodeID() record.NodeID             { return 1 }
func (*fakeNode) Connect(broker.Links, uint64)      {}
func (*fakeNode) Become(transport.Self) error       { return nil }
func (n *fakeNode) MarkFirstStart()                 { n.firstStart = true }
func (n *fakeNode) Now() time.Time                  { return n.now }
func (n *fakeNode) Know(a map[record.NodeID]string) { maps.Copy(n.addresses, a) }

func startManager(t *testing.T, f *Folder) (*Manager, *fakeNode) {
	t.Helper()
	n := &fakeNode{addresses: map[record.NodeID]string{}}
	f.Node, f.env = 1, &Environment{Scheduler: n, NewPeers: func(transport.Options) Peers { return n }}
	m := New(Options{Folder: f, Data: n, Clock: NewClock(clock.System()), Calls: new(Calls)})
	if err := m.Begin(); err != nil {
		t.Fatal(err)
	}
	if err := m.Attach(new(replica.Host), n, nil, nil); err != nil {
		t.Fatal(err)
	}
	return m, n
}

func TestOnlyANodeThatHasJustJoinedMarksAFirstStart(t *testing.T) {
	founder, joined := open(t, newDisk(t)), open(t, newDisk(t))
	joined.Shards = []record.ShardID{1}
	for i, f := range []*Folder{joined, joined, founder} {
		if _, n := startManager(t, f); n.firstStart != (i == 0) {
			t.Errorf("start %d: first is %v", i, n.firstStart)
		}
	}
}

func TestALiveRetiredNodeKeepsItsConnectionsBriefly(t *testing.T) {
	m, n := startManager(t, open(t, newDisk(t)))
	state, info := member.New(), member.Info{Peers: "node:1", Level: member.OldestLevel}
	apply := func(cmd member.Command) {
		t.Helper()
		if _, err := state.Apply(0, cmd); err != nil {
			t.Fatal(err)
		}
		m.follow(state.Snapshot())
		m.disconnectRetired()
	}
	key := []byte("founder")
	apply(&member.Found{Node: 1, Key: key, Authority: member.Authority{Certificate: key, Key: key}, Info: info})
	for i := range byte(3) {
		apply(&member.Join{Vouched: true, Key: []byte{i}, Info: info})
	}
	const live, dead = 3, 4
	m.reports.put(live, new(report))
	apply(&member.Retire{Node: live})
	apply(&member.Retire{Node: dead})
	if n.addresses[live] == "" || n.addresses[dead] != "" {
		t.Errorf("after the retirement, the addresses are %v", n.addresses)
	}
	n.now = n.now.Add(lingerTime)
	m.disconnectRetired()
	if n.addresses[live] != "" {
		t.Error("a retired node that does not stop stays connected")
	}
}

func TestAnOlderProgramBelowTheOldestLevelEndsTheNode(t *testing.T) {
	const oldest, highest = member.OldestLevel, member.HighestLevel
	for _, c := range []struct {
		name              string
		supported, logged uint32
		ends              bool
	}{
		{"the release before the previous one", oldest - 1, oldest - 1, true},
		{"the previous release, whose upgrade is not final", oldest, oldest - 1, true},
		{"the previous release at its own level", oldest, oldest, false},
		{"this program before the raise", highest, oldest - 1, false},
	} {
		m, _ := startManager(t, open(t, newDisk(t)))
		var fatal error
		m.env.Level, m.o.Fatal = highest, func(err error) { fatal = err }
		r := report{Level: c.supported, upgrade: upgrade{Logged: c.logged}}
		if err := m.takeReport(2, r.encode()[1:]); err != nil {
			t.Fatal(err)
		}
		if errors.Is(fatal, ErrOlderNode) != c.ends {
			t.Errorf("%s: got %v", c.name, fatal)
		}
	}
}
