package sqs

import "github.com/polylog-mq/polylog/internal/protocol/aws"

// The service's request and response structures, for both encodings (see aws.Shape). Names
// match Amazon's exactly, including the lower-case "tags" and "queueUrls".

type none struct{}

// onQueue is embedded in the requests that name a queue.
type onQueue struct {
	QueueURL string `aws:"QueueUrl"`
}

func (q *onQueue) url() string { return q.QueueURL }

// queueAttribute, systemAttribute and tag are entries of maps of strings.
type queueAttribute struct {
	Name  string `aws:"Name"`
	Value string `aws:"Value"`
}

type tag struct {
	Key   string `aws:"Key"`
	Value string `aws:"Value"`
}

// attributeValue is a message attribute's value. Amazon declares list values but does not
// implement them.
type attributeValue struct {
	StringValue aws.Text `aws:"StringValue"`
	BinaryValue []byte   `aws:"BinaryValue"`
	DataType    string   `aws:"DataType"`
}

type messageAttribute struct {
	Name  string         `aws:"Name"`
	Value attributeValue `aws:"Value"`
}

type failure struct {
	ID          string `aws:"Id"`
	SenderFault bool   `aws:"SenderFault"`
	Code        string `aws:"Code"`
	Message     string `aws:"Message"`
}

// Queues.

type createQueueInput struct {
	QueueName  string           `aws:"QueueName"`
	Attributes []queueAttribute `aws:"Attributes,Attribute,map"`
	Tags       []tag            `aws:"tags,Tag,map"`
}

type queueURLOutput struct {
	QueueURL string `aws:"QueueUrl"`
}

type getQueueURLInput struct {
	QueueName string `aws:"QueueName"`
	Account   string `aws:"QueueOwnerAWSAccountId"`
}

type queueInput struct{ onQueue }

type listQueuesInput struct {
	Prefix     string `aws:"QueueNamePrefix"`
	NextToken  string `aws:"NextToken"`
	MaxResults *int64 `aws:"MaxResults"`
}

type listQueuesOutput struct {
	QueueURLs []string `aws:"QueueUrls,QueueUrl,lower"`
	NextToken string   `aws:"NextToken"`
}

type getQueueAttributesInput struct {
	onQueue
	Names []string `aws:"AttributeNames,AttributeName"`
}

type getQueueAttributesOutput struct {
	Attributes []queueAttribute `aws:"Attributes,Attribute,map"`
}

type setQueueAttributesInput struct {
	onQueue
	Attributes []queueAttribute `aws:"Attributes,Attribute,map"`
}

type listSourcesInput struct {
	onQueue
	NextToken  string `aws:"NextToken"`
	MaxResults *int64 `aws:"MaxResults"`
}

type listSourcesOutput struct {
	QueueURLs []string `aws:"queueUrls,QueueUrl,always"`
	NextToken string   `aws:"NextToken"`
}

// Messages.

type sendMessageInput struct {
	onQueue
	Body             aws.Text           `aws:"MessageBody"`
	DelaySeconds     *int64             `aws:"DelaySeconds"`
	Attributes       []messageAttribute `aws:"MessageAttributes,MessageAttribute,map"`
	SystemAttributes []messageAttribute `aws:"MessageSystemAttributes,MessageSystemAttribute,map"`
	DeduplicationID  aws.Text           `aws:"MessageDeduplicationId"`
	GroupID          aws.Text           `aws:"MessageGroupId"`
}

type sendMessageOutput struct {
	BodyMD5             string `aws:"MD5OfMessageBody"`
	AttributesMD5       string `aws:"MD5OfMessageAttributes"`
	SystemAttributesMD5 string `aws:"MD5OfMessageSystemAttributes"`
	MessageID           string `aws:"MessageId"`
	SequenceNumber      string `aws:"SequenceNumber"`
}

type sendBatchInput struct {
	onQueue
	Entries []sendEntry `aws:"Entries,SendMessageBatchRequestEntry"`
}

type sendEntry struct {
	ID               string             `aws:"Id"`
	Body             aws.Text           `aws:"MessageBody"`
	DelaySeconds     *int64             `aws:"DelaySeconds"`
	Attributes       []messageAttribute `aws:"MessageAttributes,MessageAttribute,map"`
	SystemAttributes []messageAttribute `aws:"MessageSystemAttributes,MessageSystemAttribute,map"`
	DeduplicationID  aws.Text           `aws:"MessageDeduplicationId"`
	GroupID          aws.Text           `aws:"MessageGroupId"`
}

type sendBatchOutput struct {
	Successful []sentEntry `aws:"Successful,SendMessageBatchResultEntry,always"`
	Failed     []failure   `aws:"Failed,BatchResultErrorEntry,always"`
}

type sentEntry struct {
	ID                  string `aws:"Id"`
	MessageID           string `aws:"MessageId"`
	BodyMD5             string `aws:"MD5OfMessageBody"`
	AttributesMD5       string `aws:"MD5OfMessageAttributes"`
	SystemAttributesMD5 string `aws:"MD5OfMessageSystemAttributes"`
	SequenceNumber      string `aws:"SequenceNumber"`
}

