package queues

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// A dead letter without a target is dropped and counted as undeliverable. With the strategy at-least-once it
// waits in its queue instead, like one that a target refuses.

// errNoTarget is why an at-least-once dead letter waits.
var errNoTarget = errors.New("it has no target")

// errTargetDeleted repeats a transfer whose dead letters must not be dropped.
var errTargetDeleted = errors.New("a target has been deleted")

// undeliverableLogInterval is the least time between two warnings about one queue's dropped dead letters.
const undeliverableLogInterval = time.Minute

// AtLeastOnce reports whether the queue keeps a dead letter that has no target.
func (q *Queue) AtLeastOnce() bool {
	s := q.Settings()
	return s != nil && q.atLeastOnce(s)
}

// atLeastOnce is AtLeastOnce under the given settings. As in RabbitMQ, the argument overrides a policy. It is
// read from the declaration, so that it also holds for the queues of earlier releases.
func (q *Queue) atLeastOnce(s *lease.Settings) bool {
	if d := q.Definition(); d != nil {
		if strategy := d.Arguments.Text("x-dead-letter-strategy"); strategy != "" {
			return s.DeadLetter && strategy == "at-least-once"
		}
	}
	return s.DeadLetter && s.AtLeastOnce
}

// withoutTarget returns why a dead letter has to wait, or nil if it may be dropped. problem describes the exchange.
func (q *Queue) withoutTarget(s *lease.Settings, problem string) error {
	if !q.atLeastOnce(s) {
		return nil
	}
	return fmt.Errorf("%w: the dead-letter exchange %q %s; create and bind the target", errNoTarget, s.DeadLetterExchange, problem)
}

// logUndeliverable warns if a transfer has dropped dead letters.
func (d *dispatcher) logUndeliverable(deliveries []lease.Delivery) {
	now := d.q.clock.Mono()
	if !slices.Contains(deliveries, lease.Delivery{Outcome: removal.Undeliverable}) ||
		d.undeliverableLogged != 0 && now-d.undeliverableLogged < undeliverableLogInterval {
		return
	}
	d.undeliverableLogged = now
	d.q.log.Warn("dead letters without a target were dropped; create the target, or set the dead-letter strategy at-least-once",
		"tenant", d.queue.Tenant(), "queue", d.queue.Name(), "exchange", d.Set().Settings().DeadLetterExchange)
}
