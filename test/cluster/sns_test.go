package cluster

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// askingAWS returns a function that sends a request to SNS or SQS, which must succeed.
func askingAWS(t *testing.T) func(s *harness.Server, action string, parameters ...string) string {
	return func(s *harness.Server, action string, parameters ...string) string {
		t.Helper()
		form := url.Values{"Action": {action}}
		for _, p := range parameters {
			name, value, _ := strings.Cut(p, "=")
			form.Set(name, value)
		}
		answer := overHTTP(t.Context(), http.MethodPost, "http://"+s.Address("aws"), form.Encode(), http.Header{
			"Content-Type": {"application/x-www-form-urlencoded"},
		})
		if !strings.HasPrefix(answer, "200 OK") {
			t.Errorf("%s: %s", action, answer)
		}
		return answer
	}
}

// snsTopics checks that a subscription, and each change of its filter policy, applies to the next
// Publish at another node, and that both nodes answer a repeat as its original.
func snsTopics(t *testing.T, follower, other *harness.Server) {
	const topic = "TopicArn=arn:aws:sns:us-east-1:000000000000:events.fifo"
	ask := askingAWS(t)
	ask(follower, "CreateTopic", "Name=events.fifo", "Attributes.entry.1.key=FifoTopic", "Attributes.entry.1.value=true")
	subscription := ""
	for _, queue := range []string{"sns-all", "sns-filtered"} {
		ask(follower, "CreateQueue", "QueueName="+queue)
		answer := ask(other, "Subscribe", topic, "Protocol=sqs", "Endpoint=arn:aws:sqs:us-east-1:000000000000:"+queue,
			"Attributes.entry.1.key=FilterPolicyScope", "Attributes.entry.1.value=MessageBody")
		subscription = "SubscriptionArn=" + regexp.MustCompile(`<SubscriptionArn>([^<]+)`).FindStringSubmatch(answer)[1]
	}
	const rounds = 4
	nodes := [2]*harness.Server{follower, other}
	for round := range rounds {
		ask(nodes[round%2], "SetSubscriptionAttributes", subscription,
			"AttributeName=FilterPolicy", fmt.Sprintf(`AttributeValue={"n":[%d]}`, round))
		var results []string
		for i, n := range []int{round, round, -1 - round} {
			answer := ask(nodes[(round+1+i)%2], "Publish", topic, fmt.Sprintf(`Message={"n":%d}`, n),
				"MessageGroupId=g", fmt.Sprint("MessageDeduplicationId=", n))
			results = append(results, regexp.MustCompile(`<PublishResult>.*</PublishResult>`).FindString(answer))
		}
		if results[0] != results[1] || results[0] == results[2] {
			t.Errorf("a message, its repeat and another message get %q", results)
		}
	}
	for queue, want := range map[string]int{"sns-all": 2 * rounds, "sns-filtered": rounds} {
		answer := ask(follower, "ReceiveMessage", "QueueUrl="+queue, "MaxNumberOfMessages=10", "WaitTimeSeconds=10")
		if got := strings.Count(answer, "<Body>"); got != want {
			t.Errorf("%s has %d messages, want %d: %s", queue, got, want, answer)
		}
	}
}

// snsOrder checks that the messages which two nodes get for one group at once have one order in all queues.
func snsOrder(t *testing.T, follower, other *harness.Server) {
	const topic, queues, each = "TopicArn=arn:aws:sns:us-east-1:000000000000:ordered.fifo", 4, 25
	ask := askingAWS(t)
	ask(follower, "CreateTopic", "Name=ordered.fifo", "Attributes.entry.1.key=FifoTopic", "Attributes.entry.1.value=true")
	for q := range queues {
		ask(follower, "CreateQueue", fmt.Sprint("QueueName=ordered-", q))
		ask(follower, "Subscribe", topic, "Protocol=sqs", fmt.Sprint("Endpoint=arn:aws:sqs:us-east-1:000000000000:ordered-", q))
	}
	nodes := []*harness.Server{follower, other, follower, other}
	var publishers sync.WaitGroup
	for p, s := range nodes {
		publishers.Go(func() {
			for i := range each {
				ask(s, "Publish", topic, "Message=m", "MessageGroupId=g", fmt.Sprint("MessageDeduplicationId=", p*each+i))
			}
		})
	}
	publishers.Wait()
	for q := range queues {
		var numbers []string
		for len(numbers) < len(nodes)*each && !t.Failed() {
			answer := ask(follower, "ReceiveMessage", fmt.Sprint("QueueUrl=ordered-", q),
				"MaxNumberOfMessages=10", "WaitTimeSeconds=10", "VisibilityTimeout=600")
			numbers = append(numbers, regexp.MustCompile(`\b1\d{19}\b`).FindAllString(answer, -1)...)
		}
		if !slices.IsSorted(numbers) {
			t.Errorf("queue %d does not have its messages in the order of their sequence numbers", q)
		}
	}
	for _, s := range nodes[:2] { // at least one of them passes the request on
		const entry = "PublishBatchRequestEntries.member."
		answer := ask(s, "PublishBatch", topic,
			entry+"1.Id=valid", entry+"1.Message=m", entry+"1.MessageGroupId=g", entry+"1.MessageDeduplicationId=a",
			entry+"1.Subject=about", entry+"1.MessageAttributes.entry.1.Name=colour",
			entry+"1.MessageAttributes.entry.1.Value.DataType=String", entry+"1.MessageAttributes.entry.1.Value.StringValue=red",
			entry+"2.Id=empty", entry+"2.Message=", entry+"2.MessageGroupId=g", entry+"2.MessageDeduplicationId=b",
			entry+"3.Id=later", entry+"3.Message=m", entry+"3.MessageGroupId=g", entry+"3.MessageDeduplicationId=c")
		if strings.Count(answer, "<SequenceNumber>") != 1 ||
			!strings.Contains(answer, "<Code>InvalidParameter</Code>") || !strings.Contains(answer, "An earlier entry") {
			t.Errorf("a batch with an invalid entry: %s", answer)
		}
	}
	answer := ask(follower, "ReceiveMessage", "QueueUrl=ordered-0", "MaxNumberOfMessages=10", "WaitTimeSeconds=10")
	if !regexp.MustCompile(`about.*colour.*red`).MatchString(strings.ReplaceAll(answer, "\n", "")) {
		t.Errorf("the batch's message: %s", answer)
	}
}
