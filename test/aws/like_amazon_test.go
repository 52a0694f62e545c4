package aws

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	snstypes "github.com/aws/aws-sdk-go-v2/service/sns/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"

	"github.com/polylog-mq/polylog/test/harness"
)

const queueARN = "arn:aws:sqs:eu-west-1:000000000000:"

// application uses SQS and SNS through Amazon's SDK.
type application struct {
	t      *testing.T
	queues *sqs.Client
	topics *sns.Client
}

// applicationOf returns an application whose access key has the given id, which is also its secret.
func applicationOf(t *testing.T, s *harness.Server, key string) *application {
	o := client(s).Options()
	o.Credentials = aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
		return aws.Credentials{AccessKeyID: key, SecretAccessKey: key}, nil
	})
	return &application{
		t,
		sqs.New(o),
		sns.New(sns.Options{BaseEndpoint: o.BaseEndpoint, Region: o.Region, HTTPClient: o.HTTPClient, Credentials: o.Credentials}),
	}
}

func (a *application) topic(name string) *string {
	a.t.Helper()
	in := &sns.CreateTopicInput{Name: &name, Attributes: map[string]string{"FifoTopic": fmt.Sprint(strings.HasSuffix(name, ".fifo"))}}
	return must(a.topics.CreateTopic(a.t.Context(), in))(a.t).TopicArn
}

// subscribe subscribes a queue with raw delivery, and with a dead-letter queue unless that is "".
func (a *application) subscribe(topic *string, queue, letters string) string {
	a.t.Helper()
	in := &sns.SubscribeInput{
		TopicArn:   topic,
		Protocol:   new("sqs"),
		Endpoint:   new(queueARN + queue),
		Attributes: map[string]string{"RawMessageDelivery": "true"},
	}
	if letters != "" {
		in.Attributes["RedrivePolicy"] = `{"deadLetterTargetArn":"` + queueARN + letters + `"}`
	}
	return *must(a.topics.Subscribe(a.t.Context(), in))(a.t).SubscriptionArn
}

func (a *application) publish(topic *string, body string) {
	a.t.Helper()
	must(a.topics.Publish(a.t.Context(), &sns.PublishInput{TopicArn: topic, Message: &body}))(a.t)
}

func (a *application) deleteQueue(name string) {
	a.t.Helper()
	must(a.queues.DeleteQueue(a.t.Context(), &sqs.DeleteQueueInput{QueueUrl: &name}))(a.t)
}

// gets receives and deletes a queue's visible messages, and compares their bodies.
func (a *application) gets(queue string, want ...string) {
	a.t.Helper()
	var got []string
	for _, m := range receive(a.t, a.queues, queue, 600, 0) {
		must(a.queues.DeleteMessage(a.t.Context(), &sqs.DeleteMessageInput{QueueUrl: &queue, ReceiptHandle: m.ReceiptHandle}))(a.t)
		got = append(got, *m.Body)
	}
	if !slices.Equal(got, want) {
		a.t.Errorf("%s has %q, want %q", queue, got, want)
	}
}

// counts compares the numbers of a queue's visible, invisible and delayed messages.
func (a *application) counts(queue, want string) {
	a.t.Helper()
	all := must(a.queues.GetQueueAttributes(a.t.Context(), &sqs.GetQueueAttributesInput{
		QueueUrl:       &queue,
		AttributeNames: []types.QueueAttributeName{"All"},
	}))(a.t).Attributes
	const name = "ApproximateNumberOfMessages"
	if got := all[name] + " " + all[name+"NotVisible"] + " " + all[name+"Delayed"]; got != want {
		a.t.Errorf("%s counts %s, want %s", queue, got, want)
	}
}

// supersede receives a queue's messages, lets their visibility timeouts end, and receives them again. It returns
// the receipt handles of the first receive.
func (a *application) supersede(queue string) (handles []*string) {
	a.t.Helper()
	for _, m := range receive(a.t, a.queues, queue, 600, 5) {
		must(a.queues.ChangeMessageVisibility(a.t.Context(), &sqs.ChangeMessageVisibilityInput{
			QueueUrl:      &queue,
			ReceiptHandle: m.ReceiptHandle,
		}))(a.t)
		handles = append(handles, m.ReceiptHandle)
	}
	if again := receive(a.t, a.queues, queue, 600, 5); len(again) != len(handles) || len(again) == 0 {
		a.t.Fatalf("received %d messages, and then %d", len(handles), len(again))
	}
	return handles
}

