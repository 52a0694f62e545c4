package aws

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	snstypes "github.com/aws/aws-sdk-go-v2/service/sns/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestPublishOverCrashes kills the server while a client publishes to a FIFO topic, and repeats the
// Publish that was cut off. Each queue must have each of its messages once, in order, and in the
// form that its subscription had before the kills.
func TestPublishOverCrashes(t *testing.T) {
	s := harness.Start(t)
	c := client(s)
	o := c.Options()
	topics := sns.New(sns.Options{
		BaseEndpoint: o.BaseEndpoint,
		Region:       o.Region,
		HTTPClient:   o.HTTPClient,
		Credentials:  o.Credentials,
		Retryer:      aws.NopRetryer{},
	})
	topic := must(topics.CreateTopic(t.Context(), &sns.CreateTopicInput{
		Name: new("events.fifo"), Attributes: map[string]string{"FifoTopic": "true", "ContentBasedDeduplication": "true"},
	}))(t).TopicArn
	must(topics.TagResource(t.Context(), &sns.TagResourceInput{
		ResourceArn: topic,
		Tags:        []snstypes.Tag{{Key: new("team"), Value: new("billing")}},
	}))(t)
	for _, name := range []string{"raw.fifo", "wrapped.fifo", "even.fifo"} {
		create(t, c, name, map[string]string{"FifoQueue": "true"})
		subscription := must(topics.Subscribe(t.Context(), &sns.SubscribeInput{
			TopicArn: topic, Protocol: new("sqs"), Endpoint: new("arn:aws:sqs:eu-west-1:000000000000:" + name),
			Attributes: map[string]string{"RawMessageDelivery": strconv.FormatBool(name != "wrapped.fifo")},
		}))(t).SubscriptionArn
		if name == "even.fifo" {
			must(topics.SetSubscriptionAttributes(t.Context(), &sns.SetSubscriptionAttributesInput{
				SubscriptionArn: subscription, AttributeName: new("FilterPolicy"), AttributeValue: new(`{"rest":[0]}`),
			}))(t)
		}
	}
	publish := func(n int) error {
		_, err := topics.Publish(t.Context(), &sns.PublishInput{
			TopicArn: topic, Message: new(strconv.Itoa(n)), MessageGroupId: new("g"),
			MessageAttributes: map[string]snstypes.MessageAttributeValue{"rest": {DataType: new("Number"), StringValue: new(strconv.Itoa(n % 2))}},
		})
		return err
	}
	acknowledged := 0
	for range 3 {
		busy, ended := make(chan struct{}), make(chan struct{})
		go func(killAt int) {
			defer close(ended)
			for ; publish(acknowledged) == nil; acknowledged++ {
				if acknowledged == killAt {
					close(busy)
				}
			}
		}(acknowledged + 15)
		select {
		case <-busy:
		case <-ended:
			t.Fatalf("message %d: %v", acknowledged, publish(acknowledged))
		}
		s.Kill()
		<-ended
		s.Restart()
	}
	if err := publish(acknowledged); err != nil {
		t.Fatal(err)
	}
	for queue, step := range map[string]int{"raw.fifo": 1, "wrapped.fifo": 1, "even.fifo": 2} {
		var want []string
		for n := 0; n <= acknowledged; n += step {
			want = append(want, fmt.Sprint(n, " ", n%2))
		}
		if got := notifications(t, c, queue, *topic); !slices.Equal(got, want) {
			t.Errorf("%s has %q after message %d", queue, got, acknowledged)
		}
	}
	tags := must(topics.ListTagsForResource(t.Context(), &sns.ListTagsForResourceInput{ResourceArn: topic}))(t).Tags
	if len(tags) != 1 || *tags[0].Value != "billing" {
		t.Errorf("the tags are %v", tags)
	}
}

// must returns a function that returns a call's result, or fails the test with its error.
func must[T any](result T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
}

// notifications empties a queue, and returns each message's published body and its attribute "rest".
func notifications(t *testing.T, c *sqs.Client, queue, topic string) (all []string) {
	t.Helper()
	for got := receive(t, c, queue, 600, 5); len(got) > 0; got = receive(t, c, queue, 600, 0) {
		for _, m := range got {
			must(c.DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: &queue, ReceiptHandle: m.ReceiptHandle}))(t)
			if queue != "wrapped.fifo" {
				all = append(all, *m.Body+" "+aws.ToString(m.MessageAttributes["rest"].StringValue))
				continue
			}
			var e struct {
				TopicArn, Message string
				MessageAttributes map[string]struct{ Value string }
			}
			if err := json.Unmarshal([]byte(*m.Body), &e); err != nil || e.TopicArn != topic {
				t.Fatalf("the envelope is %s: %v", *m.Body, err)
			}
			all = append(all, e.Message+" "+e.MessageAttributes["rest"].Value)
		}
	}
	return all
}
