package shard

import (
	"math"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// remoteProposalQueue is the leader's state for another node's proposal queue. It accepts only
// the next command in sequence, so the log never has a gap. After a command fails, it accepts
// none until all in flight are decided, and then tells the sender which number to resend from.
// The group's loop owns it.
type remoteProposalQueue struct {
	from        record.NodeID
	incarnation uint64
	attachment  uint64
	next        uint64
	inFlight    int
	failed      bool
	replyDue    bool // a msgProposalQueueNext has yet to be sent
	// openedAt is the monotonic time of the latest msgProposalQueueOpen. v.stalled is set if a
	// command has arrived after a stall since then, or results may have been lost; commands are
	// ignored until the next one.
	openedAt time.Duration
	stalled  bool
	// resultsFrom is the first command whose result the node has not been sent, 0 if the shard is
	// local there. resultsDue is set while a timer waits to repeat a failed send.
	resultsFrom uint64
	resultsDue  bool
}

// nextAfterStall takes the place of the sequence number in a msgProposalQueueNext. It asks the
// sender to open its queue again, and to resend only the commands that clients still wait for.
const nextAfterStall = math.MaxUint64

// nextSenderSeq returns the sequence number that the log expects next from this node's proposal
// queue.
func (m *Member) nextSenderSeq() uint64 { return m.senders.Next(m.node.ID, m.node.incarnation.Load()) }

// handleOpen handles another node's request to open its proposal queue.
func (m *Member) handleOpen(from record.NodeID, x *peerMessage) {
	v := m.remoteSenders[from]
	if v == nil || v.incarnation != x.incarnation {
		v = &remoteProposalQueue{from: from, incarnation: x.incarnation}
		m.remoteSenders[from] = v
	}
	v.attachment, v.replyDue, v.resultsFrom = x.attachment, true, x.number
	v.openedAt, v.stalled = m.node.Clock.Mono(), false
	m.sendNext(v)
}

// forwardedCommand is all the memory that a leader needs for another node's command, except for the
// message's bytes. The group's loop owns it from when it is posted, and recycles it once the proposal
// has its outcome. A command that is not proposed is left to the garbage collector.
type forwardedCommand struct {
	m       *Member
	from    record.NodeID
	message peerMessage
	sender  *remoteProposalQueue
	command sequencedCommand
	pub     appendProposal
	// onLoop is f.handle. It is bound only once, because a method value allocates.
	onLoop func()
}

var spareForwarded sync.Pool

// postCommand passes a msgProposalQueueCommand to the group's loop. Any goroutine may call it.
func (m *Member) postCommand(from record.NodeID, x *peerMessage) {
	f, ok := spareForwarded.Get().(*forwardedCommand)
	if !ok {
		f = new(forwardedCommand)
		f.onLoop = f.handle
	}
	f.m, f.from, f.message = m, from, *x
	m.Post(f.onLoop)
}

func (f *forwardedCommand) recycle() {
	*f = forwardedCommand{onLoop: f.onLoop}
	spareForwarded.Put(f)
}

// handle proposes the command if it is the next one of its sender.
func (f *forwardedCommand) handle() {
	m, x, v := f.m, &f.message, f.m.remoteSenders[f.from]
	switch {
	case v == nil || v.incarnation != x.incarnation:
		// The sender has not opened its queue here.
	case !m.Leads() || x.attachment != v.attachment || x.number != v.next || v.failed || v.replyDue || v.stalled:
		// The command is stale; its sender will resend it.
	case m.RecentStall(f.from) > v.openedAt:
		v.stalled, v.replyDue = true, true
		m.sendNext(v)
	default:
		m.proposeRemote(v, f)
	}
}

// sendNext sends the results that are due, and a due msgProposalQueueNext once the next sequence
// number is certain.
func (m *Member) sendNext(v *remoteProposalQueue) {
	m.sendResults(v)
	if !v.replyDue || !m.Leads() || v.failed && v.inFlight > 0 {
		return
	}
	if v.inFlight == 0 {
		v.next, v.failed = m.senders.Next(v.from, v.incarnation), false
	}
	v.replyDue = false
	x := &peerMessage{typ: msgProposalQueueNext, incarnation: v.incarnation, attachment: v.attachment, number: v.next}
	if v.stalled {
		x.number = nextAfterStall
	}
	m.node.send(v.from, m.id, x)
}

// repeatNext sends the next expected sequence number to a node after it has reconnected. The
// leader's request to resend may have been lost with the old connection, and a proposal queue
// that is open does not ask for the number by itself. Results may have been lost too, so a node
// that depends on them must open its queue again, which tells the leader the first one that it lacks.
func (m *Member) repeatNext(node record.NodeID) {
	if v := m.remoteSenders[node]; v != nil && m.Leads() {
		v.replyDue, v.stalled = true, v.stalled || v.resultsFrom != 0
		m.sendNext(v)
	}
}

// proposeRemote proposes a command of another node.
func (m *Member) proposeRemote(v *remoteProposalQueue, f *forwardedCommand) {
	p, x := &f.command, &f.message
	*p = sequencedCommand{
		m:           m,
		from:        v.from,
		incarnation: v.incarnation,
		seq:         x.number,
		refusal:     x.refusal,
		kind:        x.kind,
		body:        x.body,
		forwarded:   f,
	}
	f.sender = v
	if p.refusal == accepted && !m.takes(p.kind) {
		p.refusal = refusedLate
	}
	if p.refusal == accepted && p.kind == KindAppend {
		p.shard = m.node.Shard(m.id)
		if !p.decodePublish(&f.pub) {
			return
		}
		if err := m.forwardedRefusal(); err != nil {
			p.refusal = refusalOf(err)
		} else if v.resultsFrom != 0 && m.node.lacksDedupKeys(&p.pub.conds) { // the sender cannot count them
			p.refusal = refusedLate
		}
	}
	if err := replica.Fits(p.Size()); p.refusal == accepted && err != nil {
		p.refusal = refusalOf(err)
	}
	if p.refusal == accepted && !m.node.Host.HasRoom(p.Size()) {
		p.refusal = refusedRoom
	}
	if p.refusal != accepted && fault.On(fault.UnloggedRefusal) {
		v.next++
		return
	}
	if p.refusal != accepted {
		p.body, p.pub = nil, nil
	}
	v.next++
	v.inFlight++
	m.Group().Propose(p)
}

// decodePublish decodes the body, an append command in its logged form, into the given proposal,
// which becomes p.pub.
func (p *sequencedCommand) decodePublish(into *appendProposal) bool {
	targets, info, conds, batch, err := splitAppend(p.body)
	if err != nil || targets.len() == 0 {
		return false
	}
	if n, err := record.Size(batch); err != nil || n != len(batch) {
		return false
	}
	*into = appendProposal{batch: batch, publishState: publishState{info: info}}
	p.pub = into
	p.pub.targets = p.pub.onlyTarget[:0]
	for i := range targets.len() {
		p.pub.targets = append(p.pub.targets, targets.at(i))
	}
	if len(conds) > 0 {
		r := codec.NewReader(conds)
		p.pub.conds, _ = readConditions(&r)
		return r.Err() == nil
	}
	return true
}

// remoteProposalDone handles the outcome of a command from another node's proposal queue.
func (m *Member) remoteProposalDone(v *remoteProposalQueue, failed bool) {
	v.inFlight--
	v.failed = v.failed || failed
	if v.inFlight > 0 || !v.failed || m.remoteSenders[v.from] != v || !m.Leads() {
		return
	}
	v.replyDue = true
	m.node.Clock.AfterFunc(proposalQueueResendDelay, func() { m.Post(func() { m.sendNext(v) }) })
}

// proposalQueueResendDelay is the delay before a node is asked to resend after a failed
// command.
const proposalQueueResendDelay = 20 * time.Millisecond
