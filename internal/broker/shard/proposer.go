package shard

import (
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Proposer submits commands to a group, wherever it is led. All commands for other shards
// go through it.
type Proposer interface {
	// Propose submits a client's command. done is called once, on any loop and possibly
	// before Propose returns, with apply's result or an error (ErrNotLeader, ErrUnknown,
	// ErrUnavailable, ErrBusy, ErrStopped). After an error the command is not sent again.
	// A command that is held up is dropped if its client has gone.
	Propose(client Client, kind Kind, body []byte, done func(result any, err error))
	// ProposeOwn is Propose for the broker's own commands, which are accepted even while
	// it is busy or closing. They must be idempotent, since an unknown outcome is
	// handled by resending, and harmless when they arrive late.
	ProposeOwn(kind Kind, body []byte, done func(result any, err error))
}

// Proposer returns the Proposer of a data shard or the metadata group.
func (n *Node) Proposer(id record.ShardID) Proposer { return n.member(id).Proposer() }

// Proposer returns the group's Proposer. Commands that are valid only under this node's
// leadership must be proposed on m directly.
func (m *Member) Proposer() Proposer { return proposer{m} }

type proposer struct{ m *Member }

// takes reports whether the group can apply a kind of command. Logging a command of the wrong
// kind would stop every member permanently. A new node may lead a shard before it has the
// catalog, and until then Home returns the metadata group: such a command is refused, and its
// sender retries.
func (m *Member) takes(kind Kind) bool { return kind.ofMetadata() == (m.id == record.MetadataShard) }

// Propose implements Proposer.
func (s proposer) Propose(client Client, kind Kind, body []byte, done func(result any, err error)) {
	if step, ok := client.(Step); ok {
		s.proposeStep(step, kind, body, done)
		return
	}
	s.propose(client, kind, body, done)
}

func (s proposer) propose(client Client, kind Kind, body []byte, done func(result any, err error)) {
	if !s.m.takes(kind) {
		done(nil, replica.ErrNotLeader)
		return
	}
	if !s.m.usesProposalQueue() {
		s.m.Propose(kind, body, done)
		return
	}
	c := &Command{node: s.m.node, done: done}
	if err := s.m.node.Admit(c.Size()); err != nil {
		done(nil, err)
		return
	}
	s.m.proposalQueue.submit(sequencedCommand{kind: kind, body: body, local: c, client: client})
}

// ProposeOwn implements Proposer.
func (s proposer) ProposeOwn(kind Kind, body []byte, done func(result any, err error)) {
	s.m.forward(NoClient, kind, body, true, done)
}

// ProposeAdmitted is Proposer.Propose for a command of a client's request that has passed
// Node.Admit as a whole.
func (m *Member) ProposeAdmitted(client Client, kind Kind, body []byte, done func(result any, err error)) {
	m.forward(client, kind, body, false, done)
}

// forward submits a command without admission checks. The argument own is true for the broker's
// own command, and false for a client's.
func (m *Member) forward(client Client, kind Kind, body []byte, own bool, done func(result any, err error)) {
	if !m.takes(kind) {
		done(nil, replica.ErrNotLeader)
		return
	}
	if !m.usesProposalQueue() {
		m.ProposeOwn(kind, body, done)
		return
	}
	c := &Command{node: m.node, done: done}
	m.node.budget.used.Add(int64(c.Size()))
	m.proposalQueue.submit(sequencedCommand{kind: kind, body: body, local: c, own: own, client: client})
}

// Shared reports whether commands go through the proposal queue: other nodes can lead the group
// and there is a transport to them.
func (m *Member) Shared() bool {
	g := m.Group() // before Remote, which is set before the group is cleared
	return m.Remote() || atomicptr.Load(&m.node.links) != nil && (g == nil || g.Shared())
}

// usesProposalQueue reports whether a new command must go through the proposal queue. After the
// group has shrunk to this node alone, commands still go through the queue until it is empty;
// otherwise they would overtake earlier commands.
func (m *Member) usesProposalQueue() bool { return m.Shared() || m.proposalQueue.hasPending() }
