package shard

import "github.com/polylog-mq/polylog/internal/replica"

// Encodable is a proposal that is one command of an entry, appended when the entry is
// encoded. Implementations embed Position.
type Encodable interface {
	replica.Proposal
	// AppendTo appends the command; see BeginCommand. It is called again if Raft
	// dropped the entry.
	AppendTo(dst []byte) []byte
	position() *Position
}

// Position is a proposal's position within its entry.
type Position struct{ index int }

func (p *Position) position() *Position { return p }

// Command is a proposal of anything but a batch.
type Command struct {
	Position
	node *Node
	kind Kind
	body []byte // encoded already
	// gated is set for a bundle that a full queue may refuse.
	gated *gatedBundle

	// Result and Err are filled in by apply.
	Result any
	Err    error
	// done is called once, on the group's loop, with Result and Err, or with the reason why the
	// command was not applied.
	done func(result any, err error)
}

// Size implements replica.Proposal.
func (c *Command) Size() int { return len(c.body) + ProposalOverhead }

// MayPrecedeUpgrade implements replica.Upgrader.
func (c *Command) MayPrecedeUpgrade() bool { return c.kind == KindMember }

// Done implements replica.Proposal.
func (c *Command) Done(err error) {
	c.node.Release(c.Size())
	c.gated.finish(err)
	if err == nil && c.gated.isRefused() {
		err = ErrRejected
	}
	if err != nil {
		c.done(nil, c.node.Explain(err))
		return
	}
	c.done(c.Result, c.Err)
}

// AppendTo implements Encodable.
func (c *Command) AppendTo(dst []byte) []byte {
	start := len(dst)
	dst = BeginCommand(dst, c.kind)
	if c.gated.isRefused() {
		dst = append(dst, BodyVersion) // a bundle without parts
	} else {
		dst = append(dst, c.body...)
	}
	EndCommand(dst, start)
	return dst
}

// AppendCommands encodes a batch of proposals that are all Encodable, and appends them to dst.
func AppendCommands(dst []byte, batch []replica.Proposal) []byte {
	for i, p := range batch {
		c := p.(Encodable)
		c.position().index = i
		dst = c.AppendTo(dst)
	}
	return dst
}

// Locals matches the commands of an entry with the proposals that were made for them on
// this node, in the order of the entry's body. It is reused from entry to entry.
type Locals struct {
	order []replica.Proposal
	next  int
	// viaProposalQueue is set if the current command came through a proposal queue; l.local is
	// then the proposal that waits for it on this node, if any. l.applied holds the entry's
	// commands from this node's proposal queue, which are answered after the whole entry is
	// applied.
	viaProposalQueue bool
	local            replica.Proposal
	applied          []*sequencedCommand
	// results holds the results of the entry's commands from nodes without a replica. l.result is
	// the current command's, or nil.
	results []*remoteResult
	result  *remoteResult
}

// Begin starts an entry with its proposals, which are nil if another node proposed it.
func (l *Locals) Begin(batch []replica.Proposal) {
	clear(l.order)
	l.next = 0
	if cap(l.order) < len(batch) {
		l.order = make([]replica.Proposal, len(batch))
	}
	l.order = l.order[:len(batch)]
	for _, p := range batch {
		switch p := p.(type) {
		case *appendProposal:
			l.order[p.index] = p
		case Encodable:
			l.order[p.position().index] = p
		}
	}
}

// beginSequencedCommand records that the next command came through a proposal queue. The
// argument fresh is true if the command will be applied rather than skipped.
func (l *Locals) beginSequencedCommand(fresh bool) {
	l.viaProposalQueue, l.local = true, nil
	if l.next < len(l.order) { // this node proposed the entry, whichever node the command came from
		l.order[l.next].(*sequencedCommand).skipped = !fresh
		l.next++
	}
}

// setLocal notes that the current command originated on this node.
func (l *Locals) setLocal(p *sequencedCommand, r refusal) {
	if p == nil {
		return
	}
	p.refusal = r
	if r == accepted {
		l.local = p.local
	}
	l.applied = append(l.applied, p)
}

// checkTargets marks a forwarded publish as refused if fewer targets were logged than
// requested. Only the leader knows the reason.
func (l *Locals) checkTargets(targets targetList) {
	if l.result != nil {
		l.result.targets = append(l.result.targets[:0], targets...)
	}
	if p, ok := l.local.(*appendProposal); ok {
		p.noteLogged(targets)
	}
}

// nextAppend returns the proposal of the next batch, nil if another node proposed it.
func (l *Locals) nextAppend() *appendProposal {
	if l.viaProposalQueue {
		p, _ := l.local.(*appendProposal)
		return p
	}
	if l.next == len(l.order) {
		return nil
	}
	l.next++
	return l.order[l.next-1].(*appendProposal)
}

// Command returns the proposal of the next command, nil if it was proposed elsewhere or
// is not a *Command.
func (l *Locals) Command() *Command {
	if l.viaProposalQueue {
		return commandOf(l.local)
	}
	if l.next == len(l.order) {
		return nil
	}
	l.next++
	return commandOf(l.order[l.next-1])
}
