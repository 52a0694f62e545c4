package member

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

var (
	// ErrFounded means that the cluster has already been created.
	ErrFounded = errors.New("the cluster has been founded")
	// ErrNotFounded means that the node is standalone: it has never issued an invitation.
	ErrNotFounded = errors.New("the node is on its own: nobody has been invited yet")
	// ErrInvitation means that a join's invitation is unknown, has expired or was used by
	// another node.
	ErrInvitation = errors.New("the invitation is unknown, has run out or was used by another node")
	// ErrUnknownNode means that no node has the given id.
	ErrUnknownNode = errors.New("unknown node")
	// ErrRetired means that the node has been removed permanently.
	ErrRetired = errors.New("the node was retired")
	// ErrOldFolder means that a node's data folder is older than its latest logged start, for
	// example a copy or a restored backup. Such a node could vote twice.
	ErrOldFolder = errors.New("the folder is older than the node's latest start")
	// ErrStale means that a command was planned from an outdated state.
	ErrStale = errors.New("the plan has changed meanwhile")
	// ErrInvalid is wrapped by errors about invalid commands.
	ErrInvalid = errors.New("invalid command about members")
	// ErrTooMany means that a limit has been reached.
	ErrTooMany = errors.New("too many")
)

// Info is the information that a node registers each time it starts.
type Info struct {
	// Peers is the host:port where other nodes reach it.
	Peers string
	// Rack is its failure domain, "" if none.
	Rack string
	// Level is the highest feature level that the node's binary supports.
	Level uint32
	// Addresses are the client addresses by protocol (kafka, kafka+tls, ...), sorted.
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
		return fmt.Errorf("%w: a node needs a peer address, and its text fields may have at most %d bytes", ErrInvalid, MaxText)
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
	// Incarnation is the number of the node's logged starts, 0 before the first. Started is
	// when the latest was logged.
	Incarnation uint64
	Started     record.LogTime
	// Replaces is the node that this node replaces, or 0.
	Replaces record.NodeID
	// Gateway means that the node keeps the metadata as a learner, and no data shard.
	Gateway bool
	// Retiring means that the planner moves the node's replicas away, and then retires it.
	Retiring bool
	// Retired means that the node has been removed permanently.
	Retired bool

	count, nonce uint64 // from the node's latest Start command
}

// Outdates reports whether a process that starts with this count and nonce uses an outdated
// copy of the node's data folder, judged by the node's latest logged start; see Start.
func (n *Node) Outdates(count, nonce uint64) bool {
	return count < n.count || count == n.count && nonce != n.nonce && count > 0 // the founder's first start is not logged
}

// Authority is the certificate authority that signs the nodes' keys. Every node has its private
// key.
type Authority struct{ Certificate, Key []byte }

// Snapshot is the members at one moment. It never changes and may be used from any
// goroutine.
type Snapshot struct {
	authority  Authority
	founder    record.NodeID
	last       record.NodeID // the last node id assigned
	revision   uint32        // the highest placement revision
	level      uint32
	nodes      map[record.NodeID]*Node
	places     map[record.ShardID]*Placement
	recoveries map[record.ShardID]Recovery
	// invitations are keyed by the hash of their secret.
	invitations map[[32]byte]invitation
	// current and size are the results of Nodes and Size, which every node needs several times a second.
	current []*Node
	size    int
}

// index derives s.current and s.size from s.nodes, before the snapshot is published.
func (s *Snapshot) index() {
	origins := map[record.NodeID]bool{}
	s.current = nil
	for _, id := range slices.Sorted(maps.Keys(s.nodes)) {
		n := s.nodes[id]
		if n.Retired {
			continue
		}
		s.current = append(s.current, n)
		if !n.Gateway {
			origins[s.origin(id)] = true
		}
	}
	s.size = len(origins)
}

// Invited reports whether an invitation with this secret hash was issued. It may have been
// used, or have expired recently.
func (s *Snapshot) Invited(hash [32]byte) bool {
	_, ok := s.invitations[hash]
	return ok
}

// Founded reports whether there is a cluster that others can join.
func (s *Snapshot) Founded() bool { return s.founder != 0 }

// Authority returns the cluster's certificate authority, which is empty before the cluster is
// founded.
func (s *Snapshot) Authority() Authority { return s.authority }

// FeatureLevel returns the feature level at which all replicas apply entries, starting at 1.
func (s *Snapshot) FeatureLevel() uint32 { return max(s.level, 1) }

// LastNode returns the highest node id that has been assigned, 0 before the cluster is founded.
func (s *Snapshot) LastNode() record.NodeID { return s.last }

// Node returns a node, retired or not, nil if there is none of this id.
func (s *Snapshot) Node(id record.NodeID) *Node { return s.nodes[id] }

// Nodes returns the nodes that are not retired, by id.
func (s *Snapshot) Nodes() []*Node { return slices.Clone(s.current) }

// DataNodes is Nodes without the gateways.
func (s *Snapshot) DataNodes() []*Node {
	return slices.DeleteFunc(s.Nodes(), func(n *Node) bool { return n.Gateway })
}

// Size returns the number of nodes with data. A node and its replacements count as one.
func (s *Snapshot) Size() int { return s.size }

// Gateways returns the ids of the gateways that are not retired, ascending.
func (s *Snapshot) Gateways() (ids []record.NodeID) {
	for _, n := range s.current {
		if n.Gateway {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// IsGateway reports whether a node is a gateway that is not retired.
func (s *Snapshot) IsGateway(id record.NodeID) bool {
	n := s.nodes[id]
	return n != nil && n.Gateway && !n.Retired
}

// origin returns the node with which a chain of replacements began.
func (s *Snapshot) origin(id record.NodeID) record.NodeID {
	for n := s.Node(id); n != nil && n.Replaces != 0; n = s.Node(id) {
		id = n.Replaces
	}
	return id
}

// Leaving reports whether a node is retiring, or another one has joined to take its place.
func (s *Snapshot) Leaving(n *Node) bool {
	return n.Retiring || slices.ContainsFunc(s.Nodes(), func(o *Node) bool { return o.ID > n.ID && s.origin(o.ID) == s.origin(n.ID) })
}

// AllowsGateways reports whether a gateway may join.
func (s *Snapshot) AllowsGateways() bool { return s.Founded() && s.Has(MovableReplicas) }

// ByKey returns the node that has a public key, nil if there is none.
func (s *Snapshot) ByKey(key []byte) *Node {
	for _, n := range s.nodes {
		if slices.Equal(n.Key, key) {
			return n
		}
	}
	return nil
}
