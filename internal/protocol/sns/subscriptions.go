package sns

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// protocolSQS is the only protocol by which messages are delivered.
const protocolSQS = "sqs"

func (r *request) subscribe(in *subscribeInput) (*onSubscription, error) {
	if !strings.EqualFold(in.Protocol, protocolSQS) {
		return nil, invalid("Protocol: this server delivers only to SQS queues, with the protocol sqs, and not by %.40q", in.Protocol)
	}
	tenant, queue, ok := parseEndpoint(in.Endpoint)
	switch {
	case !ok:
		return nil, invalid("SQS endpoint ARN")
	case tenant != r.topic.Tenant:
		return nil, invalid("Endpoint: the queue must belong to the topic's account, %s", aws.AccountOf(r.topic.Tenant))
	}
	if err := r.mayChangeSubscription(queue); err != nil {
		return nil, err
	}
	if !strings.HasPrefix(in.Endpoint, "arn:") {
		if err := r.tolerate("Amazon refuses a queue's URL as the endpoint; give its ARN", invalid("SQS endpoint ARN")); err != nil {
			return nil, err
		}
	}
	attributes := mapOf(in.Attributes)
	if err := r.tolerateRedrive(queue, attributes[route.RedrivePolicy]); err != nil {
		return nil, err
	}
	s, err := broker.AwaitValue(func(done func(*sns.Subscription, error)) {
		r.Broker.SNS.SubscribeEndpoint(metadata.ClientFor(r.Caller, r.Call), r.topic, queue, attributes, done)
	})
	if err != nil {
		return nil, err
	}
	return &onSubscription{r.describe(s).SubscriptionARN}, nil
}

// parseEndpoint returns the queue that an ARN names, or a queue's URL, which some scripts pass.
func parseEndpoint(text string) (tenant, queue string, ok bool) {
	if u, err := url.Parse(text); err == nil && u.Host != "" {
		parts := strings.Split(strings.Trim(u.Path, "/"), "/")
		if n := len(parts); n >= 2 {
			return aws.TenantOf(parts[n-2]), parts[n-1], true
		}
	}
	return sqsmessage.ParseARN("sqs", text)
}

// mayChangeSubscription returns nil if a caller who may read the request's topic may also decide
// what it writes to a queue. These are the permissions of AMQP's queue.bind.
func (r *request) mayChangeSubscription(queue string) error {
	if err := r.allowed(access.Produce, access.Resource{Tenant: r.topic.Tenant, Type: access.Topic, Name: queue}); err != nil {
		return err
	}
	return r.Changes(topicResource(r.topic.Tenant, r.topic.Name))
}

// unsubscribe succeeds if the subscription does not exist, as Amazon's does.
func (r *request) unsubscribe(in *onSubscription) (*none, error) {
	err := r.findSubscription(in.SubscriptionARN, access.Consume)
	if err == nil {
		err = r.mayChangeSubscription(r.subscription.Queue)
	}
	if err == nil {
		err = broker.Await(func(done func(error)) { r.Broker.SNS.Unsubscribe(r.Call, r.subscription, done) })
	}
	if err != nil {
		return r.unlessMissing(ofBroker(err))
	}
	return new(none), nil
}

func (r *request) setSubscriptionAttributes(in *setSubscriptionAttributesInput) (*none, error) {
	if err := r.mayChangeSubscription(r.subscription.Queue); err != nil {
		return nil, err
	}
	changed := map[string]string{in.Name: in.Value}
	if err := r.tolerateRedrive(r.subscription.Queue, changed[route.RedrivePolicy]); err != nil {
		return nil, err
	}
	return new(none), broker.Await(func(done func(error)) {
		r.Broker.SNS.AlterSubscription(metadata.ClientFor(r.Caller, r.Call), r.subscription, changed, done)
	})
}

func (r *request) getSubscriptionAttributes(*onSubscription) (*attributesOutput, error) {
	all, s := r.subscription.Attributes(), r.describe(r.subscription)
	all["SubscriptionArn"] = s.SubscriptionARN
	all["TopicArn"] = s.TopicARN
	all["Owner"] = s.Owner
	all["Protocol"] = s.Protocol
	all["Endpoint"] = s.Endpoint
	all["PendingConfirmation"], all["ConfirmationWasAuthenticated"] = "false", "true"
	if all[route.FilterPolicy] == "" {
		delete(all, route.FilterPolicyScope)
	} else {
		all[route.FilterPolicyScope] = cmp.Or(all[route.FilterPolicyScope], route.ScopeMessageAttributes)
	}
	return attributesOf(all), nil
}

func (r *request) describe(s *sns.Subscription) listedSubscription {
	topic := r.arnOf(s.Topic)
	return listedSubscription{
		onSubscription: onSubscription{topic + ":" + s.ID}, onTopic: onTopic{topic}, Owner: aws.AccountOf(s.Topic.Tenant),
		Protocol: protocolSQS, Endpoint: sqsmessage.QueueARN(r.Region, s.Topic.Tenant, s.Queue),
	}
}

func (r *request) listSubscriptions(in *listInput) (*listSubscriptionsOutput, error) {
	topics, err := r.visibleTopics()
	if err != nil {
		return nil, err
	}
	return r.listSubscriptionsOf(topics, in.NextToken)
}

func (r *request) listByTopic(in *listByTopicInput) (*listSubscriptionsOutput, error) {
	return r.listSubscriptionsOf([]*sns.Topic{r.topic}, in.NextToken)
}

// listSubscriptionsOf returns a page of the topics' subscriptions, sorted by topic and queue.
func (r *request) listSubscriptionsOf(topics []*sns.Topic, token string) (*listSubscriptionsOutput, error) {
	var all []sns.Subscription
	for _, t := range topics {
		all = append(all, r.Broker.SNS.Subscriptions(t)...)
	}
	key := func(s sns.Subscription) string { return s.Topic.Name + "\x00" + s.Queue + "\x00" + s.ID }
	slices.SortFunc(all, func(a, b sns.Subscription) int { return strings.Compare(key(a), key(b)) })
	page, next, err := pageOf(all, token, key)
	out := &listSubscriptionsOutput{NextToken: next}
	for i := range page {
		out.Subscriptions = append(out.Subscriptions, r.describe(&page[i]))
	}
	return out, err
}
