package ops

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// QueueUse says whether anybody is expected to read a declared queue. A client that takes a message and returns it, as
// an operator does to look at it, is no consumer.
func QueueUse(q *queues.Queue, a *removal.Account) health.Use {
	s := q.Settings()
	return health.Use{
		Paused:   q.IsMirror() || sleeps(q),
		Consumed: q.Usage().Subscribed || q.Stats().Unacked+Settled(a)+a.Removed.Of(removal.DeliveryLimit) > 0,
		Discards: expires(q, a) || s != nil && s.Overflow == lease.DropHead && (s.MaxLength >= 0 || s.MaxBytes >= 0),
	}
}

// sleeps reports whether a queue keeps messages for an absent MQTT or STOMP subscriber.
func sleeps(q *queues.Queue) bool {
	return IsSubscription(q.Name()) && q.Stats().Consumers == 0
}

// IsSubscription reports whether the server has named a queue for one MQTT or STOMP subscriber.
func IsSubscription(queue string) bool {
	return isMQTTQueue(queue) || strings.HasPrefix(queue, "stomp-subscription-")
}

// expires reports whether the messages of a queue have a TTL, their own or the queue's.
func expires(q *queues.Queue, a *removal.Account) bool {
	s := q.Settings()
	return s != nil && s.MessageTTL >= 0 || q.Usage().MessageTTLs || a.Removed.Of(removal.Expired) > 0
}

// Settled counts the messages that consumers have acknowledged or rejected. Unlike a queue's stats, it outlasts a restart.
func Settled(a *removal.Account) int64 { return a.Acknowledged + a.Removed.Of(removal.Rejected) }

// DeadLettered counts the messages that a queue has dead-lettered. Those that have expired in a queue that nobody
// consumes were only delayed.
func DeadLettered(a *removal.Account, u health.Use) (failed, delayed int64) {
	failed = a.Removed.Of(removal.Unknown) // accounts have not always been kept
	for _, x := range a.Removed {
		switch {
		case x.Outcome != removal.DeadLettered || x.Reason == removal.Moved:
		case x.Reason == removal.Expired && !u.Consumed:
			delayed += x.Messages
		default:
			failed += x.Messages
		}
	}
	return failed, delayed
}

// onlyDelays reports whether a queue is a delay queue: its messages wait for their TTL, and none has failed.
func onlyDelays(q *queues.Queue, a *removal.Account) bool {
	u := QueueUse(q, a)
	failed, _ := DeadLettered(a, u)
	return expires(q, a) && !u.Consumed && failed == 0
}

// isMQTTQueue reports whether a queue belongs to an MQTT session. That of a shared subscription is a work queue.
func isMQTTQueue(name string) bool {
	_, ofSession := mqttstore.ClientOfQueue(name)
	return ofSession
}
