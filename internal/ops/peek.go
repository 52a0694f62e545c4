package ops

import (
	"context"
	"slices"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// maxPeekBytes is the total size of message values, in bytes, at which a peek stops.
const maxPeekBytes = 64 << 20

// PeekQueue returns up to limit of a queue's oldest messages that are ready or in flight, or the
// oldest records of a stream, starting at the offset from. It reads the log, and changes nothing. It
// returns fewer messages if memory is short.
func (o *Operator) PeekQueue(ctx context.Context, name string, from record.Offset, limit int) ([]apitypes.Message, error) {
	q, err := o.queue(access.Consume, name)
	if err != nil {
		return nil, err
	}
	if err := catchUp(ctx, q); err != nil {
		return nil, err
	}
	memory := listen.AnswerMemoryOf(ctx)
	if err := memory.Expect(rabbit.MessageSize(q)); err != nil {
		return nil, err
	}
	scan, maxPriority := inspect.Waiting, q.OwnSettings().MaxPriority
	if q.IsStream() {
		scan = inspect.Forward
	}
	list, bytes := []apitypes.Message{}, 0
	var offsets []record.Offset
	log, err := q.Partition().Log()
	if err != nil {
		return nil, err
	}
	err = scan(ctx, q, from, log.LastStable(), func(rec *record.Record, _ int64) (more bool) {
		o.node.Budget().BeforeCopy(len(rec.Value))
		m := describeMessage(rec, maxPriority, memory)
		more = memory.Add(rec.MaxSize(), encodedSize(&m))
		list, offsets, bytes = append(list, m), append(offsets, rec.Offset), bytes+len(rec.Value)
		return more && len(list) < limit && bytes < maxPeekBytes
	})
	if err != nil {
		return nil, err
	}
	if err := o.ReadGuard(name).Check(); err != nil {
		return nil, err
	}
	memory.Add(0, 0) // restores the reservation that the scan reduced when it ended
	inFlight, err := inspect.InFlight(ctx, q, offsets)
	if err != nil {
		return nil, err
	}
	attempts, err := broker.AwaitValueContext(ctx, func(done func([]int32, error)) { q.Attempts(offsets, done) })
	for i, n := range attempts {
		list[i].Attempts, list[i].Redelivered, list[i].InFlight = n, n > 0, queues.Covers(inFlight, offsets[i])
	}
	return list, err
}

// ReadGuard returns the guard for the principal's reads of a topic, queue or stream.
func (o *Operator) ReadGuard(name string) *guard.Guard {
	return guard.New(o.broker.Metadata, func() error { return o.Authorize(access.Consume, access.Topic, name) })
}

func describeMessage(rec *record.Record, maxPriority uint8, memory *listen.AnswerMemory) apitypes.Message {
	describe := func(b []byte) *apitypes.Bytes {
		if !memory.IsLarge(b) {
			return apitypes.BytesOf(b)
		}
		b = slices.Clone(b)
		if utf8.Valid(b) {
			return &apitypes.Bytes{Text: string(memory.Placeholder(b, true))}
		}
		return &apitypes.Bytes{Base64: memory.Placeholder(b, false)}
	}
	m := apitypes.Message{
		Offset: int64(rec.Offset), Timestamp: rec.Timestamp, Key: describe(rec.Key), Value: describe(rec.Value),
		Level: min(deadletter.PriorityOf(rec, 0), maxPriority),
	}
	for key, value := range rec.Headers.All() {
		m.Headers = append(m.Headers, apitypes.Header{Key: string(key), Value: describe(value)})
	}
	return m
}

// encodedSize returns about how many bytes the key, value and headers of a message take in JSON.
func encodedSize(m *apitypes.Message) (n int) {
	add := func(b *apitypes.Bytes) {
		if b != nil {
			n += listen.JSONSize([]byte(b.Text)) + listen.JSONSize(b.Base64)
		}
	}
	add(m.Key)
	add(m.Value)
	for _, h := range m.Headers {
		n += len(h.Key)
		add(h.Value)
	}
	return n
}
