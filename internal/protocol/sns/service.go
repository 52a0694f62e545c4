package sns

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Options configures the service.
type Options struct {
	Broker *broker.Broker
	Access aws.Authorizer
	// Cluster may be nil if the broker is in no cluster.
	Cluster rpc.Carrier
}

// New returns the service.
func New(opts Options) aws.Service {
	o := &opts
	return aws.Service{
		Name: "sns", Namespace: "com.amazonaws.sns", XMLNamespace: "http://sns.amazonaws.com/doc/2010-03-31/", Version: "2010-03-31",
		Subset: "This server's SNS has topics, tags and subscriptions of SQS queues, and its users' permissions replace access policies.",
		Operations: []aws.Operation{
			free(o, "CreateTopic", (*request).createTopic), // Create on the topic
			free(o, "DeleteTopic", (*request).deleteTopic), // Delete on the topic
			at(o, "GetSubscriptionAttributes", (*request).findSubscription, access.Describe, (*request).getSubscriptionAttributes),
			at(o, "GetTopicAttributes", (*request).findTopic, access.Describe, (*request).getTopicAttributes),
			free(o, "ListSubscriptions", (*request).listSubscriptions), // lists the topics with Describe
			at(o, "ListSubscriptionsByTopic", (*request).findTopic, access.Describe, (*request).listByTopic),
			at(o, "ListTagsForResource", (*request).findResource, access.Describe, (*request).listTags),
			free(o, "ListTopics", (*request).listTopics), // lists the topics with Describe
			free(o, "Publish", (*request).publish),       // Produce on the topic
			at(o, "PublishBatch", (*request).findTopic, access.Produce, (*request).publishBatch),
			// The three that change a subscription also need Produce on its queue.
			at(o, "SetSubscriptionAttributes", (*request).findSubscription, access.Consume, (*request).setSubscriptionAttributes),
			at(o, "Subscribe", (*request).findTopic, access.Consume, (*request).subscribe),
			free(o, "Unsubscribe", (*request).unsubscribe), // Consume on the topic
			at(o, "SetTopicAttributes", (*request).findTopic, access.Alter, (*request).setTopicAttributes),
			emptyResult(at(o, "TagResource", (*request).findResource, access.Alter, (*request).tag)),
			emptyResult(at(o, "UntagResource", (*request).findResource, access.Alter, (*request).untag)),
		},
	}
}

// request is a request that is being carried out.
type request struct {
	*aws.Call
	*Options
	// topic and subscription are the request's target, once they are looked up.
	topic        *sns.Topic
	subscription *sns.Subscription
}

// The function at builds an operation on the object that a request names. find looks it up and
// checks the given permission on its topic.
func at[In, Out any, P interface {
	*In
	arn() string
}](o *Options, name string, find func(*request, string, access.Action) error, needs access.Action, do func(*request, P) (*Out, error),
) aws.Operation {
	return free(o, name, func(r *request, in *In) (*Out, error) {
		if err := find(r, P(in).arn(), needs); err != nil {
			return nil, err
		}
		return do(r, in)
	})
}

// free returns an operation whose handler checks permissions itself.
func free[In, Out any](o *Options, name string, do func(*request, *In) (*Out, error)) aws.Operation {
	return aws.On(name, func(c *aws.Call, in *In) (*Out, error) {
		out, err := do(&request{Call: c, Options: o}, in)
		return out, ofBroker(err)
	})
}

func emptyResult(op aws.Operation) aws.Operation {
	op.EmptyResult = true
	return op
}

func topicResource(tenant, name string) access.Resource {
	return access.Resource{Tenant: tenant, Type: access.Exchange, Name: name, Naming: access.SNSName}
}

// allowed returns nil if the caller may perform an action on a topic or a queue.
func (r *request) allowed(a access.Action, on access.Resource) error {
	err := r.Authorize(r.Access, a, on)
	switch {
	case err == nil:
		return nil
	case on.Type == access.Exchange:
		return errDenied.Say("The caller may not %s the topic %.300s.", verbOf(a), sqsmessage.TopicARN(r.Region, on.Tenant, on.Name))
	}
	return errDenied.Say("The caller may not send messages to the queue %.300s.", sqsmessage.QueueARN(r.Region, on.Tenant, on.Name))
}

