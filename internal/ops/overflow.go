package ops

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Overflow says what a full queue does with each new message.
type Overflow struct {
	Harm apitypes.Harm
	// Effect completes a sentence that begins with "it".
	Effect string
}

// OverflowOf reports whether a queue has reached its max length, in messages or bytes, and what follows. A
// queue that asks for drop-head does not count as full. It may wait for the metadata group's loop.
func OverflowOf(ctx context.Context, b *broker.Broker, q *queues.Queue, stats queues.QueueStats) (o Overflow, full bool) {
	s := q.Settings()
	if s == nil || q.IsStream() || q.IsMirror() || !isFull(s, stats) {
		return o, false
	}
	switch {
	case s.Overflow != lease.DropHead:
		return Overflow{Harm: apitypes.HarmStopped, Effect: "refuses new messages"}, true
	case AsksForDropHead(ctx, b, q):
		return o, false
	case s.DeadLetter:
		return Overflow{Harm: apitypes.HarmStopped, Effect: "dead-letters its oldest message for each new one"}, true
	}
	return Overflow{Harm: apitypes.HarmLoss, Effect: "drops its oldest message for each new one"}, true
}

// AsksForDropHead reports whether a queue's arguments or policies name drop-head. Since that is the default,
// naming it says that the drops are expected. So are those of an MQTT subscription with QoS 0.
func AsksForDropHead(ctx context.Context, b *broker.Broker, q *queues.Queue) bool {
	const dropHead = "drop-head"
	t := q.Topic()
	if t == nil || t.Definition == nil {
		return false
	}
	_, bounded := t.Definition.Arguments.Lookup("x-max-length")
	if t.Definition.Arguments.Text("x-overflow") == dropHead || bounded && isMQTTQueue(t.Name) {
		return true
	}
	policies, _ := broker.AwaitValueContext(ctx, func(done func([]*metadata.Policy, error)) { // without an answer the queue is reported
		b.Metadata.PoliciesOf([]*shard.Topic{t}, func(user, operator []*metadata.Policy) { done(slices.Concat(user, operator), nil) })
	})
	return slices.ContainsFunc(policies, func(p *metadata.Policy) bool { return p != nil && p.Definition.Text("overflow") == dropHead })
}

// isFull estimates the bytes of the ready messages from the average size, since the stats have only the total.
func isFull(s *queues.QueueSettings, stats queues.QueueStats) bool {
	if stats.Ready <= 0 {
		return false
	}
	average := float64(stats.Bytes) / float64(stats.Held())
	bytes := average * float64(stats.Ready)
	overBytes := bytes >= float64(s.MaxBytes)
	if s.Overflow == lease.DropHead { // such a queue stays below its limit
		overBytes = bytes+average > float64(s.MaxBytes)
	}
	return s.MaxLength >= 0 && stats.Ready >= s.MaxLength || s.MaxBytes >= 0 && overBytes
}
