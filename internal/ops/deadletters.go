package ops

import (
	"context"
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// DeadLetterQueues returns each queue that dead letters go to, with the queues that they
// come from.
func DeadLetterQueues(ctx context.Context, b *broker.Broker) map[*queues.Queue][]*queues.Queue {
	type way struct {
		exchange, key string
		keepKeys      bool
	}
	found := map[*queues.Queue][]*queues.Queue{}
	for tenant := range b.Metadata.Tenants() {
		router := b.Queues.NewRouter(tenant)
		router.Inside()
		known := map[way][]*queues.Queue{}
		for q := range b.ListQueues(tenant) {
			s := q.Settings()
			if s == nil || !s.DeadLetter {
				continue
			}
			w := way{s.DeadLetterExchange, s.DeadLetterKey, s.KeepKeys}
			if _, ok := known[w]; !ok {
				known[w] = deadLetterTargets(ctx, b, router, tenant, s)
			}
			for _, to := range known[w] {
				found[to] = append(found[to], q)
			}
		}
	}
	return found
}

// deadLetterTargets returns the queues that receive the dead letters of a queue with the
// settings s. If dead letters keep their routing keys, any queue reachable from the dead-letter
// exchange may receive them.
func deadLetterTargets(ctx context.Context, b *broker.Broker, r *queues.Router, tenant string, s *queues.QueueSettings) []*queues.Queue {
	if !s.KeepKeys {
		routes, err := r.Route([]byte(s.DeadLetterExchange), []byte(s.DeadLetterKey), nil)
		if err != nil {
			return nil // the exchange is gone
		}
		return slices.Clone(routes.Queues)
	}
	if s.DeadLetterExchange == "" {
		return nil // the default exchange routes the dead letters back to their source queue
	}
	bindings, err := broker.AwaitValueContext(ctx, func(done func(iter.Seq[metadata.Binding], error)) {
		b.Metadata.BindingsFrom(tenant, s.DeadLetterExchange, func(all iter.Seq[metadata.Binding]) { done(all, nil) })
	})
	if err != nil {
		return nil
	}
	var all []*queues.Queue
	seen := map[*queues.Queue]bool{}
	for x := range bindings {
		if q := b.Queue(tenant, x.Destination); q != nil && !x.ToExchange && !seen[q] {
			seen[q], all = true, append(all, q)
		}
	}
	return all
}

// ParkingQueues returns the final dead-letter queues, where messages wait for an operator.
// Queues that have a dead-letter target themselves are omitted: they are steps of a retry loop.
// A queue that is its own target, as under a policy for all queues, is no such step.
// A queue that only delay queues feed is a work queue, and is omitted too.
func ParkingQueues(ctx context.Context, b *broker.Broker) (final []*queues.Queue) {
	sourcesOf := DeadLetterQueues(ctx, b)
	delays := delayQueues(ctx, b, sourcesOf)
	for q, sources := range sourcesOf {
		s, fails := q.Settings(), slices.ContainsFunc(sources, func(from *queues.Queue) bool { return !delays[from] })
		if fails && (s == nil || !s.DeadLetter || slices.Contains(sources, q)) {
			final = append(final, q)
		}
	}
	return final
}

// delayQueues returns the delay queues among the sources of dead letters. It omits those whose shards do not answer.
func delayQueues(ctx context.Context, b *broker.Broker, sourcesOf map[*queues.Queue][]*queues.Queue) map[*queues.Queue]bool {
	var parts []*shard.Partition
	delays := map[*queues.Queue]bool{}
	for _, sources := range sourcesOf {
		for _, q := range sources {
			if !q.Usage().Subscribed {
				parts = append(parts, q.Partition())
			}
		}
	}
	ctx, cancel := b.WithTimeout(ctx, RefreshTimeout)
	defer cancel()
	accounts, _ := AwaitAccounts(ctx, b, parts, shard.CountsOnly)
	for i, a := range accounts {
		q := b.QueueOf(parts[i])
		delays[q] = a.Queue != nil && onlyDelays(q, a.Queue)
	}
	return delays
}

// MissingTarget describes a queue's dead-letter target, such as "queue 'failed'", if it does not exist. Otherwise it
// returns "". The target of a mirror's copy does not count, since nothing is dead-lettered before the copy opens.
func MissingTarget(b *broker.Broker, q *queues.Queue) string {
	s := q.Settings()
	if s == nil { // this node has no replica, and knows only the declaration
		s = new(q.OwnSettings())
	}
	switch {
	case !s.DeadLetter || q.IsMirror():
	case s.DeadLetterExchange != "":
		if b.Metadata.Exchange(q.Tenant(), s.DeadLetterExchange) == nil {
			return "exchange '" + s.DeadLetterExchange + "'"
		}
	case !s.KeepKeys && b.Metadata.TopicOf(q.Tenant(), s.DeadLetterKey) == nil:
		return "queue '" + s.DeadLetterKey + "'"
	}
	return ""
}

// FateOfDeadLetters says what happens to the dead letters of a queue whose target is missing.
func FateOfDeadLetters(q *queues.Queue) string {
	if q.OwnSettings().ReceiveLimit > 0 {
		return "messages are delivered again and again until you create it"
	}
	if q.AtLeastOnce() {
		return "dead letters wait in the queue until you create it"
	}
	return "dead letters are dropped until you create it"
}

// DeadLetterSources returns the queues, and the partitions consumed as queues, that have a dead-letter target.
func DeadLetterSources(b *broker.Broker) (all []*queues.Queue) {
	for tenant := range b.Metadata.Tenants() {
		for t := range b.Metadata.TopicsOf(tenant) {
			for _, q := range b.QueuesOf(tenant, t.Name) {
				if s := q.Settings(); s != nil && s.DeadLetter {
					all = append(all, q)
				}
			}
		}
	}
	return all
}

// authorizeDeadLettering requires what AMQP requires to declare a queue with the settings s. A
// target that is a queue is reached through the default exchange.
func (o *Operator) authorizeDeadLettering(queue string, s *queues.QueueSettings) error {
	return o.RequireRights(metadata.DeadLetterNeeds(o.Tenant, queue, s))
}

// authorizeRedrivePolicy requires what SQS requires to set the attributes of a queue, if they
// include a redrive policy.
func (o *Operator) authorizeRedrivePolicy(queue string, attributes map[string]string) error {
	text := attributes[redrivePolicyName]
	if text == "" {
		return nil
	}
	var policy struct {
		Target string `json:"deadLetterTargetArn"`
	}
	err := json.Unmarshal([]byte(text), &policy)
	arn := strings.SplitN(policy.Target, ":", 6)
	if err != nil || len(arn) != 6 {
		return Errorf(Invalid, "%s must be a JSON object whose deadLetterTargetArn is the ARN of a queue", redrivePolicyName)
	}
	return o.RequireRights(access.Route(o.right(access.Consume, access.Topic, queue).Resource, o.right(access.Produce, access.Topic, arn[5])))
}