// cli runs a command, which must succeed, and returns all its output.
func cli(t *testing.T, s *harness.Server, stdin string, args ...string) string {
	t.Helper()
	out, errs, code := s.CLI(stdin, args...)
	if code != 0 {
		t.Fatalf("polylog %q: %s%s", args, out, errs)
	}
	return out + errs
}

func has(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

// codeOf returns the code of a call's error, or "".
func codeOf[T any](_ T, err error) string {
	if refused, ok := errors.AsType[smithy.APIError](err); ok {
		return refused.ErrorCode()
	} else if err != nil {
		return err.Error()
	}
	return ""
}

func TestEarlierReceiptHandleDeletes(t *testing.T) {
	t.Parallel()
	s := harness.Start(t)
	a := applicationOf(t, s, "any")
	deleteFrom := func(queue string, handle *string) string {
		return codeOf(a.queues.DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: &queue, ReceiptHandle: handle}))
	}
	queue := create(t, a.queues, "jobs", nil)
	for _, body := range []string{"a", "b", "c", "d"} {
		send(t, a.queues, queue, body)
	}
	handles := a.supersede(queue)
	s.Kill()
	s.Restart()
	if code := deleteFrom(queue, handles[0]); code != "" {
		t.Fatal(code)
	}
	a.counts(queue, "0 3 0")
	batch := &sqs.DeleteMessageBatchInput{QueueUrl: &queue}
	for i, handle := range []*string{handles[0], handles[1], handles[1], handles[2]} {
		batch.Entries = append(batch.Entries, types.DeleteMessageBatchRequestEntry{Id: new(fmt.Sprint(i)), ReceiptHandle: handle})
	}
	if out := must(a.queues.DeleteMessageBatch(t.Context(), batch))(t); len(out.Successful) != 4 {
		t.Errorf("the failures are %v", out.Failed)
	}
	a.counts(queue, "0 1 0")

	must(a.queues.PurgeQueue(t.Context(), &sqs.PurgeQueueInput{QueueUrl: &queue}))(t)
	send(t, a.queues, queue, "after the purge")
	deleteFrom(queue, handles[3])
	a.gets(queue, "after the purge")
	a.deleteQueue(queue)
	send(t, a.queues, create(t, a.queues, "jobs", nil), "in the new queue")
	a.supersede(queue)
	if code := deleteFrom(queue, handles[0]); code != "ReceiptHandleIsInvalid" {
		t.Errorf("a handle of the deleted queue: %q", code)
	}
	a.counts(queue, "0 1 0")

	fifo := create(t, a.queues, "jobs.fifo", map[string]string{"FifoQueue": "true", "ContentBasedDeduplication": "true"})
	must(a.queues.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: &fifo, MessageBody: new("a"), MessageGroupId: new("g")}))(t)
	if code := deleteFrom(fifo, a.supersede(fifo)[0]); code != "InvalidParameterValue" {
		t.Errorf("an earlier handle of a FIFO queue: %q", code)
	}
	a.counts(fifo, "0 1 0")
}

func TestRaisedDelayAppliesToVisibleMessages(t *testing.T) {
	t.Parallel()
	s := harness.Start(t)
	a := applicationOf(t, s, "any")
	setDelay := func(queue, seconds string) {
		must(a.queues.SetQueueAttributes(t.Context(), &sqs.SetQueueAttributesInput{
			QueueUrl:   &queue,
			Attributes: map[string]string{"DelaySeconds": seconds},
		}))(t)
	}
	standard := create(t, a.queues, "q", nil)
	fifo := create(t, a.queues, "q.fifo", map[string]string{"FifoQueue": "true", "ContentBasedDeduplication": "true"})
	for _, queue := range []string{standard, fifo} {
		must(a.queues.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: &queue, MessageBody: new("a"), MessageGroupId: new("g")}))(t)
		setDelay(queue, "900")
	}
	a.gets(standard, "a")
	a.gets(fifo)
	a.counts(fifo, "0 0 1")
	s.Kill()
	s.Restart()
	a.gets(fifo)
	setDelay(fifo, "0")
	a.gets(fifo, "a")
}

