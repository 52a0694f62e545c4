package sqs

import (
	"encoding/json"
	"flag"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

var rewrite = flag.Bool("rewrite", false, "write the file of shapes and the table of operations")

// client asks a service in JSON.
type client struct {
	t       *testing.T
	handler http.Handler
	engine  *memoryEngine
}

func newClient(t *testing.T, opts Options) *client {
	e := newMemoryEngine()
	opts.Engine = e
	if opts.Access == nil {
		opts.Access = access.Policy{}
	}
	return &client{t, aws.New(aws.Options{Services: []aws.Service{New(opts)}, Logger: slog.New(slog.DiscardHandler)}), e}
}

// ask returns the response, or the error's Query code and message.
func (c *client) ask(action, request string) (answer map[string]any, code, says string) {
	c.t.Helper()
	r := httptest.NewRequest(http.MethodPost, "http://localhost:4566/", strings.NewReader(request))
	r.RemoteAddr = "127.0.0.1:1"
	r.Header.Set("X-Amz-Target", "AmazonSQS."+action)
	w := httptest.NewRecorder()
	c.handler.ServeHTTP(w, r)
	if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil {
		c.t.Fatalf("%s %s: %s", action, request, w.Body)
	}
	code, _, _ = strings.Cut(w.Header().Get("X-Amzn-Query-Error"), ";")
	says, _ = answer["message"].(string)
	return answer, code, says
}

// must sends a request and fails the test on an error.
func (c *client) must(action, request string) map[string]any {
	c.t.Helper()
	answer, code, says := c.ask(action, request)
	if code != "" {
		c.t.Fatalf("%s %s: %s: %s", action, request, code, says)
	}
	return answer
}

// refused expects a request to fail with the given code and a message that contains the given
// text.
func (c *client) refused(action, request, code, says string) {
	c.t.Helper()
	answer, gotCode, gotSays := c.ask(action, request)
	if gotCode != code || !strings.Contains(gotSays, says) {
		c.t.Errorf("%s %s: %v\nwant %s: %s", action, request, answer, code, says)
	}
}

const (
	standard = "http://localhost:4566/000000000000/jobs"
	fifo     = "http://localhost:4566/000000000000/jobs.fifo"
)

func TestRefusals(t *testing.T) {
	c := newClient(t, Options{Pauses: true})
	c.must("CreateQueue", `{"QueueName":"jobs","Attributes":{"MaximumMessageSize":"1024"}}`)
	c.must("CreateQueue", `{"QueueName":"jobs.fifo","Attributes":{"FifoQueue":"true"}}`)
	c.must("CreateQueue", `{"QueueName":"closed","Attributes":{"RedriveAllowPolicy":"{\"redrivePermission\":\"denyAll\"}"}}`)
	for _, x := range refusals() {
		c.refused(x.action, x.request, x.code, x.says)
	}
	c.must("PurgeQueue", `{"QueueUrl":"`+standard+`"}`)
	c.refused("PurgeQueue", `{"QueueUrl":"`+standard+`"}`, "AWS.SimpleQueueService.PurgeQueueInProgress", "jobs")
	c.must("DeleteQueue", `{"QueueUrl":"`+standard+`"}`)
	c.refused("CreateQueue", `{"QueueName":"jobs"}`, "AWS.SimpleQueueService.QueueDeletedRecently", "60 seconds")
}

type refusal struct{ action, request, code, says string }

// refusals lists invalid requests for the queues of TestRefusals, with their expected errors.
func refusals() []refusal {
	long := strings.Repeat("x", 1025)
	entries := func(n int) string {
		return `[{"Id":"a","MessageBody":"x"}` + strings.Repeat(`,{"Id":"a","MessageBody":"x"}`, n-1) + `]`
	}
	redrive := func(target, count string) string {
		return `"RedrivePolicy":"{\"deadLetterTargetArn\":\"arn:aws:sqs:us-east-1:000000000000:` + target + `\",\"maxReceiveCount\":` + count + `}"`
	}
	return slices.Concat(queueRefusals(redrive), sendRefusals(long, entries), otherRefusals())
}

func queueRefusals(redrive func(target, count string) string) []refusal {
	return []refusal{
		{"CreateQueue", `{}`, "InvalidParameterValue", "1 to 80 in length"},
		{"CreateQueue", `{"QueueName":"a b"}`, "InvalidParameterValue", "alphanumeric"},
		{"CreateQueue", `{"QueueName":"` + strings.Repeat("a", 81) + `"}`, "InvalidParameterValue", "1 to 80"},
		{"CreateQueue", `{"QueueName":"a.fifo"}`, "InvalidParameterValue", "alphanumeric"},
		{"CreateQueue", `{"QueueName":"a","Attributes":{"FifoQueue":"true"}}`, "InvalidParameterValue", "must end with .fifo"},
		{"CreateQueue", `{"QueueName":"a","Attributes":{"ContentBasedDeduplication":"true"}}`, "InvalidAttributeName", "Unknown Attribute ContentBasedDeduplication."},
		{"CreateQueue", `{"QueueName":"a","Attributes":{"DeduplicationScope":"queue"}}`, "InvalidAttributeName", "only when FifoQueue is set to true"},
		{"CreateQueue", `{"QueueName":"a","Attributes":{"QueueArn":"x"}}`, "InvalidAttributeName", "Unknown Attribute QueueArn."},
		{"CreateQueue", `{"QueueName":"a","Attributes":{"VisibilityTimeout":"43201"}}`, "InvalidAttributeValue", "VisibilityTimeout"},
		{"CreateQueue", `{"QueueName":"a","Attributes":{"VisibilityTimeout":""}}`, "InvalidAttributeValue", "VisibilityTimeout"},
		{"CreateQueue", `{"QueueName":"a.fifo","Attributes":{"FifoQueue":"true","FifoThroughputLimit":"perMessageGroupId"}}`, "InvalidParameterValue", "DeduplicationScope"},
		{"CreateQueue", `{"QueueName":"a","Attributes":{` + redrive("none", "1") + `}}`, "InvalidParameterValue", "does not exist"},
		{"CreateQueue", `{"QueueName":"a","Attributes":{` + redrive("jobs", "1001") + `}}`, "InvalidParameterValue", "1 to 1000"},
		{"CreateQueue", `{"QueueName":"a","Attributes":{` + redrive("jobs.fifo", "1") + `}}`, "InvalidParameterValue", "same type"},
		{"CreateQueue", `{"QueueName":"a","Attributes":{` + redrive("closed", "1") + `}}`, "InvalidParameterValue", "does not allow"},
		{"CreateQueue", `{"QueueName":"jobs","Attributes":{"VisibilityTimeout":"1"}}`, "QueueAlreadyExists", "different value for attribute VisibilityTimeout"},
		{"SetQueueAttributes", `{"QueueUrl":"` + standard + `","Attributes":{"FifoQueue":"true"}}`, "InvalidAttributeName", "Unknown Attribute FifoQueue."},
		{"SetQueueAttributes", `{"QueueUrl":"` + fifo + `","Attributes":{"FifoQueue":"false"}}`, "InvalidAttributeValue", "Modifying queue type is not supported."},
		{"GetQueueAttributes", `{"QueueUrl":"` + standard + `","AttributeNames":["Color"]}`, "InvalidAttributeName", "Unknown Attribute Color."},
		{"GetQueueUrl", `{"QueueName":"none"}`, "AWS.SimpleQueueService.NonExistentQueue", "The specified queue does not exist."},
	}
}

func sendRefusals(long string, entries func(int) string) []refusal {
	return []refusal{
		{"SendMessage", `{"QueueUrl":"http://x/1/none","MessageBody":"x"}`, "AWS.SimpleQueueService.NonExistentQueue", "does not exist"},
		{"SendMessage", `{"MessageBody":"x"}`, "MissingParameter", "QueueUrl"},
		{"SendMessage", `{"QueueUrl":"` + standard + `"}`, "MissingParameter", "MessageBody"},
		{"SendMessage", `{"QueueUrl":"` + standard + `","MessageBody":"` + long + `"}`, "InvalidParameterValue", "shorter than 1024 bytes"},
		{"SendMessage", `{"QueueUrl":"` + standard + `","MessageBody":"\u0001"}`, "InvalidMessageContents", "Invalid characters"},
		{"SendMessage", `{"QueueUrl":"` + standard + `","MessageBody":"x","DelaySeconds":901}`, "InvalidParameterValue", "DelaySeconds must be >= 0 and <= 900"},
		{"SendMessage", `{"QueueUrl":"` + standard + `","MessageBody":"x","MessageDeduplicationId":"a"}`, "InvalidParameterValue", "not valid for this queue type"},
		{"SendMessage", `{"QueueUrl":"` + standard + `","MessageBody":"x","MessageGroupId":""}`, "InvalidParameterValue", "1 to 128 in length"},
		{"SendMessage", `{"QueueUrl":"` + standard + `","MessageBody":"x","MessageGroupId":"a b"}`, "InvalidParameterValue", "1 to 128 in length"},
		{"SendMessage", `{"QueueUrl":"` + standard + `","MessageBody":"x","MessageAttributes":{"aws.x":{"DataType":"String","StringValue":"x"}}}`, "InvalidParameterValue", "reserved"},
		{"SendMessage", `{"QueueUrl":"` + standard + `","MessageBody":"x","MessageAttributes":{"x":{"DataType":"Date","StringValue":"x"}}}`, "InvalidParameterValue", "Binary, Number, and String"},
		{"SendMessage", `{"QueueUrl":"` + standard + `","MessageBody":"x","MessageAttributes":{"x":{"DataType":"String"}}}`, "InvalidParameterValue", "non-empty value of type 'String'"},
		{"SendMessage", `{"QueueUrl":"` + standard + `","MessageBody":"x","MessageSystemAttributes":{"SenderId":{"DataType":"String","StringValue":"x"}}}`, "InvalidParameterValue", "SenderId"},
		{"SendMessage", `{"QueueUrl":"` + fifo + `","MessageBody":"x"}`, "MissingParameter", "MessageGroupId"},
		{"SendMessage", `{"QueueUrl":"` + fifo + `","MessageBody":"x","MessageGroupId":"a"}`, "InvalidParameterValue", "ContentBasedDeduplication enabled or MessageDeduplicationId provided"},
		{"SendMessage", `{"QueueUrl":"` + fifo + `","MessageBody":"x","MessageGroupId":"a","MessageDeduplicationId":"a","DelaySeconds":1}`, "InvalidParameterValue", "not valid for this queue type"},
		{"SendMessageBatch", `{"QueueUrl":"` + standard + `"}`, "AWS.SimpleQueueService.EmptyBatchRequest", "SendMessageBatchRequestEntry"},
		{"SendMessageBatch", `{"QueueUrl":"` + standard + `","Entries":` + entries(11) + `}`, "AWS.SimpleQueueService.TooManyEntriesInBatchRequest", "You have sent 11."},
		{"SendMessageBatch", `{"QueueUrl":"` + standard + `","Entries":` + entries(2) + `}`, "AWS.SimpleQueueService.BatchEntryIdsNotDistinct", "Id a repeated."},
		{"SendMessageBatch", `{"QueueUrl":"` + standard + `","Entries":[{"Id":"a b","MessageBody":"x"}]}`, "AWS.SimpleQueueService.InvalidBatchEntryId", "hyphens"},
		{"SendMessageBatch", `{"QueueUrl":"` + standard + `","Entries":[{"Id":"a","MessageBody":"` + strings.Repeat("x", 1<<20+1) + `"}]}`, "AWS.SimpleQueueService.BatchRequestTooLong", "You have sent 1048577 bytes."},
		{"SendMessageBatch", `{"QueueUrl":"` + fifo + `","Entries":[{"Id":"a","MessageBody":"x"}]}`, "InvalidParameterValue", "MessageGroupId"},
	}
}

func otherRefusals() []refusal {
	return []refusal{
		{"ReceiveMessage", `{"QueueUrl":"` + standard + `","MaxNumberOfMessages":0}`, "InvalidParameterValue", "between 1 and 10"},
		{"ReceiveMessage", `{"QueueUrl":"` + standard + `","WaitTimeSeconds":21}`, "InvalidParameterValue", "<= 20"},
		{"ReceiveMessage", `{"QueueUrl":"` + standard + `","VisibilityTimeout":-1}`, "InvalidParameterValue", "43200"},
		{"DeleteMessage", `{"QueueUrl":"` + standard + `","ReceiptHandle":"AQEB"}`, "ReceiptHandleIsInvalid", "invalid"},
		{"ChangeMessageVisibility", `{"QueueUrl":"` + standard + `","ReceiptHandle":"AQEB"}`, "MissingParameter", "VisibilityTimeout"},
		{"ListQueues", `{"MaxResults":1001}`, "InvalidParameterValue", "between 1 and 1000"},
		{"ListQueues", `{"NextToken":"!"}`, "InvalidParameterValue", "token"},
		{"UntagQueue", `{"QueueUrl":"` + standard + `"}`, "InvalidParameterValue", "Tag keys"},
		{"TagQueue", `{"QueueUrl":"` + standard + `","Tags":{"":"x"}}`, "InvalidParameterValue", "between 1 and 128"},
		{"AddPermission", `{"QueueUrl":"` + standard + `","Label":"l","AWSAccountIds":["1"],"Actions":["CreateQueue"]}`, "InvalidParameterValue", "Only the queue owner"},
		{"RemovePermission", `{"QueueUrl":"` + standard + `","Label":"l"}`, "InvalidParameterValue", "can't find label"},
		{"StartMessageMoveTask", `{"SourceArn":"arn:aws:sqs:us-east-1:000000000000:jobs"}`, "InvalidParameterValue", "Dead Letter Queue"},
		{"StartMessageMoveTask", `{"SourceArn":"arn:aws:sqs:us-east-1:000000000000:none"}`, "ResourceNotFoundException", "SourceArn"},
		{"ListMessageMoveTasks", `{"SourceArn":"jobs"}`, "InvalidParameterValue", "arn:<partition>"},
		{"CancelMessageMoveTask", `{"TaskHandle":"x"}`, "InvalidParameterValue", "TaskHandle"},
	}
}

func TestQueueAttributes(t *testing.T) {
	c := newClient(t, Options{})
	c.must("CreateQueue", `{"QueueName":"dead"}`)
	c.must("CreateQueue", `{"QueueName":"jobs","tags":{"a":"b"},"Attributes":{"DelaySeconds":"5","RedrivePolicy":"{\"maxReceiveCount\":\"3\",\"deadLetterTargetArn\":\"arn:aws:sqs:us-east-1:000000000000:dead\"}"}}`)
	c.must("CreateQueue", `{"QueueName":"jobs","Attributes":{"DelaySeconds":"5","VisibilityTimeout":"30"}}`) // again
	c.must("SetQueueAttributes", `{"QueueUrl":"`+standard+`","Attributes":{"VisibilityTimeout":"7","Policy":"{}"}}`)
	c.must("SetQueueAttributes", `{"QueueUrl":"`+standard+`","Attributes":{"Policy":""}}`)
	got := c.must("GetQueueAttributes", `{"QueueUrl":"`+standard+`","AttributeNames":["All"]}`)["Attributes"].(map[string]any)
	delete(got, "CreatedTimestamp")
	delete(got, "LastModifiedTimestamp")
	want := map[string]any{
		"DelaySeconds": "5", "MaximumMessageSize": "1048576", "MessageRetentionPeriod": "345600", "ReceiveMessageWaitTimeSeconds": "0",
		"VisibilityTimeout": "7", "SqsManagedSseEnabled": "false", "ApproximateNumberOfMessages": "0",
		"ApproximateNumberOfMessagesNotVisible": "0", "ApproximateNumberOfMessagesDelayed": "0",
		"QueueArn":      "arn:aws:sqs:us-east-1:000000000000:jobs",
		"RedrivePolicy": `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:dead","maxReceiveCount":3}`,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
	if got := c.must("GetQueueAttributes", `{"QueueUrl":"`+standard+`"}`); len(got) != 0 {
		t.Errorf("nobody has asked for %v", got)
	}
	sources := c.must("ListDeadLetterSourceQueues", `{"QueueUrl":"http://localhost:4566/000000000000/dead"}`)
	if !reflect.DeepEqual(sources, map[string]any{"queueUrls": []any{standard}}) {
		t.Errorf("sources: %v", sources)
	}
}

func TestListingByPages(t *testing.T) {
	c := newClient(t, Options{})
	for _, name := range []string{"a1", "a2", "a3", "b1"} {
		c.must("CreateQueue", `{"QueueName":"`+name+`"}`)
	}
	first := c.must("ListQueues", `{"QueueNamePrefix":"a","MaxResults":2}`)
	token, _ := first["NextToken"].(string)
	second := c.must("ListQueues", `{"QueueNamePrefix":"a","MaxResults":2,"NextToken":"`+token+`"}`)
	if len(first["QueueUrls"].([]any)) != 2 || len(second["QueueUrls"].([]any)) != 1 || second["NextToken"] != nil {
		t.Errorf("%v, then %v", first, second)
	}
}

func TestMessages(t *testing.T) {
	c := newClient(t, Options{})
	c.must("CreateQueue", `{"QueueName":"jobs"}`)
	sent := c.must("SendMessage", `{"QueueUrl":"`+standard+`","MessageBody":"message-1","MessageAttributes":{"MyAttribute":{"DataType":"String","StringValue":"foobar"}},
		"MessageSystemAttributes":{"AWSTraceHeader":{"DataType":"String","StringValue":"Root=1"}}}`)
	// These sums are Amazon's.
	if sent["MD5OfMessageBody"] != "3d6b824fd8c1520e9a047d21fee6fb1f" || sent["MD5OfMessageAttributes"] != "adb59cd4678ea5a855436b949cd07ab6" {
		t.Errorf("sent: %v", sent)
	}
	batch := c.must("SendMessageBatch",
		`{"QueueUrl":"`+standard+`","Entries":[{"Id":"a","MessageBody":"x"},{"Id":"b","MessageBody":""},{"Id":"c","MessageBody":"y","DelaySeconds":9}]}`)
	failed := batch["Failed"].([]any)
	if len(failed) != 1 || failed[0].(map[string]any)["Id"] != "b" || failed[0].(map[string]any)["Code"] != "MissingParameter" {
		t.Errorf("batch: %v", batch)
	}
	got := c.must("ReceiveMessage",
		`{"QueueUrl":"`+standard+`","MaxNumberOfMessages":10,"AttributeNames":["AWSTraceHeader"],"MessageSystemAttributeNames":["ApproximateReceiveCount"],"MessageAttributeNames":["My.*"]}`)["Messages"].([]any)
	if len(got) != 2 {
		t.Fatalf("received: %v", got)
	}
	m := got[0].(map[string]any)
	handle, _ := m["ReceiptHandle"].(string)
	want := map[string]any{
		"Body": "message-1", "MD5OfBody": sent["MD5OfMessageBody"], "MessageId": sent["MessageId"], "ReceiptHandle": handle,
		"MD5OfMessageAttributes": sent["MD5OfMessageAttributes"],
		"MessageAttributes":      map[string]any{"MyAttribute": map[string]any{"DataType": "String", "StringValue": "foobar"}},
		"Attributes":             map[string]any{"AWSTraceHeader": "Root=1", "ApproximateReceiveCount": "1"},
	}
	if !reflect.DeepEqual(m, want) {
		t.Errorf("got  %v\nwant %v", m, want)
	}
	c.must("ChangeMessageVisibility", `{"QueueUrl":"`+standard+`","ReceiptHandle":"`+handle+`","VisibilityTimeout":60}`)
	for range 2 { // the second time it is gone, which is no error
		c.must("DeleteMessage", `{"QueueUrl":"`+standard+`","ReceiptHandle":"`+handle+`"}`)
	}
	c.refused(
		"ChangeMessageVisibility",
		`{"QueueUrl":"`+standard+`","ReceiptHandle":"`+handle+`","VisibilityTimeout":60}`,
		"InvalidParameterValue",
		"Message does not exist",
	)
	c.must("CreateQueue", `{"QueueName":"other"}`)
	c.refused("DeleteMessage", `{"QueueUrl":"http://x/000000000000/other","ReceiptHandle":"`+handle+`"}`, "ReceiptHandleIsInvalid", "")
	if empty := c.must("ReceiveMessage", `{"QueueUrl":"`+standard+`"}`); len(empty) != 0 {
		t.Errorf("an empty receive answers %v", empty)
	}
}

// A duplicate send gets the same response as the original.
func TestDuplicates(t *testing.T) {
	c := newClient(t, Options{})
	c.must("CreateQueue", `{"QueueName":"jobs.fifo","Attributes":{"FifoQueue":"true","ContentBasedDeduplication":"true","DeduplicationScope":"messageGroup"}}`)
	send := func(group, more string) map[string]any {
		return c.must("SendMessage", `{"QueueUrl":"`+fifo+`","MessageBody":"x","MessageGroupId":"`+group+`"`+more+`}`)
	}
	first := send("a", "")
	if again := send("a", ""); !reflect.DeepEqual(first, again) {
		t.Errorf("%v is answered %v the second time", first, again)
	}
	for _, other := range []map[string]any{send("b", ""), send("a", `,"MessageDeduplicationId":"1"`)} {
		if other["MessageId"] == first["MessageId"] || other["SequenceNumber"].(string) <= first["SequenceNumber"].(string) {
			t.Errorf("%v is taken for %v", other, first)
		}
	}
}

// denier allows only one action.
type denier struct{ allows access.Action }

func (d denier) Authorize(_ access.Principal, a access.Action, r access.Resource) error {
	if a == d.allows && r.Type == access.Topic && r.Name == "jobs" {
		return nil
	}
	return access.ErrDenied
}

// Without the permission that its row lists, an operation does nothing.
func TestEveryActionAsks(t *testing.T) {
	const arn = "arn:aws:sqs:us-east-1:000000000000:jobs"
	c := newClient(t, Options{Access: denier{access.Create}})
	c.must("CreateQueue", `{"QueueName":"jobs"}`)
	s := &service{Options: Options{Engine: c.engine}, engine: c.engine}
	for _, a := range s.actions() {
		if a.Name == "ListQueues" || a.Name == "CreateQueue" {
			continue
		}
		_, code, _ := c.ask(a.Name,
			`{"QueueUrl":"`+standard+`","QueueName":"jobs","SourceArn":"`+arn+`","TaskHandle":"`+handleOf(new(Move), arn)+`"}`)
		if code != "AccessDenied" {
			t.Errorf("%s answers %q to somebody who may not", a.Name, code)
		}
	}
	c.refused("CreateQueue", `{"QueueName":"other"}`, "AccessDenied", "other")
	if seen := c.must("ListQueues", `{}`); len(seen) != 0 {
		t.Errorf("somebody who may not sees %v", seen)
	}
}

// TestShapes compares testdata/shapes.txt with the code. The test module compares that file
// with an SDK.
func TestShapes(t *testing.T) {
	service := New(Options{Engine: newMemoryEngine()})
	text := service.Shapes()
	const path = "testdata/shapes.txt"
	if *rewrite {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if old, err := os.ReadFile(path); err != nil || string(old) != text {
		t.Errorf("%s is not up to date (%v): run go test ./internal/protocol/sqs -rewrite", path, err)
	}
}
