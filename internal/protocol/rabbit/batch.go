package rabbit

import (
	"errors"
	"math"
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dedup"
)

// batch holds messages of one channel that are all routed to the same queues.
type batch struct {
	queues.Publish

	ch      *Channel
	builder record.Builder // backs Publish.Batch
	spans   []uint64       // confirm spans; empty outside confirm mode
	single  bool           // closed to further messages
	limit   int            // bytes of the largest batch that all targets accept
	stage   atomic.Int32
	memory  budget.Reservation // reserved for its large messages
	// whole is set if no other batch has its messages, or copies of them. They are then all mandatory, or none is.
	whole, mandatory bool
	// onResult, if set, receives the result instead of the channel's confirms.
	onResult func(error)
}

// newBatch returns an empty batch from the pool.
func (s *Server) newBatch() *batch {
	if b, ok := s.batches.Get().(*batch); ok {
		return b
	}
	b := new(batch)
	b.Done = func(*queues.Publish) { b.done() }
	return b
}

// newBatchFor prepares a batch for a destination.
func (ch *Channel) newBatchFor(targets []*queues.Queue, f queues.BatchInfo) *batch {
	b := ch.server.newBatch()
	b.ch, b.Targets, b.Info, b.spans = ch, targets, f, b.spans[:0]
	b.Conditions.DedupKey = ch.content.dedupKey // which applies to a whole batch
	b.single = b.hasKey() || slices.ContainsFunc(targets, (*queues.Queue).Refuses)
	b.Info.Bytes, b.limit, b.whole, b.mandatory = 0, math.MaxInt, false, ch.content.mandatory
	for _, q := range targets {
		b.limit = min(b.limit, q.Partition().MaxPublishBytes())
		b.single = b.single || q.Partition().ValidatesSchemas()
	}
	b.builder.Reset(record.Template(record.None))
	return b
}

func (b *batch) hasKey() bool { return b.Conditions.DedupKey != dedup.Key{} }

// newWholeBatch is newBatchFor for the channel's message, given all of its queues.
func (ch *Channel) newWholeBatch(targets []*queues.Queue, f queues.BatchInfo) *batch {
	b := ch.newBatchFor(targets, f)
	b.whole = true
	return b
}

// add appends the channel's message. If it might take the batch over a topic's size limit,
// add closes the batch instead and returns false, so that the limit applies to single messages.
// A large message gets a batch of its own, which takes over the body's buffer and overwrites it.
func (b *batch) add(ch *Channel, body []byte) bool {
	c := &ch.content
	r := ch.record(body)
	if b.builder.Count() > 0 && (c.buffer != nil || b.builder.Size()+r.MaxSize() > b.limit) {
		b.single = true
		return false
	}
	if c.buffer != nil {
		b.builder.Adopt(c.buffer)
		c.buffer = nil
	}
	b.builder.Add(r)
	b.Info.Bytes += int64(len(body))
	return true
}

// accepts reports whether the channel's message for these queues and with this BatchInfo can join the batch.
func (b *batch) accepts(queues []*queues.Queue, f queues.BatchInfo) bool {
	g := &b.Info
	return !b.single && b.mandatory == b.ch.content.mandatory && b.ch.content.dedupKey == dedup.Key{} &&
		f.Priority == g.Priority && f.Expires == g.Expires && f.TTL == g.TTL && f.Delay == g.Delay &&
		len(queues) == len(b.Targets) && (&queues[0] == &b.Targets[0] || slices.Equal(queues, b.Targets))
}

// openBatches holds a channel's open batches, so that publishes that alternate between queues
// are still batched. Only the connection's reader uses it.
type openBatches struct {
	// The field open lists the batches in creation order, which is also the order of
	// submission. The field latest is the batch that received the last message, and the field
	// run counts the consecutive messages just added to that batch.
	open   []*batch
	latest *batch
	run    int
	// last maps each queue to its newest batch, once there are several. To preserve
	// order, a batch may grow only while it is the newest for all its queues.
	last map[*queues.Queue]*batch
}