func TestSubscriptionOutlivesItsQueue(t *testing.T) {
	t.Parallel()
	s := harness.Start(t)
	a := applicationOf(t, s, "any")
	topic := a.topic("news")
	arn := a.subscribe(topic, "early", "")
	create(t, a.queues, "guarded", nil)
	a.subscribe(topic, "guarded", "letters")
	create(t, a.queues, "letters", nil)

	a.publish(topic, "one")
	out, _, code := s.CLI("", "check", "losses")
	has(t, out, `"news"`, `"early"`, "does not exist")
	if code == 0 {
		t.Error("the check passes")
	}
	has(t, cli(t, s, "", "sns", "describe", "news"), "1 meant for a missing queue", "its messages are dropped")
	create(t, a.queues, "early", nil)
	out, _, code = s.CLI("", "check", "losses")
	has(t, out, "has dropped 1 (while a subscription had no queue)")
	if code == 0 {
		t.Error("the check forgets the loss once the queue exists")
	}
	cli(t, s, "", "queue", "delete", "guarded")
	s.Kill()
	s.Restart()
	a.publish(topic, "two")
	a.gets("early", "two")
	a.gets("letters", "two")
	has(t, cli(t, s, "", "queue", "delete", "early", "--dry-run"), "the subscription to news stays")

	file := filepath.Join(t.TempDir(), "definitions.json")
	exported, _, _ := s.CLI("", "definitions", "export")
	if err := os.WriteFile(file, []byte(exported), 0o600); err != nil || !json.Valid([]byte(exported)) {
		t.Fatal(exported, err)
	}
	copied := applicationOf(t, harness.Start(t, "--definitions", file), "any")
	harness.Eventually(t, func() error {
		list, err := copied.topics.ListSubscriptionsByTopic(t.Context(), &sns.ListSubscriptionsByTopicInput{TopicArn: topic})
		if err == nil && (len(list.Subscriptions) != 2 || *list.Subscriptions[0].SubscriptionArn != arn) {
			err = fmt.Errorf("the imported subscriptions are %v", list.Subscriptions)
		}
		return err
	})
	copied.publish(topic, "imported")
	copied.gets("letters", "imported")

	cli(t, s, "", "trash", "restore", "guarded")
	must(a.topics.Unsubscribe(t.Context(), &sns.UnsubscribeInput{SubscriptionArn: &arn}))(t)
	a.publish(topic, "three")
	a.gets("guarded", "one", "three")
	a.gets("letters")
	a.gets("early")
}

func TestNewQueueReceivesOnlyWhatItsSubscriberMayWrite(t *testing.T) {
	t.Parallel()
	s := harness.Start(t)
	allow := func(user, write string) {
		cli(t, s, "", "permission", "set", user, "--configure", ".*", "--write", write, "--read", ".*")
	}
	for _, user := range []string{"owner", "subscriber"} {
		cli(t, s, "password\n", "user", "create", user)
		allow(user, ".*")
		cli(t, s, user+"\n", "access-key", "create", user, "--id", user, "--secret")
	}
	owner, subscriber := applicationOf(t, s, "owner"), applicationOf(t, s, "subscriber")
	topic := owner.topic("news")
	create(t, owner.queues, "inbox", nil)
	create(t, owner.queues, "letters", nil)
	arn := subscriber.subscribe(topic, "inbox", "letters")
	allow("subscriber", "^letters$")
	owner.publish(topic, "to the queue that was subscribed")
	owner.gets("inbox", "to the queue that was subscribed")

	owner.deleteQueue("inbox")
	create(t, owner.queues, "inbox", nil)
	s.Stop()
	s.Restart()
	owner.publish(topic, "redriven")
	allow("subscriber", "^$")
	owner.publish(topic, "dropped")
	owner.gets("inbox")
	owner.gets("letters", "redriven")
	has(t, cli(t, s, "", "sns", "describe", "news"), "may not be written by the subscriber 'subscriber'")

	if again := owner.subscribe(topic, "inbox", "letters"); again != arn {
		t.Errorf("the subscription %s has become %s", arn, again)
	}
	owner.publish(topic, "taken over")
	owner.gets("inbox", "taken over")
}

