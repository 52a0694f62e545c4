package member

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

var (
	// ErrFounded is returned to who begins a cluster that has been begun.
	ErrFounded = errors.New("the cluster has been founded")
	// ErrNotFounded is returned as long as nobody was ever invited.
	ErrNotFounded = errors.New("the node is on its own: nobody has been invited yet")
	// ErrInvitation is returned to who joins by an invitation that is unknown, has run
	// out or was taken by another node.
	ErrInvitation = errors.New("the invitation is unknown, has run out or was used by another node")
	// ErrUnknownNode is returned for a node that there is not.
	ErrUnknownNode = errors.New("unknown node")
	// ErrRetired is returned to a node that has left for good.
	ErrRetired = errors.New("the node was retired")
	// ErrOldFolder is returned to a node whose folder is older than what it has said
	// to others: a copy, or the state of an earlier day. It would vote twice.
	ErrOldFolder = errors.New("the folder is older than the node's latest start")
	// ErrStale is returned for a plan that was made from an older one.
	ErrStale = errors.New("the plan has changed meanwhile")
	// ErrInvalid wraps what is wrong with a command.
	ErrInvalid = errors.New("invalid command about members")
	// ErrTooMany is returned at a limit.
	ErrTooMany = errors.New("too many")
)

// Info is what a node says of itself each time it starts.
type Info struct {
	// Peers is the host:port where other nodes reach it.
	Peers string
	// Rack is its failure domain, "" if none.
	Rack string
	// Level is the highest level that its program knows.
	Level uint32
	// Addresses are those for clients, by protocol (kafka, kafka+tls, ...), sorted.
	Addresses []Address
}

// Address is where clients of a protocol reach a node.
type Address struct{ Protocol, Address string }

// Address returns the address for clients of a protocol, "" if there is none.
func (i *Info) Address(protocol string) string {
	for _, a := range i.Addresses {
		if a.Protocol == protocol {
			return a.Address
		}
	}
	return ""
}

func (i *Info) check() error {
	if i.Peers == "" || len(i.Peers) > MaxText || len(i.Rack) > MaxText || len(i.Addresses) > MaxAddresses {
		return fmt.Errorf("%w: a node has an address for peers, and texts of at most %d bytes", ErrInvalid, MaxText)
	}
	for _, a := range i.Addresses {
		if len(a.Protocol) > MaxText || len(a.Address) > MaxText {
			return fmt.Errorf("%w: an address has at most %d bytes", ErrInvalid, MaxText)
		}
	}
	return nil
}

// Node is a member of the cluster. It never changes.
type Node struct {
	ID record.NodeID
	// Key is its public key.
	Key []byte
	Info
	// Incarnation counts its starts as far as the log knows them, 0 before the first.
	// Started is when the latest was logged.
	Incarnation uint64
	Started     record.LogTime
	// Replaces is the node whose place it takes, 0 if none.
	Replaces record.NodeID
	// Retired: it has left for good.
	Retired bool

	count, nonce uint64 // of the latest start
}

// Outdates reports whether the node's latest logged start shows that a process with this
// count and nonce runs on an older folder; see Start.
func (n *Node) Outdates(count, nonce uint64) bool {
	return count < n.count || count == n.count && nonce != n.nonce && count > 0 // the founder's first start has no Start
}

// Placement is where a shard is kept. It never changes.
type Placement struct {
	// Revision ascends over all shards; 0: the founder alone, as ever.
	Revision uint32
	// Voters are 1, 3 or 5 nodes; Learners have a copy and no vote. Both ascend.
	Voters, Learners []record.NodeID
	// former are nodes that have kept the shard before, and could again.
	former []record.NodeID
	// again holds the revisions that brought such nodes back.
	again map[record.NodeID]uint32
}

// Added returns what tells a node's replica of the shard from an earlier one of the same
// node, whose promises it does not know: 0 for the first, else the revision that brought
// the node back.
func (p *Placement) Added(n record.NodeID) uint32 { return p.again[n] }

// Has reports whether a node keeps the shard.
func (p *Placement) Has(n record.NodeID) bool {
	return slices.Contains(p.Voters, n) || slices.Contains(p.Learners, n)
}

// Equal reports whether two placements want the same of the same nodes.
func (p *Placement) Equal(o *Placement) bool {
	return slices.Equal(p.Voters, o.Voters) && slices.Equal(p.Learners, o.Learners)
}

// Authority vouches for the nodes' keys. Its own key is known to all of them.
type Authority struct{ Certificate, Key []byte }

// Snapshot is the members at one moment. It never changes and may be used from any
// goroutine.
type Snapshot struct {
	authority Authority
	founder   record.NodeID
	last      record.NodeID // the latest id that was given
	revision  uint32        // the latest of a placement
	level     uint32
	nodes     map[record.NodeID]*Node
	places    map[record.ShardID]*Placement
	// invitations are keyed by the hash of their secret.
	invitations map[[32]byte]invitation
}

// Invited reports whether an invitation was given whose secret has this hash. It may have
// been used, or have run out recently.
func (s *Snapshot) Invited(hash [32]byte) bool {
	_, ok := s.invitations[hash]
	return ok
}

// Founded reports whether there is a cluster that others can join.
func (s *Snapshot) Founded() bool { return s.founder != 0 }

// Authority returns who vouches for keys; empty before the cluster is founded.
func (s *Snapshot) Authority() Authority { return s.authority }

// FeatureLevel returns the level that all replicas apply entries by, from 1.
func (s *Snapshot) FeatureLevel() uint32 { return max(s.level, 1) }

// Node returns a node, retired or not, nil if there is none of this id.
func (s *Snapshot) Node(id record.NodeID) *Node { return s.nodes[id] }

// Nodes returns the nodes that are not retired, by id.
func (s *Snapshot) Nodes() []*Node {
	list := make([]*Node, 0, len(s.nodes))
	for _, id := range slices.Sorted(maps.Keys(s.nodes)) {
		if n := s.nodes[id]; !n.Retired {
			list = append(list, n)
		}
	}
	return list
}

// ByKey returns the node that has a public key, nil if there is none.
func (s *Snapshot) ByKey(key []byte) *Node {
	for _, n := range s.nodes {
		if slices.Equal(n.Key, key) {
			return n
		}
	}
	return nil
}

// Placement returns where a shard is kept.
func (s *Snapshot) Placement(id record.ShardID) *Placement {
	if p := s.places[id]; p != nil {
		return p
	}
	return &Placement{Voters: []record.NodeID{s.founder}}
}
