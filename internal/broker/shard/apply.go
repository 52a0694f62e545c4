package shard

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// applyAppend gives the batches of a command their offsets. The argument end is the position in
// the entry's data at which the command's payload ends.
func (s *Shard) applyAppend(e *replica.Entry, payload []byte, end int) error {
	targets, info, conds, batches, err := splitAppend(payload)
	if err != nil {
		return err
	}
	s.node.NoteRequest() // producers also wait for followers, which never see their requests
	if targets.len() == 0 {
		s.locals.nextAppend()
	}
	s.locals.checkTargets(targets)
	var local *appendProposal
	for i := range targets.len() {
		a := appender{s: s, e: e, target: targets.at(i), info: info, answers: i == 0, local: local}
		a.encodedConds, a.hasConds = codec.NewReader(conds), len(conds) > 0
		if p := s.parts[a.target.Partition]; p != nil && !p.state.Deleted() {
			a.part = p
		}
		a.pos = uint32(e.Base + end - len(batches))
		if err := a.appendAll(batches); err != nil {
			return err
		}
		local = a.local
	}
	return nil
}

// appender appends consecutive batches to one target.
type appender struct {
	s             *Shard
	e             *replica.Entry
	target        Target
	info          BatchInfo
	bytesReported bool // BatchInfo.Bytes was passed to the Listener
	// encodedConds holds the conditions of the remaining batches, if any; conds are the
	// current batch's.
	encodedConds codec.Reader
	hasConds     bool
	conds        Conditions
	part         *Partition // nil if this shard does not have the partition
	// answers is set for the command's first target, whose results are returned to the
	// proposers of the batches.
	answers bool
	// local is the proposal of the current batch, nil if another node proposed it. A command
	// with several targets has one batch.
	local *appendProposal
	// pos is where the next batch lies in the stored entry.
	pos uint32
	// run collects consecutive appended batches; a skipped batch ends it. Its Len is 0 if it is
	// empty.
	run store.Run
	// next is the entry id that would continue the run.
	next record.EntryID
}

func (a *appender) appendAll(batches []byte) error {
	for len(batches) > 0 {
		n, err := record.Size(batches)
		if err != nil || n > len(batches) {
			return fmt.Errorf("%w: a batch of %d bytes in %d: %w", ErrBody, n, len(batches), err)
		}
		h, err := record.ParseHeader(batches)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrBody, err)
		}
		if a.hasConds {
			a.conds, a.info.Bytes = readConditions(&a.encodedConds)
			a.bytesReported = false
			if err := a.encodedConds.Err(); err != nil {
				return fmt.Errorf("%w: %w", ErrBody, err)
			}
		}
		a.appendOne(&h, batches[:n])
		a.pos += uint32(n)
		batches = batches[n:]
	}
	a.flush()
	return nil
}

// failMissing answers for a target that the shard does not have. A publish skips a deleted or
// sealed queue, but a publish to a queue that is still being created must fail.
func (a *appender) failMissing() {
	if r := a.s.locals.result; r != nil {
		r.missing = append(r.missing, a.target.Partition)
	}
	switch {
	case a.local == nil:
	case a.local.owner == nil && a.s.node.undefined(a.target.Partition, a.local.hadUndefined):
		a.local.fail(errUndefined)
	case a.local.owner == nil:
		a.local.publisher.Missing()
	case a.answers:
		a.local.fail(topic.ErrUnknownPartition)
	}
}

// appendOne checks a batch, appends it if it passes, and records the result.
func (a *appender) appendOne(h *record.Header, batch []byte) {
	var local *appendProposal
	if a.answers {
		local = a.s.locals.nextAppend()
		a.local = local
	}
	if a.local != nil {
		a.local.current = a.target.Partition
	}
	p := a.part
	if p == nil {
		a.failMissing()
		return
	}
	if a.isMirrored(h, local) {
		return
	}
	var d dedup.Batch
	var seen dedup.Outcome
	if h.HasProducer() {
		var err error
		d = dedup.Batch{
			Partition: p.id, Producer: h.ProducerID, Epoch: h.ProducerEpoch,
			First: h.BaseSequence, Last: h.LastSequence(),
		}
		seen, err = a.s.producers.Check(&d)
		if err != nil || seen.Duplicate && !fault.On(fault.SkipDedup) {
			a.flush()
			if local != nil {
				local.answerDuplicate(p.state, seen, err)
			}
			return
		}
	}
	if h.HasProducer() {
		if err := p.state.MayWrite(h.ProducerID, h.ProducerEpoch, h.Transactional()); err != nil {
			a.flush()
			if local != nil {
				local.fail(err)
			}
			return
		}
	}
	if a.isDuplicateKey(local) || a.isDuplicateMessage(local) {
		return
	}
	v, ok := a.appendIfAllowed(h, len(batch), local)
	if !ok {
		return
	}
	if o := a.s.node.Observer; o != nil && a.s.Leads() && !p.id.Hidden() {
		o.Stored(p, batch, v.Base, a.e.Now)
	}
	if h.HasProducer() {
		a.s.producers.Record(a.e.Now, &d, seen, v.Base)
		if h.Transactional() {
			a.s.topics.Wrote(p.state, h.ProducerID, v.Base)
		}
	}
	if local != nil {
		stamped := int64(record.NoTimestamp)
		if h.LogAppendTime() {
			stamped = h.MaxTimestamp
		}
		local.succeed(Answer{Base: v.Base, Time: a.e.Now, ID: v.FirstID}, stamped, p.state)
	}
}

