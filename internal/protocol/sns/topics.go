package sns

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// What Amazon reports for a topic without an access policy or a delivery policy. The first is a
// format for the topic's ARN and its account.
const (
	defaultPolicy = `{"Version":"2008-10-17","Id":"__default_policy_ID","Statement":[{"Sid":"__default_statement_ID","Effect":"Allow",` +
		`"Principal":{"AWS":"*"},"Action":["SNS:GetTopicAttributes","SNS:SetTopicAttributes","SNS:AddPermission","SNS:RemovePermission",` +
		`"SNS:DeleteTopic","SNS:Subscribe","SNS:ListSubscriptionsByTopic","SNS:Publish"],"Resource":%q,` +
		`"Condition":{"StringEquals":{"AWS:SourceOwner":%q}}}]}`
	defaultDeliveryPolicy = `{"http":{"defaultHealthyRetryPolicy":{"minDelayTarget":20,"maxDelayTarget":20,"numRetries":3,` +
		`"numMaxDelayRetries":0,"numNoDelayRetries":0,"numMinDelayRetries":0,"backoffFunction":"linear"},"disableSubscriptionOverrides":false}}`
)

func (r *request) createTopic(in *createTopicInput) (*onTopic, error) {
	m, tenant := r.Broker.Metadata, r.Caller.Tenant
	if err := r.allowed(access.Create, topicResource(tenant, in.Name)); err != nil {
		return nil, err
	}
	if in.DataProtectionPolicy != "" {
		return nil, invalid("DataProtectionPolicy: it is not supported")
	}
	spec := &sns.TopicSpec{Tenant: tenant, Name: in.Name, Region: r.Region, Attributes: mapOf(in.Attributes), Tags: tagsOf(in.Tags)}
	err := cmp.Or(spec.Check(), r.tolerateTopic(spec.Attributes)) // an invalid request must not create the tenant
	if err == nil && !m.Tenant(tenant) {
		_, err = broker.AwaitValue(func(done func(bool, error)) { m.CreateTenant(r.Call, tenant, metadata.TenantInfo{}, done) })
	}
	if err == nil {
		_, err = broker.AwaitValue(func(done func(bool, error)) { r.Broker.SNS.CreateTopic(r.Call, spec, done) })
	}
	if _, ok := errors.AsType[*broker.NotEquivalentError](err); ok {
		if r.Broker.SNS.Topic(tenant, in.Name) != nil {
			return nil, invalid("Name: the topic exists with an alternate exchange; use it without CreateTopic, or delete it: %s", err)
		}
		return nil, invalid("Name: an AMQP exchange that is no topic has this name: %s", err)
	}
	if errors.Is(err, route.ErrTooMany) {
		return nil, errManyTopics.Say("%s", err)
	}
	return &onTopic{sqsmessage.TopicARN(r.Region, tenant, in.Name)}, err
}

// deleteTopic succeeds if the topic does not exist, as Amazon's does.
func (r *request) deleteTopic(in *onTopic) (*none, error) {
	if err := r.findTopic(in.TopicARN, access.Delete); err != nil {
		return r.unlessMissing(err)
	}
	return new(none), broker.Await(func(done func(error)) { r.Broker.SNS.DeleteTopic(r.Call, r.topic, done) })
}

// unlessMissing turns the failure to find what should be deleted into a success, unless the node
// could not catch up with its cluster to be sure.
func (r *request) unlessMissing(err error) (*none, error) {
	if errNoTopic.Is(err) {
		return new(none), r.Unconfirmed()
	}
	return nil, err
}

func (r *request) listTopics(in *listInput) (*listTopicsOutput, error) {
	all, err := r.visibleTopics()
	if err != nil {
		return nil, err
	}
	page, next, err := pageOf(all, in.NextToken, func(t *sns.Topic) string { return t.Name })
	out := &listTopicsOutput{NextToken: next}
	for _, t := range page {
		out.Topics = append(out.Topics, onTopic{r.arnOf(t)})
	}
	return out, err
}

func (r *request) getTopicAttributes(*onTopic) (*attributesOutput, error) {
	set, arn, account := r.topic.Attributes(), r.arnOf(r.topic), aws.AccountOf(r.topic.Tenant)
	all := map[string]string{
		"TopicArn":                arn,
		"Owner":                   account,
		"DisplayName":             "",
		"Policy":                  fmt.Sprintf(defaultPolicy, arn, account),
		"EffectiveDeliveryPolicy": cmp.Or(set["DeliveryPolicy"], defaultDeliveryPolicy),
		"SubscriptionsConfirmed":  strconv.Itoa(len(r.Broker.SNS.Subscriptions(r.topic))),
		"SubscriptionsPending":    "0",
		"SubscriptionsDeleted":    "0",
	}
	if r.topic.FIFO {
		all[route.ContentBasedDeduplication] = "false"
	} else {
		delete(set, route.FIFOTopic)
		delete(set, route.ContentBasedDeduplication)
	}
	maps.Copy(all, set)
	return attributesOf(all), nil
}

func (r *request) alterTopic(c *sns.TopicChange) (*none, error) {
	if err := r.tolerateTopic(c.Attributes); err != nil {
		return nil, err
	}
	return new(none), broker.Await(func(done func(error)) { r.Broker.SNS.AlterTopic(r.Call, r.topic, c, done) })
}

func (r *request) setTopicAttributes(in *setTopicAttributesInput) (*none, error) {
	return r.alterTopic(&sns.TopicChange{Attributes: map[string]string{in.Name: in.Value}})
}

func (r *request) tag(in *tagInput) (*none, error) {
	return r.alterTopic(&sns.TopicChange{Tags: tagsOf(in.Tags)})
}

func (r *request) untag(in *untagInput) (*none, error) {
	return r.alterTopic(&sns.TopicChange{Untag: in.Keys})
}

func (r *request) listTags(*onResource) (*listTagsOutput, error) {
	out, tags := new(listTagsOutput), r.topic.Tags()
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		out.Tags = append(out.Tags, shownTag{key, aws.Text(tags[key])})
	}
	return out, nil
}

func tagsOf(tags []tag) map[string]string {
	all := make(map[string]string, len(tags))
	for _, t := range tags {
		all[t.Key] = t.Value
	}
	return all
}
