package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// The FIFO topic of a notifier, and its queues. The first two queues get every message, and the third
// those with even numbers. The fourth is subscribed and unsubscribed again and again.
const (
	snsTopic   = "events.fifo"
	snsRaw     = "sns-raw"
	snsWrapped = "sns-wrapped"
	snsEven    = "sns-even"
	snsPassing = "sns-passing"
)

// notifier publishes numbered messages to an SNS FIFO topic at random nodes, each until it is
// acknowledged, while it alters the topic and its subscriptions. Every queue must end up with each of
// its messages once and in order, and the topic with every acknowledged tag.
type notifier struct {
	w *world
	// n.published counts the acknowledged messages, and n.changes the changes that were tried.
	published, changes int
	tags               []string
	subscribed         bool
	// answer is the first result for the latest message that a node has returned, and previous that of the one before.
	answer, previous sns.Notified
	ending, ended    bool
}

// snsRequest is a request that is carried out at a node whose definitions are up to date. t is nil
// if the topic does not exist.
type snsRequest func(b *broker.Broker, t *sns.Topic, done func(error))

func (n *notifier) finish() { n.ending = true }

func (n *notifier) busy() string {
	if !n.ended {
		return "a message for the SNS topic is not acknowledged"
	}
	return ""
}

// insist repeats a request at random nodes until it succeeds, and then calls next.
func (n *notifier) insist(request snsRequest, next func()) {
	w := n.w
	again := func() { w.after(around(w.clients, 100*time.Millisecond), func() { n.insist(request, next) }) }
	w.ask(w.servingNode(), time.Second, func(b *broker.Broker, reply func(func())) {
		done := func(err error) {
			reply(func() {
				switch {
				case err == nil:
					next()
				case isTransient(err), is(err, broker.ErrUnknownSubscription):
					again()
				default:
					w.fail("a request about the SNS topic: %v", err)
				}
			})
		}
		b.ReadBarrier(record.MetadataShard, func(err error) {
			if err != nil {
				done(err)
				return
			}
			request(b, b.SNS.Topic("", snsTopic), done)
		})
	}, again)
}

func createSNSTopic(b *broker.Broker, _ *sns.Topic, done func(error)) {
	spec := &sns.TopicSpec{Name: snsTopic, Attributes: map[string]string{route.FIFOTopic: "true", route.ContentBasedDeduplication: "true"}}
	b.SNS.CreateTopic(nil, spec, func(_ bool, err error) { done(err) })
}

// subscribing returns the request that declares a queue and subscribes it.
func subscribing(queue string) snsRequest {
	return func(b *broker.Broker, t *sns.Topic, done func(error)) {
		b.DeclareQueue(nil, &broker.QueueSpec{Name: queue, Durable: true, Settings: queues.DefaultQueueSettings()},
			func(_ *queues.Queue, _ bool, err error) {
				if err != nil {
					done(err)
					return
				}
				attributes := map[string]string{route.RawMessageDelivery: strconv.FormatBool(queue != snsWrapped)}
				b.SNS.Subscribe(nil, t, queue, attributes, func(_ *sns.Subscription, err error) { done(err) })
			})
	}
}

// subscriptionOf returns a queue's subscription, or nil.
func subscriptionOf(b *broker.Broker, t *sns.Topic, queue string) *sns.Subscription {
	for _, s := range b.SNS.Subscriptions(t) {
		if s.Queue == queue {
			return &s
		}
	}
	return nil
}

// refiltering returns the request that gives snsEven a new filter policy, which matches the same messages.
func refiltering(version int) snsRequest {
	return func(b *broker.Broker, t *sns.Topic, done func(error)) {
		policy := map[string]string{route.FilterPolicy: fmt.Sprintf(`{"rest":[0,"version %d"]}`, version)}
		b.SNS.AlterSubscription(nil, subscriptionOf(b, t, snsEven), policy, done)
	}
}

func (n *notifier) begin() {
	n.prepare(createSNSTopic, subscribing(snsRaw), subscribing(snsWrapped), subscribing(snsEven), refiltering(0))
}

// prepare carries out the requests in order, and then starts to publish and to change.
func (n *notifier) prepare(requests ...snsRequest) {
	if len(requests) > 0 {
		n.insist(requests[0], func() { n.prepare(requests[1:]...) })
		return
	}
	n.subscribed = true
	n.publish()
	n.change()
	n.change() // two clients, whose changes collide
}

