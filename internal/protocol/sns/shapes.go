package sns

import "github.com/polylog-mq/polylog/internal/protocol/aws"

// The service's request and response structures (see aws.Shape).

type none struct{}

// onTopic, onResource and onSubscription are embedded in the requests that name one object.
type onTopic struct {
	TopicARN string `aws:"TopicArn"`
}

type onResource struct {
	ResourceARN string `aws:"ResourceArn"`
}

type onSubscription struct {
	SubscriptionARN string `aws:"SubscriptionArn"`
}

func (in *onTopic) arn() string        { return in.TopicARN }
func (in *onResource) arn() string     { return in.ResourceARN }
func (in *onSubscription) arn() string { return in.SubscriptionARN }

type attribute struct {
	Name  string `aws:"key"`
	Value string `aws:"value"`
}

type tag struct {
	Key   string `aws:"Key"`
	Value string `aws:"Value"`
}

type attributesOutput struct {
	Attributes []attribute `aws:"Attributes,Attributes.entry,map"`
}

type listInput struct {
	NextToken string `aws:"NextToken"`
}

// Topics.

type createTopicInput struct {
	Name                 string      `aws:"Name"`
	Attributes           []attribute `aws:"Attributes,Attributes.entry,map"`
	Tags                 []tag       `aws:"Tags,Tags.member"`
	DataProtectionPolicy string      `aws:"DataProtectionPolicy"`
}

type listTopicsOutput struct {
	Topics    []onTopic `aws:"Topics,Topics.member,always"`
	NextToken string    `aws:"NextToken"`
}

type setTopicAttributesInput struct {
	onTopic
	Name  string `aws:"AttributeName"`
	Value string `aws:"AttributeValue"`
}

type tagInput struct {
	onResource
	Tags []tag `aws:"Tags,Tags.member"`
}

type untagInput struct {
	onResource
	Keys []string `aws:"TagKeys,TagKeys.member"`
}

// shownTag is a tag in a response, which has its value even if that is empty.
type shownTag struct {
	Key   string   `aws:"Key"`
	Value aws.Text `aws:"Value"`
}

type listTagsOutput struct {
	Tags []shownTag `aws:"Tags,Tags.member,always"`
}

// Subscriptions.

type subscribeInput struct {
	onTopic
	Protocol   string      `aws:"Protocol"`
	Endpoint   string      `aws:"Endpoint"`
	Attributes []attribute `aws:"Attributes,Attributes.entry,map"`
}

type listByTopicInput struct {
	onTopic
	listInput
}

type listedSubscription struct {
	onSubscription
	Owner    string `aws:"Owner"`
	Protocol string `aws:"Protocol"`
	Endpoint string `aws:"Endpoint"`
	onTopic
}

type listSubscriptionsOutput struct {
	Subscriptions []listedSubscription `aws:"Subscriptions,Subscriptions.member,always"`
	NextToken     string               `aws:"NextToken"`
}

type setSubscriptionAttributesInput struct {
	onSubscription
	Name  string `aws:"AttributeName"`
	Value string `aws:"AttributeValue"`
}

// Messages.

type attributeValue struct {
	DataType    string   `aws:"DataType"`
	StringValue aws.Text `aws:"StringValue"`
	BinaryValue []byte   `aws:"BinaryValue"`
}

type messageAttribute struct {
	Name  string         `aws:"Name"`
	Value attributeValue `aws:"Value"`
}

type message struct {
	Message         aws.Text           `aws:"Message"`
	Subject         aws.Text           `aws:"Subject"`
	Structure       string             `aws:"MessageStructure"`
	Attributes      []messageAttribute `aws:"MessageAttributes,MessageAttributes.entry,map"`
	DeduplicationID aws.Text           `aws:"MessageDeduplicationId"`
	GroupID         aws.Text           `aws:"MessageGroupId"`
}

type publishInput struct {
	onTopic
	TargetARN   string `aws:"TargetArn"`
	PhoneNumber string `aws:"PhoneNumber"`
	message
}

type publishOutput struct {
	MessageID      string `aws:"MessageId"`
	SequenceNumber string `aws:"SequenceNumber"`
}

type batchEntry struct {
	ID string `aws:"Id"`
	message
}

type publishBatchInput struct {
	onTopic
	Entries []batchEntry `aws:"PublishBatchRequestEntries,PublishBatchRequestEntries.member"`
}

type publishedEntry struct {
	ID string `aws:"Id"`
	publishOutput
}

type failure struct {
	ID          string `aws:"Id"`
	Code        string `aws:"Code"`
	Message     string `aws:"Message"`
	SenderFault bool   `aws:"SenderFault"`
}

type publishBatchOutput struct {
	Successful []publishedEntry `aws:"Successful,Successful.member,always"`
	Failed     []failure        `aws:"Failed,Failed.member,always"`
}
