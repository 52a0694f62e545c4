package shard

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Append is a request to append one batch to a partition. The caller sets Batch and
// Done, and may pool and reuse the request after Done. The fields after Done are the
// results.
type Append struct {
	// Batch is one record batch, checked with record.Validate by the caller. It
	// belongs to the broker until Done; the broker never writes it.
	Batch []byte
	// NoCopy avoids copying a large batch: it is written to the log from the caller's memory,
	// reusing its checksum. That memory must then stay unchanged even after ErrUnknownFate,
	// because the write may still happen.
	NoCopy bool
	// Yields lets later requests overtake the batch while it waits for the disk, except batches that
	// yield too and go to the same partition. It suits a protocol that promises no other order.
	Yields bool
	// Conditions can cause the batch to be skipped or rejected when its entry is applied.
	Conditions Conditions
	// Schemas says whether the append may wait for the schema registry.
	Schemas SchemaCheck
	// Client is the optional connection that the batch came from. Only AppendAnywhere and Forward
	// use it, and then clear it.
	Client Client
	// Done is called once the results are set, on the shard's loop, or in Partition.Append if
	// the batch is rejected at once. It must not block. When Appends are pooled, set Done only
	// once, because creating the closure allocates.
	Done func(*Append)

	// Base is the offset of the first record, -1 on error. For a duplicate it
	// is the offset it got the first time.
	Base record.Offset
	// ID is the first record's entry id; later records increment Seq. It is zero on error and
	// for a duplicate. The exception is a duplicate detected by Conditions.Message, which has
	// the original ID but no Base.
	ID record.EntryID
	// LogAppendTime is the time in ms that was stamped on the batch, -1 if the
	// topic keeps the producer's timestamps.
	LogAppendTime int64
	// LogStartOffset is the partition's first kept offset at that moment, -1 on error.
	LogStartOffset record.Offset
	// Err is nil when the batch, or its first copy, is committed.
	Err error

	proposal appendProposal
}

// Append hands a batch to the partition's shard. It blocks only with CurrentSchemas. Batches
// appended one after the other by one goroutine keep their order. Errors:
// ErrNotLeader, ErrUnknownFate, ErrBusy, ErrDiskFull, ErrStorage, ErrClosed,
// ErrUnknownPartition, ErrTooLarge, ErrListTooLarge, ErrInvalidTimestamp,
// ErrInvalidRecord, ErrOutOfOrderSequence, ErrProducerEpoch, ErrIDOrder, ErrNotDeletable,
// and ErrRejected from a full queue.
func (p *Partition) Append(a *Append) {
	if p.prepare(a) {
		p.shard.propose(&a.proposal)
	}
}

// AppendQuietly is Append without waking the shard's loop. The caller must call
// Broker.Help after its last append.
func (p *Partition) AppendQuietly(a *Append) {
	if p.prepare(a) {
		p.shard.proposeQuietly(&a.proposal)
	}
}

// AppendAnywhere is AppendQuietly for clients that are unaware of leaders: in a
// replicated shard, the batch is forwarded to the leader.
func (p *Partition) AppendAnywhere(a *Append) {
	if !p.appendInSequence(a) {
		p.AppendQuietly(a)
	}
}

// Forward is AppendAnywhere for a caller that does not call Broker.Help.
func (p *Partition) Forward(a *Append) {
	if !p.appendInSequence(a) {
		p.Append(a)
	}
}

// appendInSequence hands a batch to the shard's proposal queue. It returns false if the shard uses none.
func (p *Partition) appendInSequence(a *Append) bool {
	s, client := p.shard, a.Client
	a.Client = nil
	if !s.usesProposalQueue() {
		return false
	}
	if !p.prepareFor(a, true) {
		return true
	}
	x := &a.proposal
	x.spliced = false
	if !x.toQueue {
		x.onlyTarget[0] = Target{Partition: p.id}
		x.targets, x.info = x.onlyTarget[:], BatchInfo{TTL: -1, Bytes: int64(len(x.batch))}
	}
	s.proposalQueue.submit(sequencedCommand{pub: x, shard: s, local: x, client: client})
	return true
}

// prepare builds an append's proposal, or completes the append with an error.
func (p *Partition) prepare(a *Append) bool { return p.prepareFor(a, false) }

// prepareFor is like p.prepare. If the argument anywhere is true, this node need not lead the
// shard.
func (p *Partition) prepareFor(a *Append, anywhere bool) bool {
	a.proposal = appendProposal{owner: a, partition: p, batch: a.Batch}
	a.proposal.conds = a.Conditions
	a.Base, a.ID, a.LogAppendTime, a.LogStartOffset, a.Err = -1, record.EntryID{}, -1, -1, nil
	if err := p.admit(a, anywhere); err != nil {
		a.Err = err
		a.Done(a)
		return false
	}
	return true
}

