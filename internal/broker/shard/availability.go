package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// This file decides how long a client's request may wait for the leader of a group. A request
// waits through an election, since no other request can succeed during one. A request does not
// wait through a network partition, because the client may have given up and continued at
// another node (ADR 25).

// ErrUnavailable reports that this node cannot reach a majority of its cluster, or of one shard's
// replicas. An error that wraps it says which, and also wraps replica.ErrNotLeader if nothing happened, and replica.ErrUnknown
// if the request may have reached a leader.
var ErrUnavailable = errors.New("the cluster is unavailable: this node has no contact with a majority of the nodes")

// Client is the connection or HTTP request that a command comes from. A command that is held up
// for AbandonDelay is not sent to a new leader, or over a new connection, after its client has
// gone; it fails with ErrUnavailable. Proposer.Propose takes the client as its first argument, and
// so does every operation of the broker whose command could undo later ones.
type Client interface {
	// Gone reports whether the client has disconnected. It is called from any goroutine, only
	// before the command is answered, and must not block.
	Gone() bool
}

// NoClient is the nil Client. It is for commands that no connection waits for, or that must be
// applied even after a disconnect. Such a command is still dropped once it is Overdue.
var NoClient Client

// ClientOf returns a Client that is gone once ctx is done, such as the client of an HTTP request.
func ClientOf(ctx context.Context) Client { return contextClient{ctx.Done()} }

type contextClient struct{ done <-chan struct{} }

// Gone implements Client.
func (c contextClient) Gone() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// Abandoned reports whether a request that has waited since the given monotonic time must be
// dropped because its client has gone. It is always false on a single node, where no later request
// can overtake it. An operation that waits before it proposes must call Abandoned after the wait.
func (n *Node) Abandoned(client Client, since time.Duration) bool {
	return client != nil && n.Clock.Mono()-since >= AbandonDelay && n.Replicated(record.MetadataShard) &&
		!fault.On(fault.ResendAbandoned) && client.Gone()
}

// Abandoned is Node.Abandoned.
func (m *Member) Abandoned(client Client, since time.Duration) bool {
	return m.node.Abandoned(client, since)
}

// unavailableError is ErrUnavailable with the outcome of the request.
type unavailableError struct {
	outcome error
	// shard is the data shard to blame, or the metadata group if this node has lost the whole cluster.
	shard record.ShardID
}

func (e unavailableError) Unwrap() []error { return []error{ErrUnavailable, e.outcome} }

func (e unavailableError) Error() string {
	cause, advice := ErrUnavailable.Error(), "try again, or at another node"
	if e.shard != record.MetadataShard {
		cause, advice = fmt.Sprintf("shard %d is unavailable: no leader answers for it", e.shard), "'polylog cluster status' shows the cause"
	}
	if errors.Is(e.outcome, replica.ErrUnknown) {
		advice = "the request may have been carried out"
	}
	return cause + "; " + advice
}

// UnavailableError returns ErrUnavailable for a request. The argument sent is true if the
// request may have reached a leader.
func UnavailableError(sent bool) error { return unavailableIn(record.MetadataShard, sent) }

func unavailableIn(id record.ShardID, sent bool) error {
	if sent {
		return unavailableError{replica.ErrUnknown, id}
	}
	return unavailableError{replica.ErrNotLeader, id}
}

// UnavailableError is the function of that name for a request to this group. The error names the shard,
// unless this node has lost the leader of the metadata group too.
func (m *Member) UnavailableError(sent bool) error {
	n := m.node
	if atomicptr.Load(&n.links) != nil {
		if leader := n.metadata.Leader(); leader == n.ID || n.Hears(leader) {
			return unavailableIn(m.id, sent)
		}
	}
	return UnavailableError(sent)
}

// CheckAvailable returns ErrUnavailable if the group is Unavailable, and otherwise nil. It does not wait.
func (m *Member) CheckAvailable() error {
	if m.Unavailable() {
		return m.UnavailableError(false)
	}
	return nil
}

// CheckAvailable is Member.CheckAvailable for the partition's shard. After an error, the figures that this
// node has of the partition may be out of date.
func (p *Partition) CheckAvailable() error { return p.shard.CheckAvailable() }

// Unavailable reports whether a replicated group has had no leader for longer than an
// election takes. Clients' requests then fail instead of waiting.
func (m *Member) Unavailable() bool {
	l := atomicptr.Load(&m.leadership)
	return l.leader == 0 && m.node.Clock.Mono()-l.since > leaderTimeout && m.Shared()
}

// Overdue reports whether a client's request that has waited since the given monotonic time
// must be dropped instead of being passed to the current leader: it is older than MaxDelay, and
// this node has not been in continuous contact with that leader.
func (m *Member) Overdue(since time.Duration) bool {
	n, leader := m.node, m.Leader()
	links := atomicptr.Load(&n.links)
	if links == nil || leader == 0 || leader == n.ID || n.Clock.Mono()-since <= MaxDelay || fault.On(fault.ResendAbandoned) {
		return false
	}
	connectedAt, ok := n.connected.Load(leader)
	return !ok || connectedAt.(time.Duration) > since || (*links).Silent(leader)
}

// RecentStall returns the monotonic time at which a node's connection last resumed after a
// stall, or 0 if that was more than MaxDelay ago.
func (m *Member) RecentStall(node record.NodeID) time.Duration {
	if at, ok := m.node.stalledAt.Load(node); ok && m.node.Clock.Mono()-at.(time.Duration) <= MaxDelay {
		return at.(time.Duration)
	}
	return 0
}
