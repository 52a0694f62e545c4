package productioncheck

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// These checks read the catalog, whose settings include the policies. They therefore give the same result at
// a node that has no replica of an object's shard.

// maxReviewObjects is the number of objects that a finding lists.
const maxReviewObjects = 100

// objectList collects the objects that have one problem.
type objectList struct {
	count int
	first []apitypes.ReviewObject
}

func (l *objectList) add(t *shard.Topic) {
	l.count++
	if l.count <= maxReviewObjects {
		l.first = append(l.first, apitypes.ReviewObject{Vhost: t.Tenant, Name: t.Name})
	}
}

// finding returns nothing for an empty list. The problem follows the number and the singular noun, as in
// "2 queues without a limit".
func (l *objectList) finding(status, noun, problem, advice string) []apitypes.ReviewFinding {
	if l.count == 0 {
		return nil
	}
	if l.count > 1 {
		noun += "s"
	}
	names := make([]string, len(l.first))
	for i, x := range l.first {
		names[i] = strconv.Quote(x.Name)
		if x.Vhost != metadata.DefaultTenant {
			names[i] += fmt.Sprintf(" in vhost %q", x.Vhost)
		}
	}
	text := fmt.Sprintf("%d %s %s: %s", l.count, noun, problem, examples(names, l.count))
	return []apitypes.ReviewFinding{{Status: status, Problem: text, Advice: advice, Count: l.count, Objects: l.first}}
}

func reviewTopics(_ context.Context, r *review) []apitypes.ReviewFinding {
	var topics, streams, hidden objectList
	meta := r.operator.broker.Metadata
	for tenant := range meta.Tenants() {
		o := *r.operator
		o.Tenant = tenant
		for t := range meta.TopicsOf(tenant) {
			s := t.Settings
			followsSource := t.Mirror.Phase.Closed() && !t.Mirror.OwnRetention
			switch {
			case s.Lease != "", apitypes.IsInternalName(t.Name), followsSource:
			case !ops.IsStream(t) && !o.MaySeeSettings(access.Topic, t.Name):
				hidden.add(t)
			case s.Compact, s.Delete && (s.RetentionMs >= 0 || s.RetentionBytes >= 0):
			case t.Definition != nil:
				streams.add(t)
			default:
				topics.add(t)
			}
		}
	}
	return slices.Concat(
		topics.finding(apitypes.ReviewFailed, "topic", "without any limit",
			"set retention.ms or retention.bytes, as in 'polylog topic alter NAME -c retention.ms=604800000'"),
		streams.finding(apitypes.ReviewFailed, "stream", "without any limit but what clients trim",
			"set max-age or max-length-bytes, as in 'polylog policy set keep PATTERN max-age=7D --apply-to streams'"),
		hidden.finding(apitypes.ReviewUnknown, "topic",
			"whose settings you may not see", "run the check as an administrator, or with the right describe-configs"),
	)
}

// queueReview sorts work queues by what they lack.
type queueReview struct{ noTarget, lostTarget, noLimit objectList }

func reviewQueues(ctx context.Context, r *review) (found []apitypes.ReviewFinding) {
	b := r.operator.broker
	consumedTopics := map[string][]*queues.Queue{}
	for _, q := range ops.DeadLetterSources(b) {
		if t := q.Topic(); t != nil && t.Definition == nil {
			consumedTopics[t.Tenant] = append(consumedTopics[t.Tenant], q)
		}
	}
	var x queueReview
	for tenant := range b.Metadata.Tenants() {
		if err := x.addVhost(ctx, b, tenant, consumedTopics[tenant]); err != nil {
			found = unknownFinding(fmt.Sprintf("the queues of vhost %q could not be read: %v", tenant, err), "run the check again")
		}
	}
	return slices.Concat(
		x.noTarget.finding(apitypes.ReviewFailed, "queue", "without a dead-letter target",
			"run 'polylog queue alter NAME dead-letter-target=FAILED delivery-limit=5', or set a policy; otherwise rejected and expired messages are dropped"),
		x.lostTarget.finding(apitypes.ReviewFailed, "queue",
			"whose dead letters reach no queue", "create and bind the target that 'polylog queue describe NAME' shows"),
		x.noLimit.finding(apitypes.ReviewFailed, "queue", "without a delivery limit",
			"run 'polylog queue alter NAME delivery-limit=5', or set a policy with retry-attempts; otherwise a failing message returns forever"),
		found,
	)
}

// addVhost reviews a vhost's queues. The topics that are consumed as queues only make other queues targets.
func (x *queueReview) addVhost(ctx context.Context, b *broker.Broker, tenant string, consumedTopics []*queues.Queue) error {
	routes, err := newDeadLetterRoutes(ctx, b, tenant)
	if err != nil {
		return err
	}
	for _, q := range consumedTopics {
		if s := q.Settings(); s != nil {
			routes.follow("", s)
		}
	}
	var candidates []*shard.Topic
	lists := map[*shard.Topic]*objectList{}
	for t := range b.Metadata.TopicsOf(tenant) {
		if t.Settings.Lease == "" {
			continue
		}
		s, err := lease.DecodeSettings([]byte(t.Settings.Lease))
		if err != nil {
			return fmt.Errorf("the settings of %q: %w", t.Name, err)
		}
		if list := x.listFor(s, routes.follow(t.Name, s) && routes.routesKeptKeys(t.Name, s)); list != nil && isWorkQueue(t) {
			candidates, lists[t] = append(candidates, t), list
		}
	}
	for _, t := range candidates { // only now are all targets known
		if !routes.targets[t.Name] {
			lists[t].add(t)
		}
	}
	return nil
}