func TestCreateTopicComparesOnlyTheNamedTags(t *testing.T) {
	t.Parallel()
	a := applicationOf(t, harness.Start(t), "any")
	tagged := func(value string) *sns.CreateTopicInput {
		return &sns.CreateTopicInput{Name: new("t"), Tags: []snstypes.Tag{{Key: new("a"), Value: &value}}}
	}
	topic := must(a.topics.CreateTopic(t.Context(), tagged("1")))(t).TopicArn
	must(a.topics.TagResource(t.Context(), &sns.TagResourceInput{
		ResourceArn: topic,
		Tags:        []snstypes.Tag{{Key: new("b"), Value: new("2")}},
	}))(t)
	must(a.topics.CreateTopic(t.Context(), tagged("1")))(t)
	if code := codeOf(a.topics.CreateTopic(t.Context(), tagged("other"))); code != "InvalidParameter" {
		t.Errorf("with another value: %q", code)
	}
	if tags := must(a.topics.ListTagsForResource(t.Context(), &sns.ListTagsForResourceInput{ResourceArn: topic}))(t).Tags; len(tags) != 2 {
		t.Errorf("the tags are %v", tags)
	}
}

func TestRepeatGetsTheOriginalsAnswer(t *testing.T) {
	t.Parallel()
	s := harness.Start(t)
	a := applicationOf(t, s, "any")
	topic := a.topic("t.fifo")
	publish := func(id string) string {
		out := must(a.topics.Publish(t.Context(), &sns.PublishInput{
			TopicArn:               topic,
			Message:                &id,
			MessageGroupId:         new("g"),
			MessageDeduplicationId: &id,
		}))(t)
		return *out.SequenceNumber + " " + *out.MessageId
	}
	first := publish("first")
	must(a.topics.Subscribe(t.Context(), &sns.SubscribeInput{TopicArn: topic, Protocol: new("sqs"), Endpoint: new(queueARN + "q")}))(t)
	create(t, a.queues, "q", nil)
	second := publish("second")
	s.Kill()
	s.Restart()
	if again := publish("first"); again != first || second <= first {
		t.Errorf("the answers are %s, %s and, for the first's repeat, %s", first, second, again)
	}
	entry := snstypes.PublishBatchRequestEntry{
		Id:                     new("e"),
		Message:                new("other"),
		MessageGroupId:         new("g"),
		MessageDeduplicationId: new("second"),
	}
	batch := must(a.topics.PublishBatch(t.Context(), &sns.PublishBatchInput{
		TopicArn:                   topic,
		PublishBatchRequestEntries: []snstypes.PublishBatchRequestEntry{entry},
	}))(t)
	if ok := batch.Successful; len(ok) != 1 || *ok[0].SequenceNumber+" "+*ok[0].MessageId != second {
		t.Errorf("a repeat in a batch gets %v, want %s", ok, second)
	}
	got := receive(t, a.queues, "q", 600, 0)
	var e struct{ SequenceNumber, MessageID string }
	if len(got) != 1 || json.Unmarshal([]byte(*got[0].Body), &e) != nil || e.SequenceNumber+" "+e.MessageID != second {
		t.Errorf("the queue has %d messages, the first with %v, want %s", len(got), e, second)
	}
}

// doubtfulRequest is accepted with a warning, or refused with the code if the server is strict.
type doubtfulRequest struct {
	warning, code string
	// send returns the error's code.
	send func() string
}

func (a *application) doubtfulMessages() []doubtfulRequest {
	ctx, topic, fifo := a.t.Context(), a.topic("t"), a.topic("t.fifo")
	url := create(a.t, a.queues, "q", nil)
	subscribe := func(topic *string, endpoint, letters string) func() string {
		in := &sns.SubscribeInput{TopicArn: topic, Protocol: new("sqs"), Endpoint: &endpoint}
		if letters != "" {
			in.Attributes = map[string]string{"RedrivePolicy": `{"deadLetterTargetArn":"` + letters + `"}`}
		}
		return func() string { return codeOf(a.topics.Subscribe(ctx, in)) }
	}
	return []doubtfulRequest{
		{"URL as the endpoint", "InvalidParameter", subscribe(topic, url, "")},
		{"not the ARN of a queue", "InvalidParameter", subscribe(topic, queueARN+"other", "letters")},
		{"standard dead-letter queue", "InvalidParameter", subscribe(fifo, queueARN+"q.fifo", queueARN+"q")},
		{"empty subject", "InvalidParameter", func() string {
			return codeOf(a.topics.Publish(ctx, &sns.PublishInput{TopicArn: topic, Message: new("m"), Subject: new("")}))
		}},
		{"whole PublishBatch", "ParameterValueInvalid", func() string {
			empty := map[string]snstypes.MessageAttributeValue{"a": {DataType: new("String"), StringValue: new("")}}
			return codeOf(a.topics.PublishBatch(ctx, &sns.PublishBatchInput{
				TopicArn: topic,
				PublishBatchRequestEntries: []snstypes.PublishBatchRequestEntry{
					{Id: new("good"), Message: new("m")}, {Id: new("bad"), Message: new("m"), MessageAttributes: empty},
				},
			}))
		}},
	}
}

