package shard

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// The encoded forms in this file are drawn in docs/format/remote.md.

// remoteResult collects the result of a command from a node without a replica. It holds only facts
// of the shard. What they mean for the request depends on what the sender knows, so the sender
// judges them.
type remoteResult struct {
	from origin
	kind Kind
	// proposal stands in for the sender's, and is nil if the command was refused.
	proposal replica.Proposal
	// targets are an append's logged targets, which exclude full queues. missing
	// lists the logged targets that the shard does not have.
	targets targetList
	missing []record.PartitionID
}

// begin returns the proposal that receives the result of a command of the given kind.
func (r *remoteResult) begin(kind Kind) replica.Proposal {
	r.kind = kind
	if kind == KindAppend {
		a := new(Append)
		a.proposal.owner, r.proposal = a, &a.proposal
	} else {
		r.proposal = new(Command)
	}
	return r.proposal
}

func (s *Shard) encodeResult(r *remoteResult) []byte {
	dst := []byte{byte(r.from.refusal)}
	switch p := r.proposal.(type) {
	case *appendProposal:
		dst = codec.AppendBytes(dst, r.targets)
		dst = AppendList(dst, r.missing, codec.AppendUvarint[record.PartitionID])
		return s.appendResult(dst, partResult{KindAppend, p.owner, p.owner.Err})
	case *Command:
		return s.appendResult(dst, partResult{r.kind, p.Result, p.Err})
	}
	return dst
}

// decodeResult stores a result in the proposal that waits for it, and returns the argument for that
// proposal's Done.
func (s *Shard) decodeResult(p *sequencedCommand, encoded []byte) error {
	r := codec.NewReader(encoded)
	if why := refusal(r.Byte()); why >= numRefusals {
		r.Fail("a refusal of unknown kind %d", why)
	} else if why != accepted {
		return why.err()
	}
	switch local := p.local.(type) {
	case *appendProposal:
		targets := targetList(r.Bytes(MaxTargets * TargetSize))
		missing := ReadList(&r, func(r *codec.Reader) record.PartitionID { return record.PartitionID(r.Uvarint(math.MaxUint64)) })
		result := s.readResult(&r)
		if a, ok := result.result.(*Append); ok {
			local.judge(a, result.err, targets, missing)
		} else {
			r.Fail("the result of an append has kind %d", result.kind)
		}
	case *Command:
		result := s.readResult(&r)
		local.Result, local.Err = result.result, result.err
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("%w: decoding the result: %w", replica.ErrUnknown, err)
	}
	return nil
}

// judge gives an append the outcome that applying it on this node would have given it.
func (p *appendProposal) judge(got *Append, err error, targets targetList, missing []record.PartitionID) {
	p.refused = false
	p.noteLogged(targets)
	for _, id := range missing {
		// A missing queue was deleted only if it was defined before the batch was sent, or if the
		// catalog has deleted it since.
		if p.hadUndefined && p.partition.shard.node.undefined(id, true) && !fault.On(fault.MissingIsDeleted) {
			p.current = id
			p.fail(errUndefined)
		} else if p.owner == nil {
			p.publisher.Missing()
		}
	}
	if err != nil {
		if targets.len() > 0 {
			p.current = targets.at(0).Partition
		}
		p.fail(err)
		return
	}
	if a := p.owner; a != nil {
		a.Base, a.ID, a.LogAppendTime, a.LogStartOffset = got.Base, got.ID, got.LogAppendTime, got.LogStartOffset
	}
	p.result = got.proposal.result
}

// appendResult encodes the result of a command, or of a part of a bundle.
func (s *Shard) appendResult(dst []byte, r partResult) []byte {
	dst = codec.AppendBool(AppendError(append(dst, byte(r.kind)), r.err), r.result != nil)
	if r.result == nil {
		return dst
	}
	switch r.kind { //nolint:exhaustive // the other kinds belong to components
	case KindAppend:
		a := r.result.(*Append)
		answer := &a.proposal.result
		dst = AppendEntryID(codec.AppendVarint(codec.AppendVarint(dst, answer.Base), answer.Time), answer.ID)
		return codec.AppendVarint(codec.AppendVarint(codec.AppendBool(dst, answer.Repeat), a.LogAppendTime), a.LogStartOffset)
	case KindTopic:
		t := r.result.(TopicResult)
		return codec.AppendVarint(codec.AppendUvarint(dst, t.Revision), t.LogStart)
	case KindClaim:
		c := r.result.(dedup.Claim)
		return codec.AppendBool(codec.AppendBool(codec.AppendVarint(dst, c.Number), c.Fulfilled), c.Former)
	case KindMark:
		return AppendErrors(dst, r.result.([]error))
	case KindBundle:
		return AppendList(dst, r.result.([]partResult), s.appendResult)
	}
	return s.owners[r.kind].AppendResult(dst, r.result)
}

// readResult decodes what appendResult wrote.
func (s *Shard) readResult(r *codec.Reader) partResult {
	x := partResult{kind: Kind(r.Byte()), err: ReadError(r)}
	if !r.Bool() {
		return x
	}
	switch x.kind {
	case KindAppend:
		answer := Answer{Base: record.Offset(ReadInt64(r)), Time: record.LogTime(ReadInt64(r)), ID: ReadEntryID(r), Repeat: r.Bool()}
		a := &Append{Base: answer.Base, ID: answer.ID, LogAppendTime: ReadInt64(r), LogStartOffset: record.Offset(ReadInt64(r))}
		a.proposal.result, x.result = answer, a
	case KindTopic:
		x.result = TopicResult{topic.Revision(r.Uvarint(math.MaxUint64)), record.Offset(ReadInt64(r))}
	case KindClaim:
		x.result = dedup.Claim{Number: ReadInt64(r), Fulfilled: r.Bool(), Former: r.Bool()}
	case KindMark:
		x.result = ReadErrors(r)
	case KindBundle:
		x.result = ReadList(r, s.readResult)
	default:
		if int(x.kind) >= len(s.owners) || s.owners[x.kind] == nil {
			r.Fail("a result of unknown kind %d", x.kind)
			return x
		}
		x.result = s.owners[x.kind].ReadResult(r)
	}
	return x
}

// AppendEntryID encodes an entry id for another node.
func AppendEntryID(dst []byte, id record.EntryID) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(dst, uint64(id.Time)), id.Seq)
}

// ReadEntryID decodes what AppendEntryID wrote.
func ReadEntryID(r *codec.Reader) record.EntryID {
	return record.EntryID{Time: record.LogTime(r.Uvarint(math.MaxUint64)), Seq: r.Uvarint(math.MaxUint64)}
}