type receiveInput struct {
	onQueue
	AttributeNames    []string `aws:"AttributeNames,AttributeName"`
	SystemNames       []string `aws:"MessageSystemAttributeNames,MessageSystemAttributeName"`
	MessageNames      []string `aws:"MessageAttributeNames,MessageAttributeName"`
	Max               *int64   `aws:"MaxNumberOfMessages"`
	VisibilityTimeout *int64   `aws:"VisibilityTimeout"`
	WaitTimeSeconds   *int64   `aws:"WaitTimeSeconds"`
	AttemptID         aws.Text `aws:"ReceiveRequestAttemptId"`
}

type receiveOutput struct {
	Messages []message `aws:"Messages,Message,lower"`
}

type message struct {
	MessageID     string             `aws:"MessageId"`
	ReceiptHandle string             `aws:"ReceiptHandle"`
	BodyMD5       string             `aws:"MD5OfBody"`
	Body          aws.Text           `aws:"Body"`
	System        []queueAttribute   `aws:"Attributes,Attribute,map"`
	AttributesMD5 string             `aws:"MD5OfMessageAttributes"`
	Attributes    []messageAttribute `aws:"MessageAttributes,MessageAttribute,map"`
}

type deleteMessageInput struct {
	onQueue
	ReceiptHandle string `aws:"ReceiptHandle"`
}

type deleteBatchInput struct {
	onQueue
	Entries []deleteEntry `aws:"Entries,DeleteMessageBatchRequestEntry"`
}

type deleteEntry struct {
	ID            string `aws:"Id"`
	ReceiptHandle string `aws:"ReceiptHandle"`
}

type deleteBatchOutput struct {
	Successful []entryID `aws:"Successful,DeleteMessageBatchResultEntry,always"`
	Failed     []failure `aws:"Failed,BatchResultErrorEntry,always"`
}

type entryID struct {
	ID string `aws:"Id"`
}

type changeVisibilityInput struct {
	onQueue
	ReceiptHandle     string `aws:"ReceiptHandle"`
	VisibilityTimeout *int64 `aws:"VisibilityTimeout"`
}

type changeVisibilityBatchInput struct {
	onQueue
	Entries []visibilityEntry `aws:"Entries,ChangeMessageVisibilityBatchRequestEntry"`
}

type visibilityEntry struct {
	ID                string `aws:"Id"`
	ReceiptHandle     string `aws:"ReceiptHandle"`
	VisibilityTimeout *int64 `aws:"VisibilityTimeout"`
}

type changeVisibilityBatchOutput struct {
	Successful []entryID `aws:"Successful,ChangeMessageVisibilityBatchResultEntry,always"`
	Failed     []failure `aws:"Failed,BatchResultErrorEntry,always"`
}

// Moves of dead letters.

type startMoveInput struct {
	SourceArn      string `aws:"SourceArn"`
	DestinationArn string `aws:"DestinationArn"`
	PerSecond      *int64 `aws:"MaxNumberOfMessagesPerSecond"`
}

type startMoveOutput struct {
	TaskHandle string `aws:"TaskHandle"`
}

type listMovesInput struct {
	SourceArn  string `aws:"SourceArn"`
	MaxResults *int64 `aws:"MaxResults"`
}

type listMovesOutput struct {
	Results []moveTask `aws:"Results,ListMessageMoveTasksResultEntry,always"`
}

type moveTask struct {
	TaskHandle     string `aws:"TaskHandle"`
	Status         string `aws:"Status"`
	SourceArn      string `aws:"SourceArn"`
	DestinationArn string `aws:"DestinationArn"`
	PerSecond      *int64 `aws:"MaxNumberOfMessagesPerSecond"`
	Moved          int64  `aws:"ApproximateNumberOfMessagesMoved"`
	ToMove         *int64 `aws:"ApproximateNumberOfMessagesToMove"`
	FailureReason  string `aws:"FailureReason"`
	Started        int64  `aws:"StartedTimestamp"`
}

type cancelMoveInput struct {
	TaskHandle string `aws:"TaskHandle"`
}

type cancelMoveOutput struct {
	Moved int64 `aws:"ApproximateNumberOfMessagesMoved"`
}

// Tags and permissions.

type tagQueueInput struct {
	onQueue
	Tags []tag `aws:"Tags,Tag,map"`
}

type untagQueueInput struct {
	onQueue
	Keys []string `aws:"TagKeys,TagKey"`
}

type listTagsOutput struct {
	Tags []tag `aws:"Tags,Tag,map"`
}

type addPermissionInput struct {
	onQueue
	Label    string   `aws:"Label"`
	Accounts []string `aws:"AWSAccountIds,AWSAccountId"`
	Actions  []string `aws:"Actions,ActionName"`
}

type removePermissionInput struct {
	onQueue
	Label string `aws:"Label"`
}