// enqueue puts the channel's message into a batch.
func (ch *Channel) enqueue(queues []*queues.Queue, f queues.BatchInfo, body []byte) {
	p := &ch.batches
	if p.latest == nil || !p.latest.accepts(queues, f) {
		ch.endRun()
		p.latest = p.find(queues, f)
		if p.latest == nil {
			if len(p.open) >= maxOpenBatches || len(p.open) > 0 && len(queues) > maxPackedTargets {
				ch.flushBatches()
			}
			p.latest = ch.newWholeBatch(queues, f)
			p.add(p.latest)
			ch.touch()
		}
	}
	if !p.latest.add(ch, body) {
		ch.enqueue(queues, f, body) // into a new batch
		return
	}
	ch.handOver(p.latest)
	p.run++
	if b := &p.latest.builder; b.Count() >= maxBatchCount || b.Size() >= maxBatchBytes {
		ch.flushBatches()
	}
}

// find returns the batch that a message may join, nil if there is none.
func (p *openBatches) find(queues []*queues.Queue, f queues.BatchInfo) *batch {
	b := p.last[queues[0]]
	if b == nil || !b.accepts(queues, f) {
		return nil
	}
	for _, q := range queues[1:] {
		if p.last[q] != b {
			return nil
		}
	}
	return b
}

// add registers a new batch.
func (p *openBatches) add(b *batch) {
	p.open = append(p.open, b)
	switch len(p.open) {
	case 1: // a single batch needs no index
		return
	case 2:
		if p.last == nil {
			p.last = map[*queues.Queue]*batch{}
		}
		p.index(p.open[0])
	}
	p.index(b)
}

func (p *openBatches) index(b *batch) {
	for _, q := range b.Targets {
		p.last[q] = b
	}
}

// endRun assigns confirm sequence numbers to the consecutive publishes just added to the latest
// batch.
func (ch *Channel) endRun() {
	p := &ch.batches
	if p.run > 0 && ch.confirms.active() {
		p.latest.spans = append(p.latest.spans, ch.confirms.add(p.run))
	}
	p.run = 0
}

// flushBatches submits the channel's batches. It blocks, after notifying the client,
// while disk or memory is low. On the poller it returns false instead of blocking, and
// keeps the remaining batches.
func (ch *Channel) flushBatches() bool {
	p := &ch.batches
	ch.endRun()
	open := p.open
	p.open, p.latest = nil, nil // ch.send may re-enter this function
	clear(p.last)
	for i, b := range open {
		if !ch.send(b) {
			p.open, ch.deferred = slices.Delete(open, 0, i), true
			return false
		}
	}
	clear(open)
	if p.open == nil {
		p.open = open[:0]
	}
	return true
}

// send submits a batch, retrying under back-pressure so that no later publish overtakes
// it. On the poller it returns false instead of blocking, and the caller keeps the
// batch.
func (ch *Channel) send(b *batch) bool { return ch.submit(b, true) }

// submit implements send. Unless mayPark is set, it waits for a resource alarm in every protocol.
func (ch *Channel) submit(b *batch, mayPark bool) bool {
	if mayPark && ch.park(b) {
		return true
	}
	ch.awaitUnblocked()
	for _, q := range b.Targets {
		if q.Behind() {
			ch.behind = q
		}
		if s := q.Settings(); s != nil && s.DeadLetter {
			ch.mayDeadLetter(q.ID())
		}
	}
	ch.begin(1)
	var err error
	if b.Batch, err = b.builder.Batch(); err != nil {
		b.Err = err
		b.finish()
		ch.server.recycle(b)
		return true
	}
	b.Schemas = ch.schemaCheck()
	for {
		ch.submitted = true
		b.stage.Store(stageSubmitting)
		if ch.quiet {
			ch.server.opts.Broker.Queues.PublishQuietly(&b.Publish)
		} else {
			ch.server.opts.Broker.Queues.Publish(&b.Publish)
		}
		switch {
		case b.stage.CompareAndSwap(stageSubmitting, stageInFlight):
			return true
		case b.stage.Load() == stageDone:
			ch.server.recycle(b)
			return true
		case ch.run.Polled:
			ch.finish(1)
			return false
		}
		ch.help()
		// Nothing announces that the node has room for deduplication keys again, so a batch with one polls.
		if !ch.awaitAccepting() || b.hasKey() && !ch.waitForAlarm() {
			b.finish()
			ch.server.recycle(b)
			return true
		}
		if mayPark && ch.park(b) {
			ch.finish(1)
			return true
		}
		ch.awaitUnblocked()
	}
}

