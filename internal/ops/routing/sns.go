package routing

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func describeSubscription(s *sns.Subscription) apitypes.Subscription {
	return apitypes.Subscription{ID: s.ID, Queue: s.Queue, Attributes: s.Attributes()}
}

func (o *Operator) describeSNSTopic(t *sns.Topic, withSubscriptions bool) apitypes.SNSTopic {
	all := o.broker.SNS.Subscriptions(t)
	d := apitypes.SNSTopic{
		Tenant:            o.Tenant,
		Name:              t.Name,
		FIFO:              t.FIFO,
		Attributes:        t.Attributes(),
		Tags:              t.Tags(),
		SubscriptionCount: len(all),
	}
	if err := o.broker.SNS.CheckProtected(t); err != nil {
		d.Warnings = []string{"SNS clients are refused: " + err.Error()}
	}
	d.Unroutable, d.Warnings = o.Unroutable(t.Name), append(d.Warnings, o.broker.Metadata.ExchangeWarnings(t.Exchange)...)
	if withSubscriptions {
		d.Exchanges = o.broker.Metadata.BoundExchanges(t.Exchange)
	}
	for i := 0; withSubscriptions && i < len(all); i++ {
		d.Subscriptions = append(d.Subscriptions, describeSubscription(&all[i]))
		for _, w := range o.broker.SNS.SubscriptionWarnings(&all[i]) {
			d.Warnings = append(d.Warnings, "in the subscription of '"+all[i].Queue+"', "+w)
		}
	}
	return d
}

// SNSTopics lists the SNS topics that the principal may describe, without their subscriptions.
func (o *Operator) SNSTopics() []apitypes.SNSTopic {
	list := []apitypes.SNSTopic{}
	for _, t := range o.broker.SNS.Topics(o.Tenant) {
		if o.Authorize(access.Describe, access.Exchange, t.Name) == nil {
			list = append(list, o.describeSNSTopic(t, false))
		}
	}
	return list
}

// snsTopic checks a permission on an SNS topic, and returns the topic.
func (o *Operator) snsTopic(need access.Action, name string) (*sns.Topic, error) {
	t := o.broker.SNS.Topic(o.Tenant, name) // first, since denials apply only once the topic exists
	if err := o.Authorize(need, access.Exchange, name); err != nil {
		return nil, err
	}
	if t == nil {
		return nil, ops.Errorf(ops.NotFound, "no SNS topic '%s' in vhost '%s'", name, o.Tenant)
	}
	return t, nil
}

// SNSTopic describes an SNS topic with its subscriptions.
func (o *Operator) SNSTopic(name string) (apitypes.SNSTopic, error) {
	t, err := o.snsTopic(access.Describe, name)
	if err != nil {
		return apitypes.SNSTopic{}, err
	}
	return o.describeSNSTopic(t, true), nil
}

// SNSTopicSpec returns the specification of a new SNS topic. Unlike SNS's clients, an operator
// need not set FifoTopic for a name that ends in ".fifo".
func SNSTopicSpec(tenant, name string, n apitypes.NewSNSTopic) *sns.TopicSpec {
	attributes := map[string]string{}
	if strings.HasSuffix(name, ".fifo") {
		attributes["FifoTopic"] = "true"
	}
	maps.Copy(attributes, n.Attributes)
	return &sns.TopicSpec{Tenant: tenant, Name: name, Attributes: attributes, Tags: n.Tags}
}

// CreateSNSTopic creates an SNS topic. If an equivalent one exists, created is false; one that
// differs is a Conflict.
func (o *Operator) CreateSNSTopic(ctx context.Context, name string, n apitypes.NewSNSTopic) (created bool, err error) {
	topic := access.Resource{Tenant: o.Tenant, Type: access.Exchange, Name: name, Naming: access.SNSName}
	if err := o.AuthorizeRight(access.Right{Action: access.Create, Resource: topic}); err != nil {
		return false, err
	}
	return ops.NewDefiner(o.broker, o.UserClient(ctx)).CreateSNSTopic(ctx, SNSTopicSpec(o.Tenant, name, n))
}

