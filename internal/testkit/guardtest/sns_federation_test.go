package guardtest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// startFederated federates the SNS topic "own" from the topic "up". The queue "own" subscribes with the given arguments.
func startFederated(t *testing.T, arguments string) *node {
	n := startWithDeniedNames(t)
	n.wantHTTP(true, root, "POST /api/bindings/%2F/e/own/q/own", `{"arguments":{`+arguments+`}}`)
	n.wantHTTP(true, root, putUpstream, `{"value":{"uri":"`+rootURI+`","exchange":"up","reconnect-delay":1}}`)
	n.wantHTTP(true, root, putPolicy, `{"pattern":"^own$","apply-to":"exchanges","definition":{"federation-upstream":"up"}}`)
	n.awaitLinks(1, running)
	return n
}

func (n *node) publishUpstream(fields string) (answer string) {
	return n.askAWS("sns:Publish", `{"TopicArn":%q,%s}`, strings.TrimSuffix(topicARN, topic)+"up", fields)
}

func (n *node) takeOne(queue string) (answer string) {
	n.t.Helper()
	n.eventually(queue+" has a message", func() bool {
		answer = n.askHTTP("POST /api/queues/%2F/"+queue+"/get", `{"count":1,"ackmode":"ack_requeue_false"}`)
		return strings.Contains(answer, "payload")
	})
	return answer
}

// AMQP drops these attributes' names, or gives them a meaning of its own.
func TestALinkKeepsTheAttributesOfAnSNSMessage(t *testing.T) {
	t.Parallel()
	n := startFederated(t, fmt.Sprintf(`"x-sns-RawMessageDelivery":"false","x-sns-FilterPolicy":%q`,
		`{"timestamp":[5],"CC":["x"],"key":["5"]}`))
	answer := n.publishUpstream(`"Message":"m","Subject":"greeting","MessageAttributes":{"timestamp":{"DataType":"Number","StringValue":"5"},
		"CC":{"DataType":"String.Array","StringValue":"[\"x\"]"},"key":{"DataType":"String","StringValue":"5"},
		"` + strings.Repeat("n", 256) + `":{"DataType":"String","StringValue":"long"}}`)
	id := regexp.MustCompile(`MessageId\W+([0-9a-f-]{36})`).FindStringSubmatch(answer)[1]
	if got := n.takeOne("own"); !strings.Contains(got, "greeting") || !strings.Contains(got, id) || strings.Count(got, `\"Value\"`) != 4 {
		t.Errorf("the envelope of %s is %s", id, got)
	}
}

func TestALinkAddsNoAttributeToAnEnvelope(t *testing.T) {
	t.Parallel()
	n := startFederated(t, `"x-sns-RawMessageDelivery":"false"`)
	n.wantHTTP(true, root, "POST /api/exchanges/%2F/up/publish", `{"routing_key":"","payload":"x"}`)
	if got := n.takeOne("own"); strings.Contains(got, "MessageAttributes") {
		t.Errorf("the envelope is %s", got)
	}
}

func TestALinkWaitsForAFullSubscriber(t *testing.T) {
	t.Parallel()
	n := startFederated(t, "")
	n.wantHTTP(true, root, "PUT /api/queues/%2F/small", `{"durable":true,"arguments":{"x-max-length":1,"x-overflow":"reject-publish"}}`)
	n.wantHTTP(true, root, "POST /api/bindings/%2F/e/own/q/small", `{}`)
	n.publishUpstream(`"Message":"fits"`)
	n.publishUpstream(`"Message":"is refused once"`)
	n.eventually("health names the queue", func() bool { return strings.Contains(n.askHTTP("GET /v1/health?checks=federation", ""), "small") })
	for range 3 {
		n.publishUpstream(`"Message":"waits"`)
	}
	for range 5 {
		n.takeOne("small")
	}
	n.awaitLinks(1, `"forwarded":5`)
	if got := n.recordsIn("own"); got != 6 {
		t.Errorf("the other subscriber has %d messages, want 5 and one duplicate", got)
	}
}

func TestALinkResumesWhenASubscriberAcceptsTheMessage(t *testing.T) {
	t.Parallel()
	n := startFederated(t, `"x-sns-RawMessageDelivery":"false"`)
	n.askAWS("sqs:CreateQueue", `{"QueueName":"small","Attributes":{"MaximumMessageSize":"1024"}}`)
	n.wantHTTP(true, root, "POST /api/bindings/%2F/e/own/q/small", `{}`)
	n.publishUpstream(`"Message":"` + strings.Repeat("x", 2000) + `"`)
	n.eventually("health names the queue", func() bool { return strings.Contains(n.askHTTP("GET /v1/health?checks=federation", ""), "small") })
	n.publishUpstream(`"Message":"waits"`)
	n.askAWS("sqs:SetQueueAttributes", `{"QueueUrl":"small","Attributes":{"MaximumMessageSize":"4096"}}`)
	n.awaitLinks(1, `"forwarded":2`)
	for _, queue := range []string{"own", "small"} {
		if got := n.recordsIn(queue); got != 2 {
			t.Errorf("%s has %d messages, want 2", queue, got)
		}
	}
}

func TestPublishRefusesAttributesThatALinkCannotCarry(t *testing.T) {
	t.Parallel()
	n := startFederated(t, "")
	for size, want := range map[int]string{135_000: "federation link carries at most", 122_000: "MessageId"} {
		answer := n.publishUpstream(`"Message":"m","MessageAttributes":{"a":{"DataType":"String","StringValue":"` +
			strings.Repeat("x", size) + `"}}`)
		if !strings.Contains(answer, want) {
			t.Errorf("%d bytes: %s", size, answer)
		}
	}
	n.awaitLinks(1, `"forwarded":1`)
}
