package shard

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// ErrRejected reports that a queue is full and refuses publishes.
var ErrRejected = errors.New("a queue is full")

// TargetError says which target a Publication has failed for. If several have, or their whole shard,
// it is the first of them. Its text is that of Err.
type TargetError struct {
	Target record.PartitionID
	Err    error
}

func (e *TargetError) Error() string { return e.Err.Error() }
func (e *TargetError) Unwrap() error { return e.Err }

// Publication is a request to append one batch to one or more partitions of one shard: Reset
// it, Add the partitions, and Publish it. It may be reused once the publisher has been
// answered.
type Publication struct {
	// Conditions are evaluated per target.
	Conditions Conditions
	// Client may be nil.
	Client Client

	write   write
	first   *Partition // nil until a target is added
	targets []Target
	// hadUndefined is set if a target was Undefined when it was added.
	hadUndefined bool
	proposal     appendProposal
}

// Reset starts a publication of batch, without targets. The batch must not change before
// the publisher is answered; a large one is spliced into the log, not copied.
func (a *Publication) Reset(batch []byte, schemas SchemaCheck) {
	a.write, a.first, a.targets = write{batch: batch, schemas: schemas}, nil, a.targets[:0]
	a.proposal.result, a.hadUndefined = Answer{}, false
}

// Add adds a target with the priority that the records have there. All targets must be in
// one shard. It fails as CheckWrite and CheckSchemas do if the partition refuses the batch.
func (a *Publication) Add(p *Partition, priority uint8) error {
	if a.first == nil {
		h, err := record.ParseHeader(a.write.batch)
		if err != nil {
			return err
		}
		a.write, a.first = p.shard.node.newWrite(a.write.batch, &h, true, a.write.schemas), p
	}
	if err := a.write.checkPublish(p); err != nil {
		return err
	}
	a.targets, a.hadUndefined = append(a.targets, Target{Partition: p.id, Priority: priority}), a.hadUndefined || p.Undefined()
	return nil
}

// Answer returns the first target's result, after a successful publish.
func (a *Publication) Answer() Answer { return a.proposal.result }

// Publisher receives a Publication's outcome, on the shard's loop. Errors are of type *TargetError.
type Publisher interface {
	// Fail reports that a partition did not accept the batch. Finish follows.
	Fail(err error)
	// Missing reports that a partition is deleted or sealed, and was skipped. Finish follows.
	Missing()
	// Finish is called once, when all partitions have answered; err is why the batch was
	// not appended, or ErrRejected.
	Finish(err error)
}

// Gate lets a full partition refuse publishes. The shard's loop owns it.
type Gate interface {
	// Refuses reports whether a batch has to be refused now, given its number of records and
	// the total size of their bodies.
	Refuses(records, bytes int64) bool
	// AddInFlight adjusts the count of records in flight to the partition.
	AddInFlight(records, bytes int64)
	// Rejected reports a batch that was refused.
	Rejected(batch []byte)
}

// publishState is the part of an appendProposal that is used only by publishes and by Appends
// to a queue.
type publishState struct {
	publisher Publisher // nil for an Append
	info      BatchInfo
	conds     Conditions
	targets   []Target
	result    Answer // see Publication.Answer
	// countedBy are the gates that count the batch as in flight, and records is its number of
	// records.
	countedBy []Gate
	records   int64
	// refused means that a target did not accept the batch. refusedBy holds the gates of such
	// targets.
	refusedBy []Gate
	refused   bool
	// firstRefused is the first such target, and current is the one whose result is being recorded.
	firstRefused, current record.PartitionID
	// hadUndefined is copied from the Publication.
	hadUndefined bool
}

// Publish appends the batch to its targets, of which there must be at least one, and logs it
// once. Unless it returns an error, the publisher is answered after the commit. If quiet is
// true, the shard's loop is not woken, and the caller must call replica.Host.Help after its
// last publish.
func (a *Publication) Publish(by Publisher, f BatchInfo, quiet bool) error {
	s, x, batch := a.first.shard, &a.proposal, a.write.batch
	a.write.batch = nil // a pooled publication must not keep the batch alive
	shared := s.usesProposalQueue()
	*x = appendProposal{
		partition: a.first, batch: batch, spliced: len(batch) >= minSpliceBytes && !shared,
		publishState: publishState{publisher: by, info: f, conds: a.Conditions, targets: a.targets, hadUndefined: a.hadUndefined},
	}
	if err := s.admitPublish(x); err != nil {
		return err
	}
	if shared {
		s.proposalQueue.submit(sequencedCommand{pub: x, shard: s, local: x, client: a.Client})
		return nil
	}
	if quiet {
		s.proposeQuietly(x)
		return nil
	}
	s.propose(x)
	return nil
}

// admitPublish runs the checks that need no log state, and charges the budget.
func (s *Shard) admitPublish(a *appendProposal) error {
	if !s.Shared() && !s.leads.Load() {
		return replica.ErrNotLeader
	}
	if err := s.appendRefusal(); err != nil {
		return err
	}
	if s.node.lacksDedupKeys(&a.conds) {
		return errTooManyDedupKeys
	}
	return s.node.Admit(a.Size())
}