// AlterSNSTopic changes an SNS topic's attributes and tags.
func (o *Operator) AlterSNSTopic(ctx context.Context, name string, c apitypes.SNSTopicChange) error {
	t, err := o.snsTopic(access.Alter, name)
	if err == nil && o.RequireAdministrator() != nil { // the first attribute makes SNS trust the exchange's bindings
		err = o.broker.SNS.CheckProtected(t)
	}
	if err != nil {
		return err
	}
	if len(c.Attributes)+len(c.Tags)+len(c.Untag) == 0 {
		return ops.Errorf(ops.Invalid, "nothing to change: give an attribute or a tag")
	}
	change := &sns.TopicChange{Attributes: c.Attributes, Tags: c.Tags, Untag: c.Untag}
	return broker.AwaitContext(ctx, func(done func(error)) { o.broker.SNS.AlterTopic(o.UserClient(ctx), t, change, done) })
}

// DeleteSNSTopic deletes an SNS topic with its subscriptions. Their queues stay.
func (o *Operator) DeleteSNSTopic(ctx context.Context, name string) error {
	t, err := o.snsTopic(access.Delete, name)
	if err != nil {
		return err
	}
	return broker.AwaitContext(ctx, func(done func(error)) { o.broker.SNS.DeleteTopic(o.UserClient(ctx), t, done) })
}

// Subscribe subscribes a queue to an SNS topic. An equivalent subscription is not an error; one
// that differs is a Conflict. It needs the same permissions as Bind.
func (o *Operator) Subscribe(ctx context.Context, topic string, n apitypes.NewSubscription) (apitypes.Subscription, error) {
	t, err := o.snsTopic(access.Consume, topic)
	if err = cmp.Or(err, o.Authorize(access.Produce, access.Topic, n.Queue)); err != nil {
		return apitypes.Subscription{}, err
	}
	if err := o.broker.SNS.CheckProtected(t); err != nil {
		return apitypes.Subscription{}, err
	}
	s, err := broker.AwaitValueContext(ctx, func(done func(*sns.Subscription, error)) {
		o.broker.SNS.Subscribe(o.UserClient(ctx), t, n.Queue, n.Attributes, done)
	})
	if err != nil {
		return apitypes.Subscription{}, err
	}
	return describeSubscription(s), nil
}

// subscription finds a subscription by its id or its queue's name, and checks the permissions to
// change it.
func (o *Operator) subscription(topic, idOrQueue string) (*sns.Subscription, error) {
	t, err := o.snsTopic(access.Consume, topic)
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(o.broker.SNS.Subscriptions(t), func(s sns.Subscription) bool {
		return s.ID != idOrQueue && s.Queue != idOrQueue
	})
	switch len(found) {
	case 0:
		return nil, ops.Errorf(ops.NotFound, "the SNS topic '%s' has no subscription with the id or queue '%s'", topic, idOrQueue)
	case 1:
		return &found[0], o.Authorize(access.Produce, access.Topic, found[0].Queue)
	}
	return nil, ops.Errorf(ops.Conflict, "the queue '%s' has %d subscriptions to '%s': give the id of one", idOrQueue, len(found), topic)
}

// AlterSubscription changes the attributes of the subscription that has the given id or queue.
// The subscription keeps its id, and misses no message.
func (o *Operator) AlterSubscription(ctx context.Context, topic, idOrQueue string, c apitypes.SubscriptionChange) error {
	s, err := o.subscription(topic, idOrQueue)
	if err != nil {
		return err
	}
	if len(c.Attributes) == 0 {
		return ops.Errorf(ops.Invalid, "nothing to change: give the delivery, the filter or its scope")
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		o.broker.SNS.AlterSubscription(o.UserClient(ctx), s, c.Attributes, done)
	})
}

// Unsubscribe deletes the subscription that has the given id or queue.
func (o *Operator) Unsubscribe(ctx context.Context, topic, idOrQueue string) error {
	s, err := o.subscription(topic, idOrQueue)
	if err != nil {
		return err
	}
	return broker.AwaitContext(ctx, func(done func(error)) { o.broker.SNS.Unsubscribe(o.UserClient(ctx), s, done) })
}
