package shard

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// sequencedCommand is a command sent through a proposal queue. One instance exists on the
// originating node and, if that does not lead, another on the leader. It implements Encodable.
type sequencedCommand struct {
	Position
	m                *Member
	from             record.NodeID
	incarnation, seq uint64
	refusal          refusal

	kind Kind
	body []byte
	// pub, if set, is a batch for partitions of p.shard, and is used instead of p.kind and
	// p.body.
	pub   *appendProposal
	shard *Shard
	// gated is set on the leader for a bundle that a full queue may refuse.
	gated *gatedBundle

	// These fields are used on the originating node. p.local is the waiting proposal, nil once
	// answered; p.since is when the command was submitted; p.sent is set if it was ever sent;
	// p.own is set for the broker's own command, as opposed to a client's.
	local replica.Proposal
	since time.Duration
	sent  bool
	own   bool
	// client is nil if the command should be applied even after its client has disconnected.
	client Client
	// proposals counts the times that it was proposed on the originating node and has no outcome yet.
	// p.applied is set once that node has applied it and answered its caller. p.size is its Size until then.
	proposals int
	applied   bool
	size      int
	// forwarded holds this command on a leader that has received it. It is nil on the originating node.
	forwarded *forwardedCommand
	// skipped is set if apply skipped it as out of sequence; it is then resent.
	skipped bool
}

var spareCommands = sync.Pool{New: func() any { return new(sequencedCommand) }}

// answerApplied answers the caller of a command that this node has applied, and leaves a placeholder. A leader
// whose entry was stuck has proposed the command again, and that copy may be encoded only now, when the
// command's memory belongs to the caller again. It is called on the group's loop.
func (p *sequencedCommand) answerApplied() {
	err := p.refusal.err()
	p.size = p.Size()
	p.applied, p.refusal, p.body, p.pub = true, refusedLate, nil, nil
	p.complete(err)
}

// recycle frees a command of this node for reuse, if neither its proposal queue nor the Raft group
// holds it any longer. A command that ends in any other way is left to the garbage collector. It is
// called on the group's loop.
func (p *sequencedCommand) recycle() {
	if p.applied && p.proposals == 0 {
		*p = sequencedCommand{}
		spareCommands.Put(p)
	}
}

// refusal is why a command was replaced by a placeholder, which keeps the sequence numbers in
// the log gapless.
type refusal uint8

const (
	accepted refusal = iota
	refusedDisk
	refusedMemory
	refusedSize
	refusedRoom
	refusedLate
	refusedFull
	numRefusals
)

// err returns the error for a logged refusal.
func (r refusal) err() error {
	return [...]error{nil, ErrDiskFull, ErrMemoryLow, replica.ErrTooLarge, replica.ErrNoRoom, replica.ErrBusy, ErrRejected}[r]
}

// refusalOf returns the refusal that is logged for an error, or the value accepted if the error
// has no refusal.
func refusalOf(err error) refusal {
	for r := accepted + 1; r < refusedFull; r++ {
		if errors.Is(err, r.err()) {
			return r
		}
	}
	return accepted
}

// Size implements replica.Proposal.
func (p *sequencedCommand) Size() int {
	switch {
	case p.applied:
		return p.size
	case p.pub != nil:
		return p.pub.Size()
	}
	return len(p.body) + ProposalOverhead
}

// AppendTo implements Encodable: the origin header, then the command.
func (p *sequencedCommand) AppendTo(dst []byte) []byte {
	start := len(dst)
	dst = BeginCommand(dst, KindSequenced)
	dst = codec.AppendUvarint(dst, p.from)
	dst = codec.AppendUvarint(dst, p.incarnation)
	dst = codec.AppendUvarint(dst, p.seq)
	refusal := p.refusal
	if refusal == accepted && p.gated.isRefused() {
		refusal = refusedFull
	}
	dst = append(dst, byte(refusal))
	EndCommand(dst, start)
	switch {
	case refusal != accepted:
		return dst
	case p.pub != nil:
		return p.shard.encodeSequencedPublish(dst, p.pub)
	}
	start = len(dst)
	dst = append(BeginCommand(dst, p.kind), p.body...)
	EndCommand(dst, start)
	return dst
}

