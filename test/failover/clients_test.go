package failover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// setupTime bounds each step before the fault.
	setupTime = 2 * time.Minute
	// sendInterval is the time between a producer's messages, and retryInterval an application's pause after an error.
	sendInterval  = 500 * time.Millisecond
	retryInterval = 500 * time.Millisecond
	// silenceTimeout is the timeout by which clients leave a silent node. Under other faults they have only their
	// libraries' defaults, because a timeout would hide a node that leaves them waiting.
	silenceTimeout = 10 * time.Second
	// exclusiveNameTime is how long a node that cannot be reached keeps the names of its exclusive queues.
	exclusiveNameTime = 35 * time.Second
)

// client is a kind of application.
type client struct {
	name, listener string
	// create creates the object for a flow, and returns its name in /v1/topics. It is nil if there is none.
	create func(context.Context, *session) (string, error)
	// produce and consume create a library's client, and use it until it is unusable or the context ends.
	// consume is nil if the producer's acknowledgement is all that the application waits for.
	produce, consume func(context.Context, *session) error
	// excused is the time that this client may wait in addition to the promise.
	excused time.Duration
}

var clients = []client{
	{name: "librdkafka", listener: "kafka", create: createTopic, produce: produceKcat, consume: consumeKcat},
	{name: "java", listener: "kafka", create: createTopic, produce: produceJava, consume: consumeJava},
	{name: "franz-go", listener: "kafka", create: createTopic, produce: produceFranz, consume: consumeFranz},
	{name: "amqp", listener: "amqp", create: createQueue, produce: produceAMQP, consume: consumeAMQP},
	{name: "declare", listener: "amqp", produce: declareQueues},
	{name: "exclusive", listener: "amqp", produce: useExclusiveQueue(false)},
	{name: "exclusive-name", listener: "amqp", produce: useExclusiveQueue(true), excused: exclusiveNameTime},
	{name: "amqp10", listener: "amqp", create: createQueue, produce: produceAMQP10, consume: consumeAMQP10},
	{name: "mqtt", listener: "mqtt", create: createMQTTSession, produce: produceMQTT, consume: consumeMQTT},
	{name: "stomp", listener: "stomp", create: createQueue, produce: produceSTOMP, consume: consumeSTOMP},
	{name: "sqs", listener: "aws", create: createSQSQueue, produce: produceSQS, consume: consumeSQS},
	{name: "kinesis", listener: "aws", create: createKinesisStream, produce: produceKinesis, consume: consumeKinesis},
	{name: "redis", listener: "redis", create: createRedisGroup, produce: produceRedis, consume: consumeRedis},
	{name: "sql", listener: "sql", create: createSQLStream, produce: produceSQL, consume: consumeSQL},
}

// session is one producer or consumer, through all its connections.
type session struct {
	w      *world
	client client
	// label names the session in events and failures.
	label string
	// object is the name of the topic, queue or stream.
	object  string
	address string
	flow    *flow
	// unacknowledged is the body that send repeats after an error, or "".
	unacknowledged string
	// progressed receives a value when the session has been served.
	progressed  chan struct{}
	lastProblem atomic.Value
}

// route is a flow with its ends. The consumer is nil if the client has none.
type route struct {
	client             client
	object             string
	flow               *flow
	producer, consumer *session
	// fromSick is set if the producer began at the sick node, and the consumer at a healthy one.
	fromSick bool
}

// startRoute starts a producer and its consumer.
func (w *world) startRoute(r *route) {
	c, from, to := r.client, w.peers[0], w.sick
	if r.fromSick {
		from, to = to, from
	}
	start := func(role string, n *node, work func(context.Context, *session) error) *session {
		s := &session{w: w, client: c, object: r.object, flow: r.flow, progressed: make(chan struct{}, 1)}
		s.label = fmt.Sprintf("%s %s of the %s node", c.name, role, map[bool]string{true: "sick", false: "healthy"}[n == w.sick])
		s.address = n.addresses[c.listener]
		if c.listener != "kafka" { // Kafka's clients find the other nodes by themselves
			s.address = w.balancer.listen(s.label, c.listener, n)
		}
		ctx := w.t.Context()
		w.background.Go(func() { _ = s.retry(ctx, func() error { return s.attempt(ctx, work) }) })
		return s
	}
	r.producer = start("producer", from, c.produce)
	if c.consume != nil {
		r.consumer = start("consumer", to, c.consume)
	}
}

// createObject creates objects for a route until the sick node leads one.
func (w *world) createObject(r *route, index int) error {
	tries := 0
	return within(setupTime, func() error {
		tries++
		r.object = fmt.Sprintf("%s_%d_%d", strings.ReplaceAll(r.client.name, "-", "_"), index, tries)
		if r.client.create == nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), setupTime)
		defer cancel()
		name, err := r.client.create(ctx, &session{w: w, object: r.object, flow: r.flow, address: w.peers[0].addresses[r.client.listener]})
		if err != nil {
			return fmt.Errorf("creating %s: %w", r.object, err)
		}
		if w.sick.id == extraNode {
			return nil
		}
		var topic struct{ Partitions []struct{ Leader uint64 } }
		if err := w.peers[0].getJSON("/v1/topics/"+name, &topic); err != nil {
			return err
		}
		if len(topic.Partitions) != 1 || topic.Partitions[0].Leader != w.sick.id {
			return fmt.Errorf("the sick node does not lead %s: %+v", name, topic)
		}
		return nil
	})
}

// attempt runs one life of a library's client. If the fault is a silent one, attempt ends that life after silenceTimeout
// without progress. Kafka's libraries have a setting for that.
func (s *session) attempt(ctx context.Context, work func(context.Context, *session) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if s.w.fault.silent && s.client.listener != "kafka" {
		s.w.background.Go(func() {
			for ctx.Err() == nil {
				select {
				case <-s.progressed:
				case <-ctx.Done():
				case <-time.After(silenceTimeout):
					cancel(errors.New("the application's timeout has expired"))
				}
			}
		})
	}
	err := work(ctx, s)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// retry repeats work until the context ends. A library with a pool of connections is used inside retry, because an
// application keeps such a client after an error.
func (s *session) retry(ctx context.Context, work func() error) error {
	for {
		if err := work(); err != nil && ctx.Err() == nil {
			s.problem(err.Error())
		}
		if !pause(ctx, retryInterval) {
			return ctx.Err()
		}
	}
}

func (s *session) problem(text string) {
	if s.lastProblem.Swap(text) != text {
		s.w.note(s.label, "%s", text)
	}
}

func (s *session) progress() {
	select {
	case s.progressed <- struct{}{}:
	default:
	}
}

func (s *session) receive(body string) {
	s.flow.receive(body)
	s.progress()
}

// next returns the body of the next message when that is due. It returns false when the context ends.
func (s *session) next(ctx context.Context) (string, bool) {
	for pause(ctx, sendInterval) {
		if !s.w.stopped.Load() {
			return s.flow.add(), true
		}
	}
	return "", false
}

// send sends one message at a time until deliver fails. The next call repeats that message.
func (s *session) send(ctx context.Context, deliver func(body string) error) error {
	for {
		if s.unacknowledged == "" {
			body, ok := s.next(ctx)
			if !ok {
				return ctx.Err()
			}
			s.unacknowledged = body
		}
		if err := deliver(s.unacknowledged); err != nil {
			return err
		}
		s.flow.acknowledge(s.unacknowledged)
		if s.client.consume == nil {
			s.flow.receive(s.unacknowledged)
		}
		s.unacknowledged = ""
		s.progress()
	}
}