// The stages of a submitted batch, which determine its owner.
const (
	stageSubmitting int32 = iota // Channel.send has not returned
	stageInFlight                // batch.done recycles the batch
	stageBusy                    // back-pressure: Channel.send retries
	stageDone                    // completed before Channel.send returned; Channel.send recycles the batch
)

// done receives the broker's result.
func (b *batch) done() {
	// The poller cannot wait for the schema registry, so the connection's goroutine tries again.
	retry := b.Err != nil && (isBackPressure(b.Err) || errors.Is(b.Err, shard.ErrSchemaUnconfirmed))
	if retry && b.stage.CompareAndSwap(stageSubmitting, stageBusy) {
		return
	}
	server := b.ch.server
	b.finish()
	if !b.stage.CompareAndSwap(stageSubmitting, stageDone) {
		server.recycle(b)
	}
}

// isBackPressure reports whether a publish was refused because there is no room for it now.
func isBackPressure(err error) bool {
	return errors.Is(err, broker.ErrBusy) || IsAlarm(err)
}

// finish confirms the batch or fails the channel, according to the result.
func (b *batch) finish() {
	ch, err := b.ch, b.Err
	returned := err != nil && b.whole && errors.Is(err, broker.ErrUnknownQueue) && b.unrouted()
	if b.onResult != nil {
		b.onResult(err)
	} else if !returned {
		ch.published(b.spans, err)
	}
	b.ch, b.Targets, b.onResult, b.Err = nil, nil, nil, nil
	b.memory.Release()
	if errors.Is(err, broker.ErrUnknownFate) {
		b.builder, b.Batch = record.Builder{}, nil // the log may still write from this buffer
	}
	ch.finish(1)
}

// recycle returns a batch to the pool.
func (s *Server) recycle(b *batch) {
	if cap(b.Batch) <= maxKeptBatch {
		s.batches.Put(b)
		return
	}
	b.builder, b.Batch = record.Builder{}, nil // a stale pointer to the batch must not keep a large buffer alive
}

// published confirms the publishes in the given spans or fails the channel, according to their
// result. Any goroutine may call it.
func (ch *Channel) published(spans []uint64, err error) {
	f, reason := Stored, error(nil)
	switch {
	case err == nil:
	case ch.returner == nil && (errors.Is(err, broker.ErrRejected) || refusal.Of(err).Code == refusal.PreconditionFailed):
		f, reason = Refused, err
	case errors.Is(err, broker.ErrRejected):
		f = Refused
	case errors.Is(err, broker.ErrUnknownQueue): // the queues were deleted meanwhile
		f = ch.unroutableOutcome()
	default:
		// Neither ack nor nack: the outcome of the publish is unknown.
		ch.Post(func() { ch.fail(Publishing, err) })
		return
	}
	if len(spans) > 0 && ch.confirms.settle(spans, f, reason) {
		ch.out.confirm(ch)
	}
}

// schemaCheck says whether a publish may wait for the schema registry. The poller must not.
func (ch *Channel) schemaCheck() shard.SchemaCheck {
	if ch.run.Polled {
		return shard.LocalSchemas
	}
	return shard.CurrentSchemas
}