// encodeSequencedPublish appends the command of a publish.
func (s *Shard) encodeSequencedPublish(dst []byte, p *appendProposal) []byte {
	dst = p.encodePublish(dst, s)
	if len(p.targets) > 1 || p.refused {
		return dst
	}
	if part := s.parts[p.targets[0].Partition]; part != nil && part.state.Settings().LogAppendTime {
		record.SetLogAppendTime(dst[len(dst)-len(p.batch):], int64(s.encoding))
	}
	return dst
}

// Done implements replica.Proposal. EndEntry delivers the command's result, on the
// originating node.
func (p *sequencedCommand) Done(err error) {
	p.gated.finish(err)
	if p.forwarded == nil {
		p.m.proposalQueue.proposalDone(p, err)
		return
	}
	if p.pub != nil {
		p.pub.notifyGates(err)
	}
	p.m.remoteProposalDone(p.forwarded.sender, err != nil || p.skipped)
	p.forwarded.recycle()
}

// origin is the header that precedes a sequenced command in the log.
type origin struct {
	node             record.NodeID
	incarnation, seq uint64
	refusal          refusal
}

func readOrigin(payload []byte) (m origin, err error) {
	r := codec.NewReader(payload)
	m.node = record.NodeID(r.Uvarint(math.MaxUint32))
	m.incarnation, m.seq = r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)
	m.refusal = refusal(r.Byte())
	if m.refusal >= numRefusals {
		r.Fail("a refusal of unknown kind %d", m.refusal)
	}
	if err := r.Close(); err != nil {
		return m, fmt.Errorf("%w: origin of a command: %w", ErrBody, err)
	}
	return m, nil
}

// NextCommand returns an entry's next command to apply, or false at the end. It consumes
// origin headers and skips duplicates.
func (m *Member) NextCommand(b *Body, l *Locals) (k Kind, payload []byte, more bool, err error) {
	l.viaProposalQueue, l.local, l.result = false, nil, nil
	for b.More() {
		k, payload, err = b.Next()
		if err != nil || k != KindSequenced {
			if l.result != nil {
				l.local = l.result.begin(k)
			}
			return k, payload, err == nil, err
		}
		from, err := readOrigin(payload)
		if err != nil {
			return k, nil, false, err
		}
		fresh := m.senders.Take(from.node, from.incarnation, from.seq)
		l.beginSequencedCommand(fresh)
		if fresh && from.node == m.node.ID && from.incarnation == m.node.incarnation.Load() {
			l.setLocal(m.proposalQueue.popApplied(from.seq), from.refusal)
		}
		if fresh && m.keepsResultsOf(from.node) {
			l.result = &remoteResult{from: from}
			l.results = append(l.results, l.result)
		}
		if from.refusal != accepted || !fresh {
			l.viaProposalQueue, l.local, l.result = false, nil, nil // this command is skipped, so its proposal must not be used
		}
		if from.refusal == accepted && !fresh {
			if _, _, err := b.Next(); err != nil {
				return k, nil, false, err
			}
		}
	}
	return 0, nil, false, nil
}

// EndEntry is called once an entry is applied. It answers the local callers whose commands went
// through the proposal queue, and the other members waiting for the entry.
func (m *Member) EndEntry(i record.Index, l *Locals) {
	m.replyApplied(i)
	l.viaProposalQueue, l.local = false, nil
	if len(l.applied) == 0 {
		return
	}
	for i, p := range l.applied {
		l.applied[i] = nil
		p.answerApplied()
		p.recycle()
	}
	l.applied = l.applied[:0]
	m.proposalQueue.advance()
}
