package redis

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
)

// adding is a batch of a pipeline's XADD entries for one stream.
type adding struct {
	shard.Append

	answers *answers
	part    *shard.Partition
	builder record.Builder // backs Append.Batch
	retry   retry
	exec    uint64 // see steps.exec
}

// fill implements filler for the nth entry.
func (a *adding) fill(w *resp.Writer, n int) {
	if a.Err != nil {
		w.Error(errorText(a.Err))
		return
	}
	if a.retry.reply != nil {
		w.B = append(w.B, a.retry.reply...)
		return
	}
	i := a.ID
	i.Seq += uint64(n)
	a.answers.ids.write(w, i)
}

// newAdding returns an empty batch from the pool.
func (s *Server) newAdding() *adding {
	if a, ok := s.batches.Get().(*adding); ok {
		return a
	}
	a := new(adding)
	a.Schemas, a.Done = shard.CurrentSchemas, func(*shard.Append) { a.answers.ended() }
	return a
}

// keepAdding returns a batch that was never submitted to the pool, unless it is large.
func (s *Server) keepAdding(a *adding) {
	if a.builder.Size() <= maxKeptBatch {
		s.batches.Put(a)
	}
}

// add puts an entry into the batch for its stream, and leaves a gap for its id. Entries with
// the same trim share a batch, since trimming once after all of them gives the same result. An
// entry that the shard may reject individually gets its own batch.
func (s *session) add(st *stream, x *adds) {
	fields, alone := x.fields, x.explicit || x.names != nil
	r := s.packer.Pack(fields)
	r.Timestamp = s.streak.began.UnixMilli()
	a := s.openBatch(st)
	if a != nil &&
		(alone || x.trim != a.retry.trim || x.dontMake != a.retry.dontMake || a.builder.Size()+entrySize(&r, fields) > st.largest()) {
		s.send(a)
		a = nil
	}
	if a == nil {
		a = s.beginBatch(st)
		a.Conditions = shard.Conditions{ID: x.id, AnySeq: x.anySeq, Trim: x.trim.Trim, Message: x.message()}
		a.retry = retry{trim: x.trim, dontMake: x.dontMake}
		if st.alone && !s.multi.running {
			a.retry.command, a.retry.key = s.answering, st.topic.Name
		}
	}
	s.leave(a, a.builder.Count())
	s.multi.steps.gather(st.part.Shard(), st.part.Limited())
	a.builder.Add(r)
	if alone || a.builder.Count() >= maxBatchCount || a.builder.Size() >= maxBatchBytes || st.checksEntries() || a.part.Limited() {
		s.send(a)
	}
}

// entrySize returns an upper bound of the bytes that the record of an entry takes in a batch.
func entrySize(r *record.Record, fields [][]byte) int {
	n := 96 + len(r.Value)
	for _, f := range fields {
		n += 5 + len(f)
	}
	return n
}

// openBatch returns the batch that is being filled for a stream, nil if there is none.
func (s *session) openBatch(st *stream) *adding {
	for _, a := range s.open {
		if a.part == st.part {
			return a
		}
	}
	return nil
}

func (s *session) beginBatch(st *stream) *adding {
	if len(s.open) == maxOpen {
		s.sendAll()
	}
	s.bundle(st.part) // sets the shard's position in the transaction's commit order
	a := s.server.newAdding()
	a.answers, a.part, a.exec = &s.answers, st.part, s.multi.steps.exec
	a.builder.Reset(record.Template(record.None))
	s.open = append(s.open, a)
	return a
}

// send submits a batch to the broker.
func (s *session) send(a *adding) {
	for i := range s.open {
		if s.open[i] == a {
			s.open = append(s.open[:i], s.open[i+1:]...)
			break
		}
	}
	s.flying = append(s.flying, a)
	a.Batch, a.Err = a.builder.Batch()
	if a.Err == nil {
		s.proposeBatch(a)
	}
}

// proposeBatch proposes a finished batch to its partition.
func (s *session) proposeBatch(a *adding) {
	s.began()
	s.wrote = true
	limit := &a.Conditions.Trim.Limit // LIMIT applies to each XADD, so multiply it by the batch's entries
	*limit = min(*limit, math.MaxInt64/maxBatchCount) * int64(a.builder.Count())
	if b := s.bundle(a.part); b != nil {
		b.Append(a.part, &a.Append)
		return
	}
	if a.part.ValidatesSchemas() {
		s.leavePoller()
	}
	a.NoCopy, a.Client = true, s.client()
	if s.polled() {
		a.part.Forward(&a.Append) // wakes the loop, since the poller must not help
		return
	}
	a.part.AppendAnywhere(&a.Append)
}

// sendAll submits all open batches.
func (s *session) sendAll() {
	for len(s.open) > 0 {
		s.send(s.open[0])
	}
}

// settle waits for the pipeline's operations in flight and fills in their replies, so that the
// next command sees their effects.
func (s *session) settle() {
	keys := s.sharedKeys
	s.sharedKeys = nil // retryDeleted may settle before it writes
	s.commit()
	if len(s.flying) > 0 {
		s.beginWrite()
	}
	s.wait(s.server.opts.Clock, s.help)
	s.endWrite()
	s.retryDeleted()
	s.server.keyLocks.Unshare(keys...)
	if cap(keys) <= maxOpen {
		s.sharedKeys = keys[:0]
	}
	s.confirmMessages()
	for _, a := range s.flying {
		a.Err = s.multi.outcome(a.exec, a.Err)
		if a.Err != nil || a.Base < 0 { // refused, or a repeat
			s.multi.read.discount(a.part, a.builder.Count())
		}
	}
	s.complete()
	for i, a := range s.flying {
		s.noteOutcome(a.Err)
		s.flying[i] = nil
		a.answers, a.part, a.retry = nil, nil, retry{}
		if errors.Is(a.Err, broker.ErrUnknownFate) {
			continue // do not reuse the batch: the log may still write from its buffer
		}
		a.Err = nil
		if cap(a.Batch) <= maxKeptBatch {
			s.server.batches.Put(a)
		}
	}
	s.flying = s.flying[:0]
}

// help runs a step of the broker's loop on this goroutine, for the appends that were submitted
// without waking the loop. A client that finds the loop idle gains nothing from the poller.
func (s *session) help() {
	if s.server.opts.Broker.Help() {
		s.keepSocket = true
	}
}