func (a *application) doubtfulProtections() []doubtfulRequest {
	ctx, o := a.t.Context(), a.queues.Options()
	streams := kinesis.New(kinesis.Options{
		BaseEndpoint: o.BaseEndpoint,
		Region:       o.Region,
		HTTPClient:   o.HTTPClient,
		Credentials:  o.Credentials,
	})
	must(streams.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: new("stream"), ShardCount: new(int32(1))}))(a.t)
	return []doubtfulRequest{
		{`service=sqs detail="encryption`, "InvalidAttributeValue", func() string {
			return codeOf(a.queues.CreateQueue(ctx, &sqs.CreateQueueInput{
				QueueName:  new("secret"),
				Attributes: map[string]string{"SqsManagedSseEnabled": "true"},
			}))
		}},
		{`service=sqs detail="a resource policy`, "InvalidAttributeValue", func() string {
			return codeOf(a.queues.SetQueueAttributes(ctx, &sqs.SetQueueAttributesInput{
				QueueUrl:   new("q"),
				Attributes: map[string]string{"Policy": "{}"},
			}))
		}},
		{`service=sns detail="encryption`, "InvalidParameter", func() string {
			return codeOf(a.topics.CreateTopic(ctx, &sns.CreateTopicInput{
				Name:       new("secret"),
				Attributes: map[string]string{"KmsMasterKeyId": "key"},
			}))
		}},
		{`service=kinesis detail="encryption`, "InvalidArgumentException", func() string {
			return codeOf(streams.StartStreamEncryption(ctx, &kinesis.StartStreamEncryptionInput{
				StreamName:     new("stream"),
				EncryptionType: "KMS",
				KeyId:          new("key"),
			}))
		}},
		{`service=dynamodb detail="encryption`, "Bad Request", func() string {
			return a.dynamoDB("CreateTable", `{"TableName":"secret","BillingMode":"PAY_PER_REQUEST","SSESpecification":{"Enabled":true},`+
				`"KeySchema":[{"AttributeName":"k","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"k","AttributeType":"S"}]}`)
		}},
	}
}

// dynamoDB sends a request, and returns the text of its status unless that is 200.
func (a *application) dynamoDB(operation, body string) string {
	r := must(http.NewRequestWithContext(a.t.Context(), http.MethodPost, *a.queues.Options().BaseEndpoint, strings.NewReader(body)))(a.t)
	r.Header = http.Header{"X-Amz-Target": {"DynamoDB_20120810." + operation}, "Content-Type": {"application/x-amz-json-1.0"}}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	return strings.TrimPrefix(http.StatusText(answer.StatusCode), "OK")
}

func TestStrict(t *testing.T) {
	t.Parallel()
	for _, strict := range []bool{false, true} {
		s := harness.Start(t, fmt.Sprint("--aws-strict=", strict))
		a := applicationOf(t, s, "any")
		for _, r := range append(a.doubtfulMessages(), a.doubtfulProtections()...) {
			switch code := r.send(); {
			case strict && code != r.code, !strict && code != "":
				t.Errorf("%s, strict %t: the code is %q", r.warning, strict, code)
			case !strict:
				harness.Eventually(t, func() error {
					if !strings.Contains(s.Log(), r.warning) {
						return fmt.Errorf("the log lacks %q:\n%s", r.warning, s.Log())
					}
					return nil
				})
			}
		}
		in := &sqs.GetQueueAttributesInput{QueueUrl: new("q"), AttributeNames: []types.QueueAttributeName{"SqsManagedSseEnabled"}}
		if got := must(a.queues.GetQueueAttributes(t.Context(), in))(t).Attributes["SqsManagedSseEnabled"]; got != "false" {
			t.Errorf("strict %t: SqsManagedSseEnabled is %s", strict, got)
		}
		if strict {
			a.publish(a.topic("t"), "a request that Amazon accepts")
			a.gets("q")
		}
	}
}

func TestEnvNamesTheEndpointOfSNS(t *testing.T) {
	t.Parallel()
	s := harness.Start(t)
	has(t, cli(t, s, "", "env"), "export AWS_ENDPOINT_URL_SNS='http://"+s.Address("aws")+"'")
}