func (n *notifier) publish() {
	n.ended = n.ending
	if n.ended {
		return
	}
	m := &sns.Notification{Message: sqsmessage.Message{
		Body: fmt.Append(nil, n.published), Group: []byte("g"),
		Attributes: []sqsmessage.Attribute{{Name: "rest", Type: "Number", Value: fmt.Append(nil, n.published%2)}},
	}}
	number := n.published
	request := func(b *broker.Broker, t *sns.Topic, done func(error)) {
		b.SNS.Notify(t.Exchange, m, func(result sns.Notified, err error) {
			if err == nil && number == n.published {
				n.answered(result)
			}
			done(err)
		})
	}
	next := func() {
		n.published++
		n.previous, n.answer = n.answer, sns.Notified{}
		n.w.after(around(n.w.clients, 50*time.Millisecond), n.publish)
	}
	if number%4 == 0 {
		n.insist(request, func() { n.insist(request, next) })
		return
	}
	n.insist(request, next)
}

// answered checks that all nodes give a message the same id and sequence number, and that the numbers grow.
func (n *notifier) answered(result sns.Notified) {
	result.Queues = 0
	if n.answer == (sns.Notified{}) {
		n.answer = result
	}
	if result != n.answer || result.SequenceNumber <= n.previous.SequenceNumber {
		n.w.fail("message %d of the SNS topic gets %v and %v, after %v", n.published, n.answer, result, n.previous)
	}
}

func (n *notifier) change() {
	if n.ending {
		return
	}
	n.changes++
	next := func() { n.w.after(upTo(n.w.clients, 200*time.Millisecond), n.change) }
	switch kind := n.w.clients.IntN(4); {
	case kind == 0 && len(n.tags) < 40:
		key := fmt.Sprint("tag ", n.changes)
		n.insist(func(b *broker.Broker, t *sns.Topic, done func(error)) {
			b.SNS.AlterTopic(nil, t, &sns.TopicChange{Tags: map[string]string{key: ""}}, done)
		}, func() { n.tags = append(n.tags, key); next() })
	case kind == 1:
		n.insist(func(b *broker.Broker, t *sns.Topic, done func(error)) {
			if s := subscriptionOf(b, t, snsPassing); s != nil {
				b.SNS.Unsubscribe(nil, s, done)
				return
			}
			subscribing(snsPassing)(b, t, done)
		}, next)
	default:
		n.insist(refiltering(n.changes), next)
	}
}

// verify checks every node at the end of a run.
func (n *notifier) verify() {
	if n.published < 50 || len(n.tags) < 5 {
		n.w.fail("only %d messages were published to the SNS topic, and %d tags set", n.published, len(n.tags))
		return
	}
	n.w.alive(func(at *node) {
		if at.broker.Metadata.Unroutable("", snsTopic).OvertakenAt != 0 {
			n.w.fail("node %d reports a message of the SNS topic out of order, though each waits for the previous one", at.id)
		}
		tags := at.broker.SNS.Topic("", snsTopic).Tags()
		for _, key := range n.tags {
			if _, ok := tags[key]; !ok {
				n.w.fail("node %d lacks the SNS topic's %s, which was acknowledged", at.id, key)
			}
		}
		for _, queue := range []string{snsRaw, snsWrapped, snsEven} {
			var want []string
			for i := range n.published {
				if queue != snsEven || i%2 == 0 {
					want = append(want, strconv.Itoa(i))
				}
			}
			if got, err := notificationsIn(at.broker.Queue("", queue).Partition(), queue == snsWrapped); err != nil || !slices.Equal(got, want) {
				n.w.fail("after %d messages, %s at node %d holds %v: %v", n.published, queue, at.id, got, err)
			}
		}
	})
}

// notificationsIn returns the published bodies in a queue from which nothing was consumed.
func notificationsIn(p *shard.Partition, wrapped bool) (bodies []string, err error) {
	var r shard.Result
	defer r.Release()
	for next, end := record.Offset(0), p.Replica().HighWatermark(); next < end; next = r.Next {
		if err := p.Replica().Read(&r, next, end, 1<<20, true); err != nil {
			return nil, fmt.Errorf("at offset %d: %w", next, err)
		}
		for _, batch := range r.Batches {
			if err := record.Records(batch, func(rec record.Record) (err error) {
				e := struct{ Message string }{string(rec.Value)}
				if wrapped {
					err = json.Unmarshal(rec.Value, &e)
				}
				bodies = append(bodies, e.Message)
				return err
			}); err != nil {
				return nil, err
			}
		}
	}
	return bodies, nil
}

// notifyOverPowerCuts runs a notifier while the leaders of the groups lose power in turn.
func (w *world) notifyOverPowerCuts() {
	n, turn := &notifier{w: w}, 0
	w.actors = append(w.actors, n)
	n.begin()
	w.every(6*time.Second, func() {
		turn++
		if at := w.leader(record.ShardID(turn % (w.o.Shards + 1))); at != nil && n.subscribed && !w.healed {
			at.crash(at.disk.crash(w.disks.Uint64(), w.o.Survival))
			w.after(2*time.Second, at.restart)
		}
	})
}