// listFor returns the list of the queues that lack what a queue with these settings lacks, or nil.
func (x *queueReview) listFor(s *lease.Settings, reachesTarget bool) *objectList {
	switch {
	case !s.DeadLetter:
		return &x.noTarget
	case !reachesTarget:
		return &x.lostTarget
	case s.DeliveryLimit >= 0 && s.DeliveryLimit != lease.CountOnly, s.ReceiveLimit > 0, s.Retry.Attempts > 0:
		return nil
	case s.MessageTTL >= 0: // it ends the retries too, and a delay queue has no consumer
		return nil
	}
	return &x.noLimit
}

// isWorkQueue leaves out temporary queues, those of federation and subscribers, and copies, whose settings are their source's.
func isWorkQueue(t *shard.Topic) bool {
	d := t.Definition
	return d != nil && !d.Exclusive && !d.AutoDelete && d.Arguments.Text("x-internal-purpose") != "federation" &&
		!ops.IsSubscription(t.Name) && !apitypes.IsInternalName(t.Name) && !t.Mirror.Phase.Closed()
}

// deadLetterRoutes finds the dead-letter targets of one vhost. Unlike DeadLetterQueues it follows all routes between
// exchanges, because a route that it missed would be a false finding.
type deadLetterRoutes struct {
	meta     *metadata.Metadata
	tenant   string
	router   *queues.Router
	bindings map[string][]metadata.Binding // by source
	into     map[string][]metadata.Binding // by destination queue
	reaches  map[deadLetterRoute]bool
	// loops has the first source of a route, if the route leads back to it. It is a target only if the route has another.
	loops map[deadLetterRoute]string
	// targets has the queues that the routes followed so far reach, and those of SNS subscriptions.
	targets map[string]bool
}

type deadLetterRoute struct {
	exchange, key string
	keepKeys      bool
}

func newDeadLetterRoutes(ctx context.Context, b *broker.Broker, tenant string) (*deadLetterRoutes, error) {
	all, err := broker.AwaitValueContext(ctx, func(done func(iter.Seq[metadata.Binding], error)) {
		b.Metadata.Bindings(tenant, func(all iter.Seq[metadata.Binding]) { done(all, nil) })
	})
	if err != nil {
		return nil, err
	}
	r := &deadLetterRoutes{
		meta: b.Metadata, tenant: tenant, router: b.Queues.NewRouter(tenant),
		bindings: map[string][]metadata.Binding{}, reaches: map[deadLetterRoute]bool{}, targets: map[string]bool{},
		into: map[string][]metadata.Binding{}, loops: map[deadLetterRoute]string{},
	}
	r.router.Inside()
	for x := range all {
		r.bindings[x.Source] = append(r.bindings[x.Source], x)
		if !x.ToExchange {
			r.into[x.Destination] = append(r.into[x.Destination], x)
		}
		if name := sns.DeadLetterQueue(tenant, x.Arguments); name != "" {
			r.targets[name] = true
		}
	}
	return r, nil
}

// follow notes the targets of a queue with the given settings, and reports whether it has any.
func (r *deadLetterRoutes) follow(source string, s *lease.Settings) bool {
	if !s.DeadLetter {
		return false
	}
	way := deadLetterRoute{s.DeadLetterExchange, s.DeadLetterKey, s.KeepKeys}
	reaches, known := r.reaches[way]
	if first, loops := r.loops[way]; loops {
		r.targets[first] = true
	}
	if !known {
		names := r.destinations(way)
		for _, name := range names {
			if name == source {
				r.loops[way] = source
			} else {
				r.targets[name] = true
			}
		}
		reaches = len(names) > 0
		r.reaches[way] = reaches
	}
	return reaches
}

// routesKeptKeys is false if a queue's dead letters keep their routing keys, and none of the keys by which a message
// can arrive has a route. Those keys are known only if no exchange other than a direct one leads to the queue.
func (r *deadLetterRoutes) routesKeptKeys(queue string, s *lease.Settings) bool {
	if x := r.meta.Exchange(r.tenant, s.DeadLetterExchange); !s.KeepKeys || x == nil || x.Kind != route.Direct && x.Kind != route.Topic {
		return true
	}
	routed := func(key string) bool {
		return len(r.destinations(deadLetterRoute{exchange: s.DeadLetterExchange, key: key})) > 0
	}
	return routed(queue) || slices.ContainsFunc(r.into[queue], func(b metadata.Binding) bool {
		from := r.meta.Exchange(r.tenant, b.Source)
		return from == nil || from.Kind != route.Direct || routed(b.Key)
	})
}

// destinations returns the queues that a route reaches, or may reach if that depends on the message.
func (r *deadLetterRoutes) destinations(way deadLetterRoute) (names []string) {
	if x := r.meta.Exchange(r.tenant, way.exchange); x != nil && !way.keepKeys && x.Kind != route.Headers {
		routes, _ := r.router.Route([]byte(way.exchange), []byte(way.key), nil) // an exchange that is gone has none
		for _, q := range routes.Queues {
			if t := q.Topic(); t != nil {
				names = append(names, t.Name)
			}
		}
		return names
	}
	seen := map[string]bool{}
	for pending := []string{way.exchange}; len(pending) > 0; pending = pending[1:] {
		x := r.meta.Exchange(r.tenant, pending[0])
		if x == nil || seen[x.Name] {
			continue
		}
		seen[x.Name] = true
		if x.HasAlternate {
			pending = append(pending, x.Alternate)
		}
		for _, to := range r.bindings[x.Name] {
			if to.ToExchange {
				pending = append(pending, to.Destination)
			} else if r.meta.TopicOf(r.tenant, to.Destination) != nil { // an SNS subscription outlives its queue
				names = append(names, to.Destination)
			}
		}
	}
	return names
}
