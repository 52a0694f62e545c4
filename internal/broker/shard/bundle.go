package shard

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Bundle is a set of appends and commands for one shard that are logged as one command: a crash
// keeps all or none of them, and nothing else is applied between them. Apply evaluates each
// part separately, so a refused part does not undo the others. A bundle belongs to one
// goroutine until Commit, and is not used afterwards.
type Bundle struct {
	client Client
	shard  *Shard
	body   []byte
	done   []func(result any, err error) // one callback per part
	// refused is why an append was not admitted to the log.
	refused error
}

// partResult is the result of applying a command, or one part of a bundle.
type partResult struct {
	kind   Kind
	result any
	err    error
}

// NewBundle returns an empty bundle for the changes of a client.
func (s *Shard) NewBundle(client Client) *Bundle {
	return &Bundle{client: client, shard: s, body: []byte{BodyVersion}}
}

// Shard returns the shard that the bundle is for.
func (b *Bundle) Shard() record.ShardID { return b.shard.id }

// Propose adds a component's command. done is called as by Proposer.Propose, after Commit.
func (b *Bundle) Propose(kind Kind, body []byte, done func(result any, err error)) {
	b.body = (&Command{kind: kind, body: body}).AppendTo(b.body)
	b.done = append(b.done, done)
}

// Append adds a copy of a batch for a partition of the shard. The request is answered as by
// Partition.AppendAnywhere. If the batch is not admitted, for example on a full disk or by a
// full queue, the whole bundle is refused: an acknowledgement must not be logged without the
// append that goes with it.
func (b *Bundle) Append(p *Partition, a *Append) {
	if !p.prepareFor(a, true) {
		b.refused = a.Err
		return
	}
	start, batch := len(b.body), a.proposal.batch
	bytes := int64(len(batch))
	if a.proposal.toQueue {
		bytes = a.proposal.info.Bytes
	}
	conds := a.Conditions.appendTo(nil, bytes)
	b.body = slices.Grow(b.body, ProposalOverhead+len(conds)+len(batch))
	b.body = append(appendPublish(BeginCommand(b.body, KindAppend), []Target{{Partition: p.id}}, &BatchInfo{TTL: -1}, conds), batch...)
	EndCommand(b.body, start)
	if s := p.Settings(); s != nil && s.LogAppendTime {
		record.SetLogAppendTime(b.body[len(b.body)-len(batch):], b.shard.node.Clock.Now().UnixMilli())
	}
	b.done = append(b.done, func(result any, err error) {
		if r, ok := result.(*Append); ok {
			a.Base, a.ID, a.LogAppendTime, a.LogStartOffset = r.Base, r.ID, r.LogAppendTime, r.LogStartOffset
		}
		a.proposal.Done(err)
	})
}

// SetClient replaces the client for which the bundle is committed.
func (b *Bundle) SetClient(client Client) { b.client = client }

// Commit sends the bundle to the shard's leader. After its parts are answered, done receives
// the bundle's outcome, as from Proposer.Propose.
func (b *Bundle) Commit(done func(error)) {
	if b.refused != nil {
		b.Abandon(b.refused)
		done(b.refused)
		return
	}
	b.shard.Member.Proposer().Propose(b.client, KindBundle, b.body, func(result any, err error) {
		if err != nil {
			b.Abandon(err)
		}
		parts, _ := result.([]partResult)
		for i, p := range parts {
			b.done[i](p.result, p.err)
		}
		done(err)
	})
}

// Abandon fails all parts with err. It is called instead of Commit.
func (b *Bundle) Abandon(err error) {
	for _, done := range b.done {
		done(nil, err)
	}
}

// applyBundle applies the parts of a bundle. The argument end is the position in the entry's
// data at which the payload ends.
func (s *Shard) applyBundle(e *replica.Entry, payload []byte, end int) error {
	local := s.locals.Command()
	parts, err := OpenBody(payload)
	if err != nil {
		return err
	}
	var results []partResult
	var refusal error
	start, rest := end-len(payload), parts
	if kind, header, _ := rest.Next(); kind == KindIntent {
		results, refusal, err = s.applyStep(e, header, rest, start)
	} else {
		results, err = s.applyParts(e, parts, start)
	}
	if local != nil {
		local.Result, local.Err = results, refusal
	}
	return err
}

// applyParts applies the remaining parts of a bundle whose payload has the given position in the entry's data.
func (s *Shard) applyParts(e *replica.Entry, parts Body, start int) (results []partResult, err error) {
	for parts.More() {
		kind, part, err := parts.Next()
		if err != nil {
			return nil, err
		}
		r, err := s.applyPart(e, kind, part, start+parts.pos)
		if err != nil {
			return nil, err
		}
		results = append(results, r)
	}
	return results, nil
}

// applyPart applies one part. Like a command from a proposal queue, the part is not among the
// entry's proposals, so a temporary proposal collects its result.
func (s *Shard) applyPart(e *replica.Entry, kind Kind, payload []byte, end int) (partResult, error) {
	s.locals.viaProposalQueue = true
	if kind == KindAppend {
		a := new(Append)
		a.proposal.owner, s.locals.local = a, &a.proposal
		err := s.applyAppend(e, payload, end)
		return partResult{kind, a, a.Err}, err
	}
	c := new(Command)
	s.locals.local = c
	var err error
	if kind == KindTopic {
		err = s.applyTopic(e, payload)
	} else {
		err = s.applyComponent(e, kind, payload, end)
	}
	return partResult{kind, c.Result, c.Err}, err
}
