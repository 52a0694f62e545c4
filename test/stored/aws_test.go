package stored

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// The targets of Amazon's JSON protocol.
const (
	sqs      = "AmazonSQS."
	kinesis  = "Kinesis_20131202."
	dynamoDB = "DynamoDB_20120810."
)

// aws calls an operation that must succeed, with a JSON body, and decodes the answer.
func (w *world) aws(target string, answer any, format string, args ...any) {
	w.t.Helper()
	service := map[byte]string{sqs[0]: "sqs", kinesis[0]: "kinesis", dynamoDB[0]: "dynamodb"}[target[0]]
	header := http.Header{"X-Amz-Target": {target}, "Content-Type": {"application/x-amz-json-1.0"}}
	if body := w.signed(service, header, fmt.Appendf(nil, format, args...)); answer != nil {
		w.must(json.Unmarshal(body, answer))
	}
}

// signed sends a signed request that must succeed, and returns the answer.
func (w *world) signed(service string, header http.Header, request []byte) []byte {
	w.t.Helper()
	req, err := http.NewRequestWithContext(w.ctx, http.MethodPost, "http://"+w.server.Address("aws"), bytes.NewReader(request))
	w.must(err)
	req.Header = header
	key := aws.Credentials{AccessKeyID: accessKeyID("ALL"), SecretAccessKey: accessKeySecret}
	w.must(v4.NewSigner().SignHTTP(w.ctx, key, req, fmt.Sprintf("%x", sha256.Sum256(request)), service, "us-east-1", time.Now()))
	resp, err := http.DefaultClient.Do(req)
	w.must(err)
	body, err := io.ReadAll(resp.Body)
	w.must(err, resp.Body.Close())
	if resp.StatusCode != http.StatusOK {
		w.t.Fatalf("%s: %s", request, body)
	}
	return body
}

func (w *world) sqsQueue(name, attributes string) (url string) {
	w.t.Helper()
	var created struct{ QueueURL string }
	w.aws(sqs+"CreateQueue", &created, `{"QueueName":%q,"Attributes":%s,"tags":{"team":"a"}}`, name, attributes)
	return created.QueueURL
}

// sqsReceive receives one message for a number of seconds, and returns its receipt handle.
func (w *world) sqsReceive(url string, seconds int) string {
	w.t.Helper()
	var got struct {
		Messages []struct{ ReceiptHandle string }
	}
	w.aws(sqs+"ReceiveMessage", &got, `{"QueueUrl":%q,"VisibilityTimeout":%d,"WaitTimeSeconds":10}`, url, seconds)
	if len(got.Messages) != 1 {
		w.t.Fatalf("%d messages in %s", len(got.Messages), url)
	}
	return got.Messages[0].ReceiptHandle
}

// sqsQueues leaves messages in every state: deleted, in flight, waiting, delayed and
// dead-lettered, and a FIFO group that is locked.
func (w *world) sqsQueues(era string) {
	w.t.Helper()
	const attributes = `{"n":{"DataType":"Number","StringValue":"1.5"},"b":{"DataType":"Binary.raw","BinaryValue":"AP8="}}`
	plain := w.sqsQueue(era+"-sqs", `{"VisibilityTimeout":"77","MessageRetentionPeriod":"86400"}`)
	for _, body := range []string{"deleted", "in flight", "waiting"} {
		w.aws(sqs+"SendMessage", nil, `{"QueueUrl":%q,"MessageBody":%q,"MessageAttributes":%s}`, plain, body, attributes)
	}
	w.aws(sqs+"SendMessage", nil, `{"QueueUrl":%q,"MessageBody":"delayed","DelaySeconds":900}`, plain)
	w.aws(sqs+"DeleteMessage", nil, `{"QueueUrl":%q,"ReceiptHandle":%q}`, plain, w.sqsReceive(plain, 1800))
	w.sqsReceive(plain, 1800)

	fifo := w.sqsQueue(era+"-sqs.fifo", `{"FifoQueue":"true","ContentBasedDeduplication":"true"}`)
	for _, body := range []string{"a0", "b0", "a1", "b0"} {
		w.aws(sqs+"SendMessage", nil, `{"QueueUrl":%q,"MessageBody":%q,"MessageGroupId":%q}`, fifo, body, body[:1])
	}
	w.sqsReceive(fifo, 1800)

	dead := w.sqsQueue(era+"-sqs-dead", `{}`)
	policy := fmt.Sprintf(`{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:%s-sqs-dead","maxReceiveCount":1}`, era)
	failing := w.sqsQueue(era+"-sqs-failing", fmt.Sprintf(`{"RedrivePolicy":%q}`, policy))
	w.aws(sqs+"SendMessage", nil, `{"QueueUrl":%q,"MessageBody":"dead letter"}`, failing)
	w.sqsReceive(failing, 0)
	w.until("the dead letter", func() bool {
		var got struct{ Attributes map[string]string }
		w.aws(sqs+"ReceiveMessage", nil, `{"QueueUrl":%q}`, failing)
		w.aws(sqs+"GetQueueAttributes", &got, `{"QueueUrl":%q,"AttributeNames":["All"]}`, dead)
		return got.Attributes["ApproximateNumberOfMessages"] == "1"
	})
}

// kinesisStream fills a stream before and after a split, and a lease table like KCL's.
func (w *world) kinesisStream(era string) {
	w.t.Helper()
	name := era + "-kinesis"
	w.aws(kinesis+"CreateStream", nil, `{"StreamName":%q,"ShardCount":1,"Tags":{"team":"a"}}`, name)
	put := func(data string) {
		for _, hash := range []string{"1", "2000"} {
			w.aws(kinesis+"PutRecord", nil, `{"StreamName":%q,"PartitionKey":"key %s","ExplicitHashKey":%[2]q,"Data":%q}`, name, hash, data)
		}
	}
	put("YmVmb3Jl")
	w.aws(kinesis+"SplitShard", nil, `{"StreamName":%q,"ShardToSplit":"shardId-000000000000","NewStartingHashKey":"1000"}`, name)
	put("YWZ0ZXI=")
	w.aws(kinesis+"IncreaseStreamRetentionPeriod", nil, `{"StreamName":%q,"RetentionPeriodHours":48}`, name)
	w.aws(kinesis+"RegisterStreamConsumer", nil, `{"StreamARN":"arn:aws:kinesis:us-east-1:000000000000:stream/%s","ConsumerName":"reader"}`, name)

	table := era + "-leases"
	w.aws(dynamoDB+"CreateTable", nil, `{"TableName":%q,"BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"leaseKey","KeyType":"HASH"}],
		"AttributeDefinitions":[{"AttributeName":"leaseKey","AttributeType":"S"}]}`, table)
	for _, key := range []string{"kept", "deleted"} {
		w.aws(dynamoDB+"PutItem", nil, `{"TableName":%q,"Item":{"leaseKey":{"S":%q},"leaseCounter":{"N":"7"},"parents":{"SS":["a"]}}}`, table, key)
	}
	w.aws(dynamoDB+"DeleteItem", nil, `{"TableName":%q,"Key":{"leaseKey":{"S":"deleted"}}}`, table)
}