// admit runs the checks that need no log state and charges the memory budget.
func (p *Partition) admit(a *Append, anywhere bool) error {
	settings := p.Settings()
	switch {
	case !anywhere && !p.shard.leads.Load(): // a follower may not know every partition yet
		return replica.ErrNotLeader
	case settings == nil:
		return topic.ErrUnknownPartition
	}
	h, err := record.ParseHeader(a.Batch)
	if err != nil {
		return err
	}
	w := p.shard.node.newWrite(a.Batch, &h, false, a.Schemas)
	if err := w.check(p, settings); err != nil {
		return err
	}
	if a.Conditions.Trim.By != redisstream.TrimNothing && settings.Compact && !settings.Delete {
		return fmt.Errorf("%w: the topic is only compacted", topic.ErrNotDeletable)
	}
	// A follower may not have applied a limit that the leader already enforces.
	if settings.Lease != "" || p.limited.Load() || !p.shard.leads.Load() {
		if err := a.proposal.targetQueue(); err != nil {
			return err
		}
	}
	if c := settings.Codec; settings.Recompress && c != h.Codec() {
		if a.proposal.batch, err = record.Recompress(nil, a.Batch, c, settings.CompressionLevel); err != nil {
			return err
		}
		// Recompression may have made the batch larger.
		if err := settings.CheckSize(len(a.proposal.batch)); err != nil {
			return err
		}
	}
	if err := p.shard.appendRefusal(); err != nil {
		return err
	}
	a.proposal.spliced = a.NoCopy && !settings.LogAppendTime && len(a.proposal.batch) >= minSpliceBytes
	return p.shard.node.Admit(a.proposal.Size())
}

// appendProposal is the internal state of an Append or a Publication.
type appendProposal struct {
	owner     *Append    // nil for a Publication
	partition *Partition // the first target
	// batch is the data to log: Append.Batch, or a copy recompressed with the topic's
	// codec.
	batch      []byte
	spliced    bool            // batch is logged without a copy
	next       *appendProposal // next append to the same partition in this entry
	index      int             // its index among the entry's proposals
	toQueue    bool            // see targetQueue
	onlyTarget [1]Target       // saves allocating the list of targets

	publishState
}

// targetQueue subjects an Append to the length limits of its queue or topic, as if it were a
// publish: the Gate may refuse the batch, and the size of the records' bodies counts toward the
// limit.
func (p *appendProposal) targetQueue() error {
	p.onlyTarget[0] = Target{Partition: p.partition.id}
	p.toQueue, p.targets, p.info = true, p.onlyTarget[:], BatchInfo{TTL: -1}
	return record.Records(p.batch, func(r record.Record) error {
		p.info.Bytes += int64(len(r.Value))
		return nil
	})
}

// Size implements replica.Proposal.
func (p *appendProposal) Size() int { return len(p.batch) + ProposalOverhead }

// Bulk implements replica.Bulk: apply needs only the batch's header.
func (p *appendProposal) Bulk() (spliced int) {
	if !p.spliced {
		return 0
	}
	sealed, _ := record.Sealed(p.batch)
	return len(sealed)
}

// Lane implements replica.Laned.
func (p *appendProposal) Lane() uint64 {
	if p.owner == nil || !p.owner.Yields {
		return 0
	}
	return uint64(p.partition.id)
}

// Done implements replica.Proposal.
func (p *appendProposal) Done(err error) {
	n := p.partition.shard.node
	n.Release(p.Size())
	if err != nil {
		err = n.Explain(err)
	}
	if p.publisher != nil {
		p.finishPublish(err)
		return
	}
	a := p.owner
	p.notifyGates(err)
	if err == nil && p.refused {
		err = ErrRejected
	}
	if err != nil {
		a.Base, a.LogAppendTime, a.LogStartOffset, a.Err = -1, -1, -1, err
	}
	p.batch, p.next = nil, nil
	a.Done(a)
}

// succeed records the result of applying the batch.
func (p *appendProposal) succeed(result Answer, stamped int64, s *topic.Partition) {
	if a := p.owner; a != nil {
		a.Base, a.ID, a.LogAppendTime, a.LogStartOffset = result.Base, result.ID, stamped, s.LogStart()
	}
	p.result = result
}

// fail records why apply rejected the batch.
func (p *appendProposal) fail(err error) {
	if p.owner != nil {
		p.owner.Err = err
		return
	}
	p.failPublish(err)
}
