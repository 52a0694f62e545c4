package apitypes

// The attributes of an SNS subscription, and the values of FilterPolicyScope.
const (
	RawMessageDelivery = "RawMessageDelivery"
	FilterPolicy       = "FilterPolicy"
	FilterPolicyScope  = "FilterPolicyScope"

	ScopeAttributes = "MessageAttributes"
	ScopeBody       = "MessageBody"
)

// SNSTopic is a durable fanout exchange as SNS's clients see it.
type SNSTopic struct {
	Tenant string `json:"tenant" yaml:"tenant"`
	Name   string `json:"name" yaml:"name"`
	FIFO   bool   `json:"fifo" yaml:"fifo"`
	// Attributes are those that have been set, by SNS's names.
	Attributes map[string]string `json:"attributes,omitempty" yaml:"attributes,omitempty"`
	Tags       map[string]string `json:"tags,omitempty" yaml:"tags,omitempty"`
	Unroutable *Unroutable       `json:"unroutable,omitempty" yaml:"unroutable,omitempty" doc:"The messages that no queue has received since it was created. Those published at other nodes are up to 10 s late."`
	// Warnings say why SNS refuses to use the topic, and which attributes have no effect.
	Warnings []string `json:"warnings,omitempty" yaml:"warnings,omitempty"`

	SubscriptionCount int `json:"subscriptionCount" yaml:"subscriptionCount"`
	// Subscriptions is left out of lists.
	Subscriptions []Subscription `json:"subscriptions,omitempty" yaml:"subscriptions,omitempty"`
	// Exchanges are the bound exchanges, including those of federation links. It is left out of lists.
	Exchanges []string `json:"exchanges,omitempty" yaml:"exchanges,omitempty"`
}

// NewSNSTopic is the body that creates an SNS topic. A name that ends in ".fifo" creates a FIFO
// topic.
type NewSNSTopic struct {
	Attributes map[string]string `json:"attributes,omitempty"`
	Tags       map[string]string `json:"tags,omitempty"`
}

// SNSTopicChange is the body that changes an SNS topic. What it does not name stays as it is.
type SNSTopicChange struct {
	// Attributes are set, or reset by an empty value.
	Attributes map[string]string `json:"attributes,omitempty"`
	Tags       map[string]string `json:"tags,omitempty"`
	// Untag has the keys of the tags to remove.
	Untag []string `json:"untag,omitempty"`
}

// Subscription is a queue's subscription to an SNS topic.
type Subscription struct {
	// ID is the last part of the subscription's ARN.
	ID    string `json:"id" yaml:"id"`
	Queue string `json:"queue" yaml:"queue"`
	// Attributes has SNS's names, such as RawMessageDelivery and FilterPolicy.
	Attributes map[string]string `json:"attributes,omitempty" yaml:"attributes,omitempty"`
}

// Raw reports whether the queue receives messages without SNS's envelope.
func (s Subscription) Raw() bool { return s.Attributes[RawMessageDelivery] == "true" }

// Filter returns the filter policy, or "" if there is none.
func (s Subscription) Filter() string { return s.Attributes[FilterPolicy] }

// FiltersBody reports whether the filter policy applies to a message's body, not its attributes.
func (s Subscription) FiltersBody() bool { return s.Attributes[FilterPolicyScope] == ScopeBody }

// NewSubscription is the body that subscribes a queue to an SNS topic.
type NewSubscription struct {
	Queue      string            `json:"queue" required:"true"`
	Attributes map[string]string `json:"attributes,omitempty"`
}

// SubscriptionChange is the body that changes a subscription.
type SubscriptionChange struct {
	// Attributes are set, or reset by an empty value. The others stay as they are.
	Attributes map[string]string `json:"attributes" required:"true"`
}
