package sns_test

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// rig is a node with one topic.
type rig struct {
	*brokertest.Node
	t    *testing.T
	name string
}

func start(t *testing.T, spec *sns.TopicSpec) *rig {
	r := &rig{brokertest.Start(t, brokertest.Options{}), t, spec.Name}
	r.must(func(done func(error)) { r.SNS.CreateTopic(nil, spec, func(_ bool, err error) { done(err) }) })
	return r
}

func (r *rig) topic() *sns.Topic { return r.SNS.Topic("", r.name) }

func (r *rig) must(start func(done func(error))) {
	r.t.Helper()
	if err := r.Await(start); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) subscribe(queue string, attributes map[string]string) {
	r.t.Helper()
	r.must(func(done func(error)) {
		r.SNS.SubscribeEndpoint(nil, r.topic(), queue, attributes, func(_ *sns.Subscription, err error) { done(err) })
	})
}

func (r *rig) publish(n *sns.Notification) {
	r.t.Helper()
	r.must(func(done func(error)) {
		r.SNS.Notify(r.topic().Exchange, n, func(_ sns.Notified, err error) { done(err) })
	})
}

func (r *rig) holds(queue string, want int64) {
	r.t.Helper()
	r.Settle()
	if got := r.Queue("", queue).Stats().Ready; got != want {
		r.t.Errorf("%s holds %d messages, want %d", queue, got, want)
	}
}

// An earlier release checked nobody's right to write to a subscription's dead-letter queue.
func TestEarlierRedrivePolicyWaitsForAnAuthor(t *testing.T) {
	r := start(t, &sns.TopicSpec{Name: "t"})
	r.MustDeclare("q")
	r.MustDeclare("letters")
	attributes := map[string]string{
		route.RawMessageDelivery: "true", route.RedrivePolicy: `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:letters"}`,
	}
	r.must(func(done func(error)) { r.SNS.SubscribeWithoutAuthor(r.topic(), "q", attributes, done) })
	r.must(func(done func(error)) {
		r.DeleteQueue(metadata.Deleter{}, r.Queue("", "q"), false, false, func(_ int64, err error) { done(err) })
	})
	message := &sns.Notification{Message: sqsmessage.Message{Body: []byte("hello")}}
	r.publish(message)
	r.holds("letters", 0)
	r.subscribe("q", attributes)
	r.publish(message)
	r.holds("letters", 1)
}

// The original has no claim, so only the queue knows its id.
func TestRepeatFromBeforeTheUpgradeAfterAChangeOfTheScope(t *testing.T) {
	r := start(t, &sns.TopicSpec{Name: "t.fifo", Attributes: map[string]string{route.FIFOTopic: "true"}})
	r.MustDeclare("q")
	r.subscribe("q", nil)
	message := &sns.Notification{Message: sqsmessage.Message{Body: []byte("once"), Group: []byte("g"), Deduplication: []byte("1")}}
	r.must(func(done func(error)) {
		r.SNS.NotifyWithoutClaim(r.topic(), message, func(_ sns.Notified, err error) { done(err) })
	})
	r.must(func(done func(error)) {
		r.SNS.AlterTopic(nil, r.topic(), &sns.TopicChange{
			Attributes: map[string]string{route.FIFOThroughputScope: route.ScopeMessageGroup},
		}, done)
	})
	r.publish(message)
	r.holds("q", 1)
}