var errTooManyDedupKeys = fmt.Errorf("%w: too many deduplication keys are in use", replica.ErrBusy)

// lacksDedupKeys reports whether a batch needs a deduplication key and this node has its limit of them.
func (n *Node) lacksDedupKeys(c *Conditions) bool {
	return c.DedupKey != (dedup.Key{}) && n.dedupKeys.Load() >= maxDedupKeys
}

// finishPublish tells the publisher that the batch is committed or has failed.
func (p *appendProposal) finishPublish(err error) {
	p.notifyGates(err)
	if err != nil {
		err = &TargetError{p.partition.id, err}
	} else if p.refused {
		err = &TargetError{p.firstRefused, ErrRejected}
	}
	p.batch, p.next = nil, nil
	p.publisher.Finish(err)
}

// notifyGates reports the batch's outcome to the gates.
func (p *appendProposal) notifyGates(err error) {
	p.releaseInFlight()
	if err == nil && p.refused {
		for _, g := range p.refusedBy {
			g.Rejected(p.batch)
		}
	}
}

// errUndefined refuses a batch for a queue that its shard does not have yet.
var errUndefined = fmt.Errorf("%w: a queue is still being created", replica.ErrBusy)

// failPublish records a target's error. A deleted queue is reported with Missing instead.
func (p *appendProposal) failPublish(err error) {
	if !errors.Is(err, topic.ErrUnknownPartition) {
		p.publisher.Fail(&TargetError{p.current, err})
	}
}

// selectTargets decides, while the entry is encoded, which targets accept the batch: all except
// full queues that reject publishes. It is called again for the same proposal if Raft dropped
// the entry.
func (p *appendProposal) selectTargets(s *Shard) []Target {
	p.releaseInFlight()
	p.refused, p.refusedBy = false, p.refusedBy[:0]
	kept := p.targets
	for i := 0; i < len(kept); i++ {
		part := s.parts[kept[i].Partition]
		if part == nil || part.gate == nil {
			continue
		}
		if p.records == 0 {
			h, _ := record.ParseHeader(p.batch) // validated on admission
			p.records = int64(h.LastOffsetDelta) + 1
		}
		if part.gate.Refuses(p.records, p.info.Bytes) && !p.isRetry(s, part.id) {
			if !p.refused {
				p.refused, p.firstRefused = true, part.id
			}
			p.refusedBy = append(p.refusedBy, part.gate)
			if len(kept) == len(p.targets) {
				kept = slices.Clone(kept)
			}
			kept = slices.Delete(kept, i, i+1)
			i--
			continue
		}
		part.gate.AddInFlight(p.records, p.info.Bytes)
		p.countedBy = append(p.countedBy, part.gate)
	}
	return kept
}

// noteLogged marks the batch as refused if the leader has logged only some of its targets. They keep
// their order.
func (p *appendProposal) noteLogged(logged targetList) {
	if logged.len() >= len(p.targets) {
		return
	}
	i := 0
	for i < logged.len() && logged.at(i).Partition == p.targets[i].Partition {
		i++
	}
	p.refused, p.firstRefused = true, p.targets[i].Partition
}

// isRetry reports whether a batch with a deduplication key or an idempotent producer is already
// stored. A full queue must not refuse it: the producer would take a stored batch for a failed one.
func (p *appendProposal) isRetry(s *Shard, target record.PartitionID) bool {
	if p.conds.DedupKey != (dedup.Key{}) {
		_, stored := p.conds.findOriginal(s.dedupKeys, s.encoding, target)
		return stored
	}
	h, _ := record.ParseHeader(p.batch) // validated on admission
	if !h.HasProducer() {
		return false
	}
	seen, _ := s.producers.Check(&dedup.Batch{
		Partition: target, Producer: h.ProducerID, Epoch: h.ProducerEpoch, First: h.BaseSequence, Last: h.LastSequence(),
	})
	return seen.Duplicate
}

// releaseInFlight undoes the in-flight counts that selectTargets added.
func (p *appendProposal) releaseInFlight() {
	for _, g := range p.countedBy {
		g.AddInFlight(-p.records, -p.info.Bytes)
	}
	p.countedBy = p.countedBy[:0]
}

// encodePublish encodes a publish that needs its own command.
func (p *appendProposal) encodePublish(dst []byte, s *Shard) []byte {
	start, splicedBytes := len(dst), 0
	dst = BeginCommand(dst, KindAppend)
	if kept := p.selectTargets(s); len(kept) > 0 {
		dst = appendPublish(dst, kept, &p.info, s.encodeConditions(p))
		if p.toQueue && p.partition.usesLogAppendTime() {
			dst = append(dst, p.batch...)
			record.SetLogAppendTime(dst[len(dst)-len(p.batch):], int64(s.encoding))
		} else {
			dst, splicedBytes = s.appendBatch(dst, p)
		}
	} else {
		dst = append(dst, appendRefused, 0, 0)
	}
	EndCommand(dst, start)
	extendCommand(dst, start, splicedBytes)
	return dst
}

// usesLogAppendTime reports whether the partition's records get the time of their log entry.
func (p *Partition) usesLogAppendTime() bool {
	settings := atomicptr.Load(&p.settings)
	return settings != nil && settings.LogAppendTime
}