// verbOf names an action on a topic in SNS's terms.
func verbOf(a access.Action) string {
	switch a {
	case access.Produce:
		return "publish to"
	case access.Consume:
		return "change the subscriptions of"
	default:
		return a.String()
	}
}

// findTopic looks up the request's topic. The permission is checked first, so that a caller without
// it does not learn whether the topic exists.
func (r *request) findTopic(arn string, needs access.Action) error {
	tenant, name, ok := sqsmessage.ParseARN("sns", arn)
	if !ok {
		return invalid("TopicArn Reason: it must have the form arn:aws:sns:<region>:<account>:<topic>")
	}
	if err := r.allowed(needs, topicResource(tenant, name)); err != nil {
		return err
	}
	if !r.Find(func() bool { r.topic = r.Broker.SNS.Topic(tenant, name); return r.topic != nil }) {
		return errNoTopic
	}
	if needs == access.Describe || needs == access.Delete {
		return nil
	}
	return r.Broker.SNS.CheckProtected(r.topic)
}

// findResource is findTopic with the error of the operations on tags.
func (r *request) findResource(arn string, needs access.Action) error {
	err := r.findTopic(arn, needs)
	if errNoTopic.Is(err) {
		return errNoResource
	}
	return err
}

// findSubscription looks up the request's subscription and its topic.
func (r *request) findSubscription(arn string, needs access.Action) error {
	_, resource, _ := sqsmessage.ParseARN("sns", arn)
	_, id, ok := strings.Cut(resource, ":")
	if !ok {
		return invalid("SubscriptionArn Reason: it must have the form arn:aws:sns:<region>:<account>:<topic>:<id>")
	}
	err := r.findTopic(strings.TrimSuffix(arn, ":"+id), needs)
	if errNoTopic.Is(err) || err == nil && !r.Find(func() bool {
		r.subscription = r.Broker.SNS.Subscription(r.topic, id)
		return r.subscription != nil
	}) {
		return errNoSubscription
	}
	return err
}

// arnOf returns a topic's ARN in the request's region.
func (r *request) arnOf(t *sns.Topic) string {
	return sqsmessage.TopicARN(r.Region, t.Tenant, t.Name)
}

// visibleTopics returns the topics of the caller's account that the caller may describe.
func (r *request) visibleTopics() ([]*sns.Topic, error) {
	if err := r.AuthorizeListing(r.Access); err != nil {
		return nil, errDenied.Say("%s", aws.AsError(err).Message)
	}
	return slices.DeleteFunc(r.Broker.SNS.Topics(r.Caller.Tenant), func(t *sns.Topic) bool {
		return r.Access.Authorize(r.Caller, access.Describe, topicResource(r.Caller.Tenant, t.Name)) != nil
	}), nil
}

// pageOf returns the page of a list that a token asks for, and the token of the next page. A token
// holds the key of the last item listed, so that changes between two pages skip no other item. The
// list must be sorted by key.
func pageOf[T any](all []T, token string, key func(T) string) (page []T, next string, err error) {
	raw, _ := base64.RawURLEncoding.DecodeString(token) // an invalid token fails the comparison
	after := string(raw[min(len(raw), crc32.Size):])
	if token != "" && token != tokenOf(after) {
		return nil, "", invalid("NextToken: it must be one that an earlier page has returned")
	}
	page = slices.DeleteFunc(all, func(item T) bool { return key(item) <= after })
	if len(page) <= maxListed {
		return page, "", nil
	}
	return page[:maxListed], tokenOf(key(page[maxListed-1])), nil
}

// tokenOf returns the token for the items after a key. Its checksum tells it from any other text.
func tokenOf(key string) string {
	sum := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(key)))
	return base64.RawURLEncoding.EncodeToString(append(sum, key...))
}

func mapOf(attributes []attribute) map[string]string {
	all := make(map[string]string, len(attributes))
	for _, a := range attributes {
		all[a.Name] = a.Value
	}
	return all
}

func attributesOf(all map[string]string) *attributesOutput {
	out := new(attributesOutput)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		out.Attributes = append(out.Attributes, attribute{name, all[name]})
	}
	return out
}
