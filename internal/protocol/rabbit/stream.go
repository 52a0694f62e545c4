package rabbit

import (
	"errors"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// A queue declared with x-queue-type=stream is a log that each consumer reads non-destructively
// from an offset of its choice. A topic created through another protocol is read the same way
// if the consumer sets x-stream-offset.
//
// A stream consumer has link credit, or else must set a prefetch count and acknowledge its
// deliveries, which only makes room for more. Streams refuse Get, PurgeQueue and other outcomes.

// Stream-specific arguments of a subscription, and message headers.
const (
	argOffset     = message.FieldOffset
	argFilter     = "x-stream-filter"
	argUnfiltered = "x-stream-match-unfiltered"
	// headerFilter is the message header that x-stream-filter matches.
	headerFilter = "x-stream-filter-value"
)

// unsupportedForStreams returns the error for an operation that streams do not support.
func unsupportedForStreams(what string, q *queues.Queue) *refusal.Error {
	return refusal.New(refusal.NotImplemented, "%s not supported by stream queues queue '%s' in vhost '%s'", what, q.Name(), q.Tenant())
}

// readsAsStream reports whether a consumer reads q non-destructively.
func readsAsStream(q *queues.Queue, args field.Table) bool {
	if q.Definition() != nil {
		return q.IsStream()
	}
	_, ok := args.Get(argOffset)
	return ok
}

// consumeStream starts a stream consumer. m.Started precedes the first delivery.
func (ch *Channel) consumeStream(queues []*queues.Queue, m *SubscriptionSpec, tag, where string) error {
	q := queues[0]
	_, priority := m.Arguments.Get("x-priority")
	ch.mu.Lock()
	limit, consumers := ch.limit, len(ch.consumers)
	ch.mu.Unlock()
	switch {
	case len(queues) > 1:
		return refusal.New(refusal.PreconditionFailed, "invalid arg '%s' for %s: a topic of %d partitions has no one order",
			argOffset, where, len(queues))
	case priority:
		return refusal.New(refusal.PreconditionFailed, "invalid arg 'x-priority' for %s of queue type rabbit_stream_queue", where)
	case ch.prefetch == 0 && m.Link == nil:
		return refusal.New(refusal.PreconditionFailed, "consumer prefetch count is not set for '%s'", where)
	case limit > 0:
		return refusal.New(refusal.NotImplemented, "%s does not support global qos", where)
	case m.NoAck:
		return unsupportedForStreams("automatic acknowledgement", q)
	case consumers >= maxConsumers:
		return refusal.New(refusal.NotAllowed, "reached maximum (%d) of consumers per channel", maxConsumers)
	}
	s := &stream{}
	if err := s.parseFilters(m.Arguments, where); err != nil {
		return err
	}
	start, err := ch.streamStart(q, m.Arguments, where)
	if err != nil {
		return err
	}
	from, err := start()
	if broker.IsReported(err) || errors.Is(err, broker.ErrCold) { // the streamer tries again
		s.start, s.next = start, -1
	} else if err != nil {
		return err
	} else {
		s.next = from
	}
	c := ch.newConsumer(q, false, tag)
	c.stream = s
	c.setOptions(m)
	s.reader = q.Read(from)
	s.reader.NoWait = true // the streamer also serves the connection's other consumers
	s.waiter = ch.server.opts.Broker.NewWaiter(func() { ch.streamer.add(c) })
	ch.mu.Lock()
	ch.consumers[tag] = c
	ch.mu.Unlock()
	m.Started(c)
	ch.streamer.begin(c)
	return nil
}

// startLookup finds the offset at which a consumer starts. It may read the disk, and may be
// repeated: records appended after Subscribe do not change its result.
type startLookup func() (record.Offset, error)

// streamStart parses where a consumer starts to read.
func (ch *Channel) streamStart(q *queues.Queue, args field.Table, where string) (startLookup, error) {
	v, given := args.Get(argOffset)
	n, isOffset := v.Int()
	s, isText := v.Str()
	if !isOffset && string(s) != "first" { // the other starts depend on the end, which may be ahead of this node's
		if err := ch.admitChange(q.Partition().Shard()); err != nil {
			return nil, err
		}
	}
	log, err := q.Partition().Log()
	if err != nil {
		return nil, err
	}
	end := log.LastStable()
	at := func(o record.Offset) startLookup { return func() (record.Offset, error) { return o, nil } }
	since := func(ms int64) startLookup { return func() (record.Offset, error) { return offsetAt(log, ms, end) } }
	if !given {
		return at(end), nil
	}
	if isOffset {
		return at(record.Offset(max(n, 0))), nil
	}
	if sec, ok := v.Timestamp(); ok {
		return since(int64(min(sec, math.MaxInt64/1000)) * 1000), nil
	}
	switch string(s) {
	case "first":
		return at(log.LogStartOffset()), nil
	case "last":
		return func() (record.Offset, error) { return q.Last(end) }, nil
	case "next":
		return at(end), nil
	}
	if age, isAge := route.ParseAge(string(s)); isText && isAge {
		return since(ch.now() - age), nil
	}
	return nil, refusal.New(refusal.PreconditionFailed, "invalid arg '%s' for %s: {invalid_stream_offset_arg,{%s,<<%q>>}}",
		argOffset, where, field.TypeName(v.Tag), v.Raw)
}

// offsetAt returns the offset of the first record whose timestamp is at least ms. If no such
// record lies below the given end offset, it returns the end offset.
func offsetAt(log *shard.Log, ms int64, end record.Offset) (record.Offset, error) {
	found, err := log.TryOffsetForTime(ms, end)
	if err != nil || found.Offset < 0 {
		return end, err
	}
	return found.Offset, nil
}

// stream is a stream consumer's read state. The streamer's goroutine owns it once the consumer
// has started.
type stream struct {
	reader *queues.Reader
	waiter *shard.Waiter
	start  startLookup // set while corrupt data prevents finding the start offset
	// s.filters holds the wanted values of the header x-stream-filter-value; an empty list
	// accepts all messages. If s.unfiltered is set, messages without that header, or with an
	// empty one, are accepted too.
	filters    []string
	unfiltered bool
	reserved   int  // this consumer's part of streamer.memory, in bytes
	starved    bool // the consumer had no credit when it was last served

	queued bool // guarded by the streamer's mu
	// next is as in StreamPosition, or negative while it is unknown. The channel's mu guards it.
	next record.Offset
}

// findStart repeats a lookup of the first offset that has failed.
func (s *stream) findStart() error {
	if s.start == nil {
		return nil
	}
	from, err := s.start()
	if err == nil {
		s.start = nil
		s.reader.StartAt(from)
	}
	return err
}

// parseFilters parses the consumer's filter arguments.
func (s *stream) parseFilters(args field.Table, where string) error {
	if v, ok := args.Get(argUnfiltered); ok {
		s.unfiltered, ok = v.Bool()
		if !ok {
			return refusal.New(refusal.PreconditionFailed, "invalid arg '%s' for %s: {unacceptable_type,%s}",
				argUnfiltered, where, field.TypeName(v.Tag))
		}
	}
	v, ok := args.Get(argFilter)
	if !ok {
		return nil
	}
	if text, ok := v.Str(); ok {
		s.filters = []string{string(text)}
		return nil
	}
	for e := range v.Elements() {
		text, ok := e.Str()
		if !ok || len(s.filters) == maxFilters {
			s.filters = nil
			break
		}
		s.filters = append(s.filters, string(text))
	}
	if len(s.filters) == 0 {
		return refusal.New(refusal.PreconditionFailed, "invalid arg '%s' for %s: a string, or an array of 1 to %d strings",
			argFilter, where, maxFilters)
	}
	return nil
}

// wants reports whether the consumer is to get a record.
func (s *stream) wants(r *record.Record) bool {
	if len(s.filters) == 0 {
		return true
	}
	value, ok := r.Headers.Get(headerFilter)
	return len(value) == 0 && s.unfiltered || ok && slices.Contains(s.filters, string(value))
}

// appendStreamed appends the records that were read, as far as the credit and the consumer's turn
// last. The caller holds the channel's mu.
func (c *Subscription) appendStreamed(b []byte) []byte {
	x := takeDeliveryScratch()
	defer x.release()
	ch, d := c.ch, &x.delivery
	for begin := len(b); c.streamCreditLocked() > 0 && len(b)-begin < streamQuantum && (c.link == nil || c.link.open()); {
		r := c.stream.reader.Take()
		if r == nil {
			break
		}
		c.stream.next = r.Offset + 1
		if !c.stream.wants(r) {
			continue
		}
		x.convert.Read(d, r, c.queue.Name())
		d.Streamed = true
		if c.link == nil {
			c.unacked++
			ch.counted++
			b = c.sendLocked(b, d, ch.unacked.add(delivery{consumer: c, live: true}))
		} else {
			b = c.transferLocked(b, d, queues.LeaseID{})
		}
	}
	return b
}

// streamCreditLocked returns how many more records a stream consumer may get.
func (c *Subscription) streamCreditLocked() int {
	if c.link != nil {
		return c.linkCreditLocked()
	}
	return c.prefetch - c.unacked
}

// streamPositionLocked returns ConsumerInfo.Stream.
func (c *Subscription) streamPositionLocked() *StreamPosition {
	if c.stream == nil || c.stream.next < 0 {
		return nil
	}
	p := &StreamPosition{Next: int64(c.stream.next)}
	if c.link == nil {
		p.Unacked = int64(c.unacked)
	}
	return p
}

// stopStream stops a stream consumer that was removed from its channel.
func (c *Subscription) stopStream() {
	c.stream.reader.Leave()
	c.ch.streamer.add(c)
}
