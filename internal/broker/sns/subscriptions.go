package sns

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// ErrFIFOQueue refuses to subscribe a FIFO queue to a standard topic. It wraps ErrInvalidArgument.
var ErrFIFOQueue = refusedParameter("Invalid parameter: Endpoint",
	route.ErrInvalidArgument, "FIFO SQS Queues can not be subscribed to standard SNS topics")

// Subscription is an immutable view of an SNS subscription: the binding of a topic to a queue,
// whichever protocol created it. It is deleted with its topic; see metadata.KeepsSubscriptions for its queue.
type Subscription struct {
	// ID is the UUID that ends the subscription's ARN. It is derived from names, so that it is the
	// same in a mirror and after an import of definitions.
	ID    string
	Topic *Topic
	Queue string

	binding *route.Binding
}

// Attributes returns RawMessageDelivery and the other attributes that were set, in a new map.
func (s *Subscription) Attributes() map[string]string {
	all := map[string]string{}
	maps.Copy(all, s.binding.Arguments.SNSAttributes())
	all[route.RawMessageDelivery] = strconv.FormatBool(!s.binding.Wrapped)
	return all
}

// Subscriptions returns a topic's subscriptions, oldest first. It takes no lock.
func (x *Service) Subscriptions(t *Topic) (all []Subscription) {
	type ends struct{ queue, key string }
	earlier := map[ends]int{} // AMQP can bind a queue several times, with different arguments
	bindings := x.node.Routes.Snapshot().BindingsFrom(t.ID)
	for b := range btree.All(bindings) {
		if queue := x.meta.QueueOf(b); queue != "" {
			all = append(all, newSubscription(t, queue, b, earlier[ends{queue, b.Key}]))
			earlier[ends{queue, b.Key}]++
		}
	}
	return all
}

// newSubscription describes a binding, given the number of older ones with the same ends and key.
func newSubscription(t *Topic, queue string, b *route.Binding, older int) Subscription {
	id := uuid.NewSHA1(uuid.Nil, fmt.Appendf(nil, "%q %q %q %d", t.Name, queue, b.Key, older))
	return Subscription{ID: id.String(), Topic: t, Queue: queue, binding: b}
}

// Subscription returns a topic's subscription, nil if none has this id. It takes no lock.
func (x *Service) Subscription(t *Topic, id string) *Subscription {
	for _, s := range x.Subscriptions(t) {
		if s.ID == id {
			return &s
		}
	}
	return nil
}

// Subscribe subscribes an SQS queue of the topic's tenant. Delivery is wrapped unless the attributes,
// which have Amazon's names, say otherwise. An existing subscription stays as it is, and must have
// the given attributes, or the error wraps ErrNotEquivalent. Other errors: ErrUnknownExchange,
// ErrUnknownQueue, ErrInvalidArgument, ErrLocked, ErrPolicy.
func (x *Service) Subscribe(client shard.Client, t *Topic, queue string, attributes map[string]string, done func(*Subscription, error)) {
	x.subscribeQueue(client, t, queue, attributes, false, done)
}

// SubscribeEndpoint is Subscribe, except that the queue need not exist yet.
func (x *Service) SubscribeEndpoint(
	client shard.Client, t *Topic, queue string, attributes map[string]string, done func(*Subscription, error),
) {
	x.subscribeQueue(client, t, queue, attributes, true, done)
}

func (x *Service) subscribeQueue(
	client shard.Client,
	t *Topic,
	queue string,
	attributes map[string]string,
	mayWait bool,
	done func(*Subscription, error),
) {
	asked, err := subscriptionRules.parse(attributes)
	if err != nil {
		done(nil, err)
		return
	}
	all := maps.Clone(asked)
	all[route.RawMessageDelivery] = cmp.Or(all[route.RawMessageDelivery], "false")
	e := route.Ends{Tenant: t.Tenant, Source: t.Name, Destination: queue, Arguments: route.Table(nil).WithSNSAttributes(all)}
	x.subscribe(client, &subscribing{
		wanted: route.PutSubscription{Ends: e, Author: authorOf(client)}, mayWait: mayWait, throughSNS: true,
		repeats: func(b *route.Binding) error { return repeatsSubscribe(asked, b) },
	}, func(b *route.Binding, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(new(newSubscription(t, queue, b, 0)), nil)
	})
}

// CheckEndpoint returns nil if SQS serves a queue or topic, and otherwise an error that wraps
// ErrInvalidArgument. A topic's definition may be nil.
func CheckEndpoint(name string, definition *route.Queue, partitions int) error {
	what := "is a stream or a transient queue"
	if partitions > 1 {
		what = "has several partitions"
	} else if definition == nil || definition.UsableBySQS() {
		return nil
	}
	return refusedParameter("Endpoint", route.ErrInvalidArgument, "%.300q %s, which SQS does not serve; bind it through AMQP", name, what)
}

