package aws

import (
	"errors"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sns"

	"github.com/polylog-mq/polylog/test/harness"
)

func TestOvertakenRetryIsReported(t *testing.T) {
	t.Parallel()
	s := harness.Start(t)
	a := applicationOf(t, s, "any")
	topic := a.topic("news.fifo")
	cli(t, s, "", "queue", "create", "small", "--max-length", "1", "-a", "x-overflow=reject-publish")
	create(t, a.queues, "large", nil)
	a.subscribe(topic, "small", "")
	a.subscribe(topic, "large", "")
	publish := func(group, body string, succeeds bool) {
		t.Helper()
		in := &sns.PublishInput{TopicArn: topic, Message: &body, MessageGroupId: &group, MessageDeduplicationId: &body}
		if _, err := a.topics.Publish(t.Context(), in, func(o *sns.Options) { o.RetryMaxAttempts = 1 }); (err == nil) != succeeds {
			t.Fatalf("publishing %s: %v", body, err)
		}
	}
	deliver := func(group, body string) {
		t.Helper()
		publish(group, body, true)
		a.gets("small", body)
	}

	publish("g", "one", true)
	for _, body := range []string{"two", "three", "four"} {
		publish("g", body, false)
	}
	a.gets("small", "one")
	deliver("other", "unrelated")
	deliver("g", "two")
	deliver("g", "four")
	cli(t, s, "", "check", "losses", "news.fifo") // retries in their order are no finding

	cli(t, s, "", "queue", "purge", "small")
	s.Stop()
	s.Restart()
	deliver("g", "three")
	a.gets("large", "one", "two", "three", "four", "unrelated")
	harness.Eventually(t, func() error {
		if !strings.Contains(s.DataNode().Log(), `later one of its group" queue=small vhost=/`) {
			return errors.New("the log does not name the queue")
		}
		if harness.AtGateway() { // it learns of the finding when the data node logs its counts
			if _, _, code := s.CLI("", "check", "losses", "news.fifo"); code == 0 {
				return errors.New("the gateway's check passes")
			}
		}
		return nil
	})
	for _, name := range []string{"large", "news.fifo"} {
		out, _, code := s.CLI("", "check", "losses", name)
		has(t, out, `"news.fifo" in vhost "/"`, "may differ in their order")
		if code == 0 {
			t.Error("the check passes")
		}
		s.Kill()
		s.Restart()
	}
}
