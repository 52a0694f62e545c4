package brokertest

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// network joins the nodes of a test. It loses nothing, and hands each message over at once.
type network struct {
	nodes []*Node
	// loses, if not nil, reports whether a Raft message is lost.
	loses func(to record.NodeID, m *replica.Message) bool
	// carried counts the messages between brokers.
	carried atomic.Int64
}

// port is a node's end of the network.
type port struct{ n *Node }

func (p port) peer(id record.NodeID) *Node {
	for _, o := range p.n.network.nodes {
		if o.Broker != nil && o.NodeID() == id && !o.halted && !p.n.halted {
			return o
		}
	}
	return nil
}

// Send implements replica.Transport.
func (p port) Send(to record.NodeID, m replica.Message) {
	if o, loses := p.peer(to), p.n.network.loses; o != nil && (loses == nil || !loses(to, &m)) {
		o.Host.Receive(p.n.NodeID(), m)
	}
}

// Work implements broker.Links.
func (p port) Work(to record.NodeID, _ uint64, _ uint32, body []byte) bool {
	o := p.peer(to)
	if o == nil {
		return false
	}
	p.n.network.carried.Add(1)
	if err := o.Received(p.n.NodeID(), body); err != nil {
		o.tb.Error(err)
	}
	return true
}

// Silent implements broker.Links.
func (port) Silent(record.NodeID) bool { return false }

// Interrupted implements broker.Links.
func (port) Interrupted() bool { return false }

// AddGateway makes n a cluster, if it is none yet, and returns a new gateway of it that is ready.
// From then on, running one node of the cluster runs all of them. None of them can be restarted.
func (n *Node) AddGateway() *Node {
	n.tb.Helper()
	return n.addNode(true)
}

// addNode adds a node without data shards, and waits until it is ready.
func (n *Node) addNode(gateway bool) *Node {
	n.tb.Helper()
	if !n.Metadata.Members().Founded() {
		n.changeMembers(foundCommand(n.NodeID()))
		n.Connect(port{n}, 1)
	}
	o := n.opts
	o.FS, o.Mem, o.Seed, o.founder = nil, nil, o.Seed+uint64(len(n.network.nodes))<<32, n
	cmd := joinCommand(fmt.Sprintf("node-%d", len(n.network.nodes)))
	cmd.Gateway, o.sparse = gateway, !gateway
	o.id = n.changeMembers(cmd).Node
	g, err := Open(n.tb, o)
	if err != nil {
		n.tb.Fatal(err)
	}
	g.link(1)
	n.placeGateways()
	g.awaitReady()
	return g
}

// link connects a node that has just started to the running ones.
func (n *Node) link(incarnation uint64) {
	n.Connect(port{n}, incarnation)
	for _, other := range n.network.nodes {
		if other != n && !other.halted {
			other.Linked(n.NodeID(), incarnation)
			n.Linked(other.NodeID(), incarnation)
		}
	}
}

func (n *Node) awaitReady() {
	n.tb.Helper()
	n.advanceUntil("the node does not become ready", func() bool {
		select {
		case <-n.Ready():
			return true
		default:
			return false
		}
	})
}

func (n *Node) changeMembers(cmd member.Command) (r member.Result) {
	n.tb.Helper()
	answered := false
	n.Metadata.ChangeMembers(cmd, func(got member.Result, err error) {
		r, answered = got, true
		if err != nil {
			n.tb.Errorf("%T: %v", cmd, err)
		}
	})
	n.advanceUntil("the members do not change", func() bool { return answered })
	return r
}

// placeGateways makes all other nodes learners of the metadata group, as package membership does.
func (n *Node) placeGateways() {
	n.tb.Helper()
	g := n.Host.Group(record.MetadataShard)
	cmd, place := gatewayPlacement(n.Broker)
	n.changeMembers(cmd)
	n.advanceUntil("the gateway does not become a learner", func() bool {
		g.Place(place, func(bool, error) {})
		n.Settle()
		return !slices.ContainsFunc(cmd.Learners, func(id record.NodeID) bool { return !g.HasMember(id) })
	})
}

// advanceUntil runs the cluster until a condition holds, for at most a minute of its time.
func (n *Node) advanceUntil(failure string, holds func() bool) {
	n.tb.Helper()
	end := n.Clock.Mono() + time.Minute
	for n.Settle(); !holds(); n.Advance(10 * time.Millisecond) {
		if n.Clock.Mono() > end {
			n.tb.Fatal(failure)
		}
	}
}

// awaitAnswer is Settle for a request. In a cluster a little time must pass too, because a change
// of definitions is answered only after a tick of the metadata group.
func (n *Node) awaitAnswer() {
	n.tb.Helper()
	n.Settle()
	if len(n.network.nodes) > 1 {
		n.Advance(10 * time.Millisecond)
	}
}

func foundCommand(founder record.NodeID) *member.Found {
	key := []byte("founder")
	return &member.Found{
		Node:      founder,
		Key:       key,
		Authority: member.Authority{Certificate: key, Key: key},
		Info:      member.Info{Peers: "founder", Level: member.HighestLevel},
	}
}

func joinCommand(gateway string) *member.Join {
	return &member.Join{Vouched: true, Key: []byte(gateway), Gateway: true, Info: member.Info{Peers: gateway, Level: member.HighestLevel}}
}

// gatewayPlacement returns the placement of the metadata group with all nodes but the founder as
// learners, as a command and for Raft.
func gatewayPlacement(founder *broker.Broker) (*member.Place, replica.Place) {
	s := founder.Metadata.Members()
	place := replica.Place{Voters: []replica.MemberID{replica.MemberOf(founder.NodeID(), 0)}}
	var learners []record.NodeID
	for _, o := range s.Nodes() {
		if o.ID != founder.NodeID() {
			learners, place.Learners = append(learners, o.ID), append(place.Learners, replica.MemberOf(o.ID, 0))
		}
	}
	return &member.Place{
		After:    s.Placement(record.MetadataShard).Revision,
		Voters:   []record.NodeID{founder.NodeID()},
		Learners: learners,
	}, place
}