// repeatsSubscribe returns nil if a Subscribe with the given attributes may return an existing binding.
// A binding of AMQP is raw although no request said so, and must not pass for the default, wrapped one.
func repeatsSubscribe(asked map[string]string, b *route.Binding) error {
	if asked[route.RawMessageDelivery] == "" && b.Arguments.SNSAttribute(route.RawMessageDelivery) == "" {
		return refusedParameter("Attributes", route.ErrNotEquivalent,
			"Subscription already exists with different attributes: an AMQP binding delivers to this queue raw; ask for raw delivery, or change that subscription")
	}
	return sameSubscription(asked, b)
}

// Bind implements metadata.SNS.
func (x Hooks) Bind(client shard.Client, b *metadata.Binding, by uint64, exactly bool, done func(error)) {
	asked, err := subscriptionRules.parse(b.Arguments.SNSAttributes())
	if err != nil {
		done(err)
		return
	}
	wanted := route.PutSubscription{Ends: b.Ends(), Author: authorOf(client)}
	if exactly {
		asked, wanted.Author, wanted.ByName = subscriptionRules.complete(asked), b.Author, b.ByName
	}
	r := &subscribing{wanted: wanted, session: by, repeats: func(b *route.Binding) error { return sameSubscription(asked, b) }}
	x.subscribe(client, r, func(_ *route.Binding, err error) { done(err) })
}

// ForBinding implements metadata.SNS. Bind and Unbind compare all arguments, so they would miss a subscription whose
// attributes have been changed.
func (x Hooks) ForBinding(cmd route.Command, e route.Ends) (proposed, guarded route.Command, unsuitable error) {
	source := x.group.Routes().Snapshot().Exchange(e.Tenant, e.Source)
	if e.ToExchange || !metadata.IsSNSTopic(source) {
		return cmd, cmd, nil
	}
	if _, binds := cmd.(*route.Bind); binds {
		if t := x.group.Catalog().Lookup(e.Tenant, e.Destination); t != nil {
			unsuitable = checkFIFOTarget(source, t.Name, len(t.Partitions))
		}
		return &route.Subscribe{Ends: e}, cmd, unsuitable
	}
	old := route.FindSubscriptionOf(x.subscriptionsOf(&e), e.Key, e.Arguments)
	if old == nil { // applying cmd reports a missing queue
		return cmd, cmd, nil
	}
	e.Arguments = old.Arguments
	return &route.DeleteBinding{Number: old.Number}, &route.Unbind{Ends: e}, nil
}

// CheckPlain implements metadata.SNS.
func (Hooks) CheckPlain(b *route.Binding) error {
	return sameSubscription(subscriptionRules.complete(nil), b)
}

func sameSubscription(asked map[string]string, b *route.Binding) error {
	if name := subscriptionRules.differing(asked, b.Arguments); name != "" {
		return refusedParameter("Attributes", route.ErrNotEquivalent, "Subscription already exists with different attributes: %s", name)
	}
	return nil
}

// checkSubscription returns nil if a subscription may be created, or may replace the binding old.
// by is the caller's session, as in Bind. Only the metadata group's loop calls it.
func (x *Service) checkSubscription(c *route.PutSubscription, old *route.Binding, by uint64) error {
	source := x.group.Routes().Snapshot().Exchange(c.Tenant, c.Source)
	switch {
	case source == nil:
		return &route.NotFoundError{What: "exchange", Name: c.Source, Tenant: c.Tenant}
	case asTopic(source) == nil || c.ToExchange:
		return invalid("x-sns- arguments are for the binding of a queue to an SNS topic")
	}
	if err := cmp.Or(x.checkSubscribedQueue(c, source, old == nil, by), checkSize(c.Arguments)); err != nil {
		return err
	}
	filter, err := route.CompileFilter(c.Arguments.SNSAttribute(route.FilterPolicy), c.Arguments.SNSAttribute(route.FilterPolicyScope))
	if err != nil {
		return invalid("%v", err)
	}
	return x.roomInTopic(source, x.subscriptionsOf(&c.Ends), filter != nil)
}

// checkSubscribedQueue is the part of checkSubscription about the queue. One that goes by name is checked
// when a message is routed.
func (x *Service) checkSubscribedQueue(c *route.PutSubscription, source *route.Exchange, isNew bool, by uint64) error {
	to := x.group.Catalog().Lookup(c.Tenant, c.Destination)
	switch {
	case c.ByName && (c.Destination == "" || len(c.Destination) > route.MaxNameLen || !sqsmessage.IsText([]byte(c.Destination))):
		return refusedParameter("Endpoint", route.ErrInvalidArgument, "a queue's name has 1 to %d bytes of text", route.MaxNameLen)
	case c.ByName:
		return nil
	case to == nil:
		return &route.NotFoundError{What: "queue", Name: c.Destination, Tenant: c.Tenant}
	}
	if err := metadata.DefinitionOf(to).MayUse(x.group.Owner(by), c.Tenant, c.Destination); err != nil {
		return err
	}
	if s, err := lease.DecodeSettings(to.Lease); err == nil && s.Grouped && !source.FIFO && isNew {
		return ErrFIFOQueue
	}
	return checkFIFOTarget(source, to.Name, len(to.Partitions))
}

