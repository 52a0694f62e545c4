package kafka

import (
	"errors"
	"fmt"
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// Produce, key 0, versions 3-13.
//
// Appends one record batch to each partition and answers when it is committed: synced locally
// and on a majority. acks=1 behaves like acks=all, since the offset and the sequence check are
// known only then. acks=0 gets no response; an error closes the connection, which is how Kafka
// makes such a producer refresh its metadata. A connection's requests are pipelined and
// appended in order, and an idempotent producer's keep that order across a refusal (produce_order.go).
//
// A batch is validated by its header and checksum; its records are parsed only if a topic
// setting requires it (ADR 3).
//
// Versions 0-2, which carry message formats from before Kafka 0.11, close the connection. They
// are still advertised, because librdkafka before 2.11 otherwise disables compression
// (KAFKA-18659).
//
// A transactional batch is accepted if its partition was added to the transaction; from version
// 12 (KIP-890) the first batch adds it.
//
// Known gaps: the request's timeout is ignored. The response is sent when the outcome is known,
// which without a majority may be never.

// produceCall is a Produce request in progress. It is pooled with its parts, so the
// steady state does not allocate.
type produceCall struct {
	*call
	req   wire.ProduceRequest
	parts []*producePart // in the request's order
	used  int            // number of parts in use
	began time.Duration  // on the monotonic clock
	// pending counts the batches without a result, plus one for the handler.
	pending atomic.Int32
	quiet   bool        // do not wake the broker's loop: the reader will run it (Help)
	kept    atomic.Bool // the log may still read the frame after the response is sent

	// Method values, stored once to avoid an allocation per request.
	answerFn  step
	releaseFn func()
}

// producePart is the part of a request that is about one partition.
type producePart struct {
	shard.Append
	owner     *produceCall
	partition *shard.Partition // nil if it is not known
	number    int32
	sequence  *sequence // nil unless the batch is an idempotent producer's
	joins     bool      // the batch adds the partition to the transaction
	code      int16
	message   string
}

func (s *Server) produceCall() *produceCall {
	if p, ok := s.produceCalls.Get().(*produceCall); ok {
		return p
	}
	p := &produceCall{}
	p.answerFn, p.releaseFn = p.answer, p.recycle
	return p
}

const (
	acksNone = 0
	acksOne  = 1
	acksAll  = -1
)

// firstZstdVersion is the first Produce version that may carry zstd (KIP-110).
const firstZstdVersion = 7

func produce(c *call) {
	req, err := wire.ParseProduce(c.body, c.header.Version)
	if err != nil {
		c.fail(err)
		return
	}
	now := c.server.opts.Clock.Mono()
	if err := c.sequences.sweep(now); err != nil {
		c.fail(err)
		return
	}
	p := c.server.produceCall()
	p.call, p.req, p.used, p.began = c, req, 0, now
	c.release, c.prompt = p.releaseFn, true
	p.pending.Store(1)
	for w := req.Topics(); w.NextTopic(); {
		topic, refusal := p.topic(&w)
		topicHash := p.topicHash(&w)
		for w.NextPartition() {
			part := p.part()
			part.number = w.Partition
			if h, err := record.ParseHeader(w.Records); err == nil && (refusal == errNone || retriable(refusal)) {
				part.sequence = c.sequences.follow(topicHash, part.number, &h, now)
			}
			if refusal != errNone {
				part.refuse(refusal, nil)
				continue
			}
			p.begin(part, topic, w.Records)
		}
	}
	p.help()
	if p.pending.Add(-1) == 0 {
		p.write = p.answerFn
		p.pipe.readyHere(p.call)
	}
}

// helps reports whether the reader should run a step of the broker's loop itself, which saves a
// goroutine switch. It does so when the client appears to be waiting for this one batch.
func (p *produceCall) helps() bool {
	return p.run.MayHelp(len(p.frame.B)) && p.req.Count() == 1 && p.pipe.only()
}

// help runs the broker's loop if batches were appended without waking it.
func (p *produceCall) help() {
	if p.quiet {
		p.quiet = false
		p.run.Help()
	}
}

// topicSeed is random, so that no client can choose names whose hashes collide.
var topicSeed = maphash.MakeSeed()

// topicHash identifies the walk's current topic in a sequenceKey.
func (p *produceCall) topicHash(w *wire.ProduceWalk) uint64 {
	if p.header.Version >= 13 {
		return maphash.Bytes(topicSeed, w.ID[:])
	}
	return maphash.Bytes(topicSeed, w.Name)
}

// topic returns the walk's current topic, or an error code.
func (p *produceCall) topic(w *wire.ProduceWalk) (t *shard.Topic, refusal int16) {
	var name string
	if p.header.Version >= 13 {
		t = p.server.opts.Broker.Metadata.TopicByID(w.ID)
		if t == nil {
			return nil, errUnknownTopicID
		}
		name = t.Name
	} else {
		name = p.name(w.Name)
	}
	switch {
	case !p.allows(access.Produce, access.Topic, name):
		return nil, errTopicAuthorizationFailed
	case isInternal(name):
		return nil, errInvalidTopic
	case p.req.Acks != acksNone && p.req.Acks != acksOne && p.req.Acks != acksAll:
		return nil, errInvalidRequiredAcks
	case t != nil:
		return t, errNone
	}
	t = p.server.opts.Broker.Metadata.Topic(name)
	if t == nil {
		return nil, errUnknownTopicOrPartition
	}
	return t, errNone
}

// part returns the next free part.
func (p *produceCall) part() *producePart {
	if p.used == len(p.parts) {
		part := &producePart{owner: p}
		part.Done, part.NoCopy = part.done, true
		p.parts = append(p.parts, part)
	}
	part := p.parts[p.used]
	p.used++
	part.partition, part.sequence, part.code, part.message = nil, nil, errNone, ""
	return part
}

// begin checks a batch and hands it to its partition.
func (p *produceCall) begin(part *producePart, t *shard.Topic, records []byte) {
	if part.number < 0 || int(part.number) >= len(t.Partitions) {
		part.refuse(errUnknownTopicOrPartition, nil)
		return
	}
	h, err := record.Validate(records, record.Checks{MaxSize: int(t.Settings.MaxMessageBytes), Produced: true})
	switch {
	case err != nil:
		part.refuse(codeOf(err), err)
	case h.Codec() == record.Zstd && p.header.Version < firstZstdVersion:
		part.refuse(errUnsupportedCompression, errOldZstd)
	case h.Transactional() && !p.mayTransact():
		part.refuse(errTransactionalIDAuthFailed, nil)
	default:
		p.pending.Add(1)
		part.partition = t.Partitions[part.number]
		part.Batch, part.Schemas = records, shard.LocalSchemas
		part.Yields = !h.Transactional() // the marker of an abort must not overtake its batches
		if t.Validation != nil {
			part.Schemas = shard.CurrentSchemas
		}
		part.joins = h.Transactional() && p.header.Version >= implicitVersion
		if p.run.Polled && (len(p.slow) > 0 || t.Validation != nil || looksInside(t.Settings, h) || part.mustWait()) {
			p.slow = append(p.slow, part)
			return
		}
		part.append(!part.joins && p.helps())
	}
}

// mustWait reports whether append would block for the result of an earlier batch.
func (part *producePart) mustWait() bool { return part.sequence.mustWait(part.partition.ID()) }

// append hands the batch to its partition, unless an earlier one of its sequence has failed. If quietly
// is set, the caller must call help afterwards.
func (part *producePart) append(quietly bool) {
	p := part.owner
	if part.mustWait() {
		p.help() // the earlier batch may be in this request
		if !part.sequence.await(part.partition.ID(), p.pipe) {
			part.drop(codeOf(broker.ErrClosed), broker.ErrClosed)
			return
		}
	}
	if code := part.sequence.failed(); code != errNone {
		part.drop(code, errBehindFailure)
		return
	}
	if part.sequence != nil {
		part.sequence.inFlight.Add(1)
	}
	switch {
	case part.joins:
		part.partition.AppendIn(&part.Append, p.name(p.req.TransactionalID))
	case quietly:
		p.quiet = true
		part.partition.AppendQuietly(&part.Append)
	default:
		part.partition.Append(&part.Append)
	}
}

// drop settles a valid batch with an error, without appending it.
func (part *producePart) drop(code int16, err error) {
	part.refuse(code, err)
	part.Batch = nil
	part.owner.settled()
}

// looksInside reports whether appending the batch decompresses or compresses it, which can be
// slow even for a small batch.
func looksInside(s *topic.Settings, h record.Header) bool {
	return s.Compact && h.Codec() != record.None || s.Recompress && h.Codec() != s.Codec
}

// implicitVersion is the first Produce version in which a batch adds its partition to the
// transaction (KIP-890).
const implicitVersion = 12

// mayTransact reports whether the request names a transactional id that the caller
// may use.
func (p *produceCall) mayTransact() bool {
	return p.req.TransactionalID != nil && p.allows(access.Produce, access.TransactionalID, p.name(p.req.TransactionalID))
}

var errOldZstd = fmt.Errorf("zstd needs version %d of the Produce request", firstZstdVersion)

// refuse records an error as the result of one partition's batch.
func (part *producePart) refuse(code int16, err error) {
	part.code = code
	part.sequence.fail(code)
	part.Base, part.LogAppendTime, part.LogStartOffset = -1, -1, -1
	if err != nil {
		part.message = err.Error()
	}
}

// done receives the partition's result, on the shard's loop.
func (part *producePart) done(a *shard.Append) {
	if a.Err != nil {
		part.refuse(producedCode(a.Err), a.Err)
		if errors.Is(a.Err, broker.ErrUnknownFate) {
			part.owner.kept.Store(true)
		}
	}
	if part.sequence != nil {
		part.sequence.landed(part.partition.ID(), a.Err == nil, part.owner.pipe)
	}
	a.Batch = nil
	part.owner.settled()
}

// producedCode is codeOf for batches: a fenced producer gets INVALID_PRODUCER_EPOCH.
func producedCode(err error) int16 {
	if errors.Is(err, txn.ErrFenced) {
		return errInvalidProducerEpoch
	}
	return codeOf(err)
}

// settled counts one result; the last one makes the call ready.
func (p *produceCall) settled() {
	if p.pending.Add(-1) == 0 {
		p.then(p.answerFn)
	}
}

// answer writes the response.
func (p *produceCall) answer(c *call, out *wire.Output) bool {
	c.server.produceTimes.observe(c.server.opts.Clock.Mono() - p.began)
	if p.kept.Load() {
		c.frame.Abandon()
	}
	if p.req.Acks == acksNone {
		c.failure = p.unheard()
		return true
	}
	enc := wire.ProduceResponse{Version: c.header.Version}
	m := c.beginResponse(out)
	b := enc.Begin(out.B, p.req.Count())
	next, astray := 0, false
	for w := p.req.Topics(); w.NextTopic(); {
		b = enc.Topic(b, &w)
		for w.NextPartition() {
			a := p.parts[next].answer()
			if a.Code == errInvalidRecord {
				a.BadRecords = p.parts[next].badRecords(w.Records)
			}
			astray = astray || a.Leader.Node >= 0
			b = enc.Partition(b, &a)
			next++
		}
		b = enc.EndTopic(b)
	}
	var nodes []wire.Endpoint
	if astray {
		nodes = c.endpoints()
	}
	out.B = enc.End(b, c.spend(access.ProduceRate, float64(len(c.frame.B))), nodes)
	out.End(m)
	return true
}

// unheard returns the first error of an acks=0 request.
func (p *produceCall) unheard() error {
	for _, part := range p.parts[:p.used] {
		if part.code != errNone {
			return fmt.Errorf("produce without acks failed with code %d: %s", part.code, part.message)
		}
	}
	return nil
}

// answer returns what the response says of one partition. All earlier batches have their results by now.
func (part *producePart) answer() wire.ProducedPartition {
	if part.code == errOutOfOrderSequence && part.sequence.failed() != errNone {
		part.refuse(part.sequence.failed(), errBehindFailure)
	}
	a := wire.ProducedPartition{
		Partition:     part.number,
		Code:          part.code,
		BaseOffset:    int64(part.Base),
		LogAppendTime: part.LogAppendTime,
		LogStart:      int64(part.LogStartOffset),
		Message:       part.message,
		Leader:        wire.NoLeader,
	}
	if part.code == errNotLeaderOrFollower {
		a.Leader = leaderOf(part.partition)
	}
	return a
}

// badRecords names the records of a refused batch that fail schema validation, or lack the key
// that a compacted topic needs.
func (part *producePart) badRecords(batch []byte) (bad []wire.BadRecord) {
	if part.partition == nil {
		return nil
	}
	if invalid, ok := errors.AsType[*shard.SchemaError](part.Err); ok {
		return []wire.BadRecord{{Index: invalid.Index, Message: invalid.Reason}}
	}
	if s := part.partition.Settings(); s == nil || !s.Compact {
		return nil
	}
	index := int32(0)
	err := record.Records(batch, func(r record.Record) error {
		if r.Key == nil {
			bad = append(bad, wire.BadRecord{Index: index, Message: "a record of a compacted topic needs a key"})
		}
		index++
		if len(bad) == maxBadRecords {
			return record.SkipRest
		}
		return nil
	})
	if err != nil {
		return nil
	}
	return bad
}

// recycle returns the call and its parts to the pool. All results must have arrived.
func (p *produceCall) recycle() {
	for _, part := range p.parts[:p.used] {
		part.partition, part.sequence, part.Err, part.message = nil, nil, nil, ""
	}
	pool := &p.server.produceCalls
	p.kept.Store(false)
	p.call = nil
	pool.Put(p)
}