// appendIfAllowed appends a batch of n bytes according to its conditions. ok is false if
// they reject it; the error is then already recorded.
func (a *appender) appendIfAllowed(h *record.Header, n int, local *appendProposal) (v topic.Outcome, ok bool) {
	p := a.part
	id, err := a.conds.id(p.state.LastID(), h.LastOffsetDelta+1)
	if err == nil {
		err = a.checkGeneration()
	}
	if err != nil {
		a.flush()
		if local != nil {
			local.fail(err)
		}
		return v, false
	}
	v = a.s.topics.Append(a.e.Now, a.e.Term, p.state, topic.Batch{
		Offsets: h.LastOffsetDelta + 1, Size: int32(n), MaxTimestamp: h.MaxTimestamp, ID: id, Fenced: a.conds.Fenced,
	})
	if a.conds.DedupKey != (dedup.Key{}) {
		a.s.dedupKeys.Add(a.e.Stamp(), p.id, a.conds.DedupKey, v.Base)
	}
	if a.conds.Order != nil {
		a.checkOrder(a.conds.Order)
	}
	a.extendRun(h, n, v)
	if p.listener != nil {
		a.notifyListener(h, n, v.Base)
	}
	if a.conds.Message != (redisstream.Message{}) {
		a.s.streams().Remember(a.e.Now, p.id, a.conds.Message, v.FirstID)
	}
	if a.conds.Trim.By != redisstream.TrimNothing {
		a.s.streams().Trim(a.e.Now, p, a.conds.Trim)
	}
	return v, true
}

// notifyListener tells the partition's listener of a batch.
func (a *appender) notifyListener(h *record.Header, n int, base record.Offset) {
	b := AppendedBatch{
		First: base, Last: base + record.Offset(h.LastOffsetDelta), Priority: a.target.Priority, Records: int64(h.Count), BatchInfo: a.info,
	}
	switch {
	case b.Bytes < 0:
		b.Bytes = int64(n)
	case a.bytesReported:
		b.Bytes = 0
	}
	a.bytesReported = true
	if h.Transactional() {
		_, wrote := a.part.state.Ends(h.ProducerID, h.ProducerEpoch, math.MaxUint64)
		b.OpensTransaction = !wrote
	}
	a.part.listener.Appended(a.e, b)
}

// Deliver appends a batch to a partition as part of another command. pos is the batch's byte
// position in the stored entry. Deliver is called on the shard's loop while the loop applies e.
// A deleted partition is skipped.
func (s *Shard) Deliver(e *replica.Entry, t Target, batch []byte, pos uint32, bytes int64) error {
	p := s.parts[t.Partition]
	if p == nil || p.state.Deleted() {
		return nil
	}
	a := appender{s: s, e: e, target: t, part: p, pos: pos, info: BatchInfo{TTL: -1, Delay: -1, Bytes: bytes}}
	return a.appendAll(batch)
}

// extendRun adds an appended batch to the current run, or starts a new run.
func (a *appender) extendRun(h *record.Header, n int, v topic.Outcome) {
	flags := runFlags(h)
	if a.run.Len > 0 && (a.run.Flags != flags || a.next != v.FirstID || a.run.Epoch != v.Epoch) {
		a.flush()
	}
	if a.run.Len == 0 {
		a.run = store.Run{
			Partition: a.target.Partition, Priority: a.target.Priority, Flags: flags, Epoch: v.Epoch,
			Base: v.Base, LogTime: a.e.Now, MaxTimestamp: h.MaxTimestamp, FirstID: v.FirstID, Pos: a.pos,
		}
	}
	a.run.Last = v.Base + record.Offset(h.LastOffsetDelta)
	a.run.MaxTimestamp = max(a.run.MaxTimestamp, h.MaxTimestamp)
	a.run.Len += uint32(n)
	a.next = v.FirstID
	a.next.Seq += uint64(h.LastOffsetDelta) + 1
}

func runFlags(h *record.Header) (f store.RunFlags) {
	if h.Control() {
		f |= store.Control
	}
	if h.Transactional() {
		f |= store.Transactional
	}
	return f
}

// flush ends the run.
func (a *appender) flush() {
	if a.run.Len == 0 {
		return
	}
	s, p := a.s, a.part
	s.runs = append(s.runs, a.run)
	p.addedBytes += int(a.run.Len)
	s.markTouched(p)
	if a.run.Epoch != p.newestEpoch {
		p.publishEpochs()
	}
	a.run.Len = 0
}

// markTouched has a partition published at the end of the entry.
func (s *Shard) markTouched(p *Partition) {
	if !p.touched {
		p.touched = true
		s.touched = append(s.touched, p)
	}
}

// answerDuplicate answers a batch that was not appended. A duplicate gets the result of the
// first copy; any other batch gets its epoch or sequence error.
func (p *appendProposal) answerDuplicate(s *topic.Partition, seen dedup.Outcome, err error) {
	if err != nil {
		p.fail(err)
		return
	}
	stamped := int64(record.NoTimestamp)
	if s.Settings().LogAppendTime {
		stamped = int64(seen.Time)
	}
	p.succeed(Answer{Base: seen.Base, Time: seen.Time, Repeat: true}, stamped, s)
}