// roomInTopic returns nil if a topic's limits allow a subscription of a queue, which has the bindings own, beside
// those of other queues. Concurrent requests may exceed the limits by their number.
func (x *Service) roomInTopic(t *route.Exchange, own []*route.Binding, filtered bool) error {
	if !filtered && !t.FIFO {
		return nil
	}
	others, filters, bindings := 0, 0, x.group.Routes().BindingsFrom(t.ID)
	for b := range btree.All(bindings) {
		if slices.Contains(own, b) {
			continue
		}
		others++
		if b.Filter != nil {
			filters++
		}
	}
	switch {
	case filtered && filters >= maxFilterPolicies:
		return ErrTooManyFilters
	case t.FIFO && others >= maxFIFOSubscriptions:
		return &refusal{fmt.Sprintf("a FIFO topic has at most %d subscriptions", maxFIFOSubscriptions), topic.ErrTooMany}
	}
	return nil
}

// AlterSubscription replaces the given attributes of a subscription; the value "" resets one. Every
// message is routed by either the old or the new attributes. Errors: ErrUnknownSubscription,
// ErrInvalidArgument, ErrLocked, ErrTooManyFilters, ErrMirrored.
func (x *Service) AlterSubscription(client shard.Client, s *Subscription, attributes map[string]string, done func(error)) {
	changed, err := subscriptionRules.parse(attributes)
	if err != nil {
		done(err)
		return
	}
	if value, ok := changed[route.RawMessageDelivery]; ok && value == "" {
		changed[route.RawMessageDelivery] = "false"
	}
	x.alterRoute(client, func() (route.Command, error) {
		b, e, err := x.changeable(client, s)
		if err != nil {
			return nil, err
		}
		all := (&Subscription{binding: b}).Attributes()
		before := b.Arguments.WithSNSAttributes(all)
		maps.Copy(all, changed)
		e.Arguments = b.Arguments.WithSNSAttributes(all)
		if bytes.Equal(e.Arguments, before) {
			return nil, nil //nolint:nilnil // no command is no error
		}
		c := &route.PutSubscription{Ends: e, Author: authorOf(client), ByName: b.Queue != ""}
		return replacement(b, c), x.checkSubscription(c, b, 0)
	}, done)
}

// CopySubscription gives an existing subscription the SNS attributes in the arguments of b and no
// others, and its Author and ByName. It is for mirrors. Errors are those of AlterSubscription.
func (x *Service) CopySubscription(b *metadata.Binding, done func(error)) {
	if _, err := subscriptionRules.parse(b.Arguments.SNSAttributes()); err != nil {
		done(err)
		return
	}
	x.alterRoute(shard.NoClient, func() (route.Command, error) {
		c := &route.PutSubscription{Ends: b.Ends(), Author: b.Author, ByName: b.ByName}
		old := route.FindSubscriptionOf(x.subscriptionsOf(&c.Ends), c.Key, c.Arguments)
		if old == nil {
			return nil, route.ErrUnknownBinding
		}
		if to := x.group.Catalog().Lookup(c.Tenant, c.Destination); old.Queue != "" && (to == nil || to.Mirror.Job == 0) {
			c.ByName = true // the source's queue has no copy here
		}
		return replacement(old, c), x.checkSubscription(c, old, 0)
	}, done)
}

// Unsubscribe deletes a subscription. Errors: ErrUnknownSubscription, ErrLocked, ErrMirrored.
func (x *Service) Unsubscribe(client shard.Client, s *Subscription, done func(error)) {
	x.alterRoute(client, func() (route.Command, error) {
		_, _, err := x.changeable(client, s)
		return &route.DeleteBinding{Number: s.binding.Number}, err
	}, done)
}

// changeable returns a subscription's present binding, if the client may change it. Only the metadata
// group's loop calls it.
func (x *Service) changeable(client shard.Client, s *Subscription) (*route.Binding, route.Ends, error) {
	b, to := x.group.Routes().Binding(s.binding.Number), x.group.Catalog().Lookup(s.Topic.Tenant, s.Queue)
	if b == nil || to == nil && b.Queue == "" {
		return nil, route.Ends{}, route.ErrUnknownBinding
	}
	e := route.Ends{Tenant: s.Topic.Tenant, Source: s.Topic.Name, Destination: s.Queue, Key: b.Key, Arguments: b.Arguments}
	var locked error
	if b.Queue == "" {
		locked = metadata.DefinitionOf(to).MayUse(x.group.Owner(0), e.Tenant, e.Destination)
	}
	return b, e, cmp.Or(locked, x.meta.CopyRefusal(client, &route.Unbind{Ends: e}))
}
