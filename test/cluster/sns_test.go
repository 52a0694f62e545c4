package cluster

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// snsTopics checks that a subscription, and each change of its filter policy, applies to the next
// Publish at another node, and that both nodes answer a repeat as its original.
func snsTopics(t *testing.T, follower, other *harness.Server) {
	const topic = "TopicArn=arn:aws:sns:us-east-1:000000000000:events.fifo"
	ask := func(s *harness.Server, action string, parameters ...string) string {
		t.Helper()
		form := url.Values{"Action": {action}}
		for _, p := range parameters {
			name, value, _ := strings.Cut(p, "=")
			form.Set(name, value)
		}
		answer := overHTTP(t.Context(), http.MethodPost, "http://"+s.Address("aws"), form.Encode(), http.Header{"Content-Type": {"application/x-www-form-urlencoded"}})
		if !strings.HasPrefix(answer, "200 OK") {
			t.Fatalf("%s: %s", action, answer)
		}
		return answer
	}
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
		ask(nodes[round%2], "SetSubscriptionAttributes", subscription, "AttributeName=FilterPolicy", fmt.Sprintf(`AttributeValue={"n":[%d]}`, round))
		var results []string
		for i, n := range []int{round, round, -1 - round} {
			answer := ask(nodes[(round+1+i)%2], "Publish", topic, fmt.Sprintf(`Message={"n":%d}`, n), "MessageGroupId=g", fmt.Sprint("MessageDeduplicationId=", n))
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
