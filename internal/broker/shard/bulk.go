package shard

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// bulkCommand is a Command that carries batches. As with a producer's batch, a large body is copied
// only by the WAL, and the loop does not compute its checksum.
type bulkCommand struct {
	Command
	// spliced is set if the body is logged without a copy. sum is then its checksum.
	spliced bool
	sum     uint32
}

// ProposeBulk is Propose for a command whose bytes Apply does not retain. The body must not change
// until done is called, and never after an unknown outcome, since it may still be written.
func (m *Member) ProposeBulk(kind Kind, body []byte, done func(result any, err error)) {
	c := &bulkCommand{Command: Command{node: m.node, kind: kind, body: body, done: done}}
	if err := m.node.Admit(c.Size()); err != nil {
		done(nil, err)
		return
	}
	if len(body) >= minSpliceBytes && !m.Shared() { // Raft needs the whole entry in one buffer
		c.spliced, c.sum = true, record.Checksum(body)
	}
	m.propose(c)
}

// ProposeGated is Proposer.Propose for a command of a GatedComponent whose bytes Apply does not retain.
// It logs the command as a bundle of one part. encode appends the command's body, of about size bytes,
// and is called before ProposeGated returns.
func (s *Shard) ProposeGated(kind Kind, size int, encode func(dst []byte) []byte, done func(result any, err error)) {
	body := append(make([]byte, 0, size+ProposalOverhead), BodyVersion)
	start := len(body)
	body = encode(BeginCommand(body, kind))
	EndCommand(body, start)
	answer := func(result any, err error) {
		if parts, _ := result.([]partResult); len(parts) > 0 {
			done(parts[0].result, parts[0].err)
		} else {
			done(nil, err)
		}
	}
	if s.usesProposalQueue() {
		s.Member.Proposer().Propose(NoClient, KindBundle, body, answer)
	} else {
		s.ProposeBulk(KindBundle, body, answer)
	}
}

// Bulk implements replica.Bulk.
func (c *bulkCommand) Bulk() (spliced int) {
	if !c.spliced {
		return 0
	}
	return len(c.body)
}

// appendCommand appends a proposal's command to dst, without its body if that is spliced.
func (s *Shard) appendCommand(dst []byte, p Encodable) []byte {
	c, ok := p.(*bulkCommand)
	if !ok || !s.splicing || !c.spliced || c.gated.isRefused() {
		return p.AppendTo(dst)
	}
	start := len(dst)
	dst = BeginCommand(dst, c.kind)
	extendCommand(dst, start, len(c.body))
	s.splices = append(s.splices, store.Splice{At: len(dst), Bytes: c.body, Sum: c.sum})
	return dst
}

// commandOf returns the Command of a proposal, or nil if it has none.
func commandOf(p any) *Command {
	if bulk, ok := p.(*bulkCommand); ok {
		return &bulk.Command
	}
	c, _ := p.(*Command)
	return c
}
