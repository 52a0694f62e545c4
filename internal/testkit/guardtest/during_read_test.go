package guardtest

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	wire10 "github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/amqp10frames"
	"github.com/polylog-mq/polylog/internal/testkit/stompclient"
)

// read is a request for messages that is answered even if there are none.
type read struct {
	protocol *protocol
	name     string
	object   func(name string) named
	// request prepares the connection, and returns the request.
	request func(n *node, c net.Conn, user string, o named) []byte
	// answered matches the bytes of an answer without messages. If it is nil, the protocol reads one answer.
	answered *regexp.Regexp
	// closed matches the refusal of a subscription, whose messages follow its answer. It is nil for other reads.
	closed *regexp.Regexp
	// write, if not nil, replaces node.write.
	write func(n *node, o named)
}

var (
	amqpAnswered  = regexp.MustCompile(regexp.QuoteMeta("\x00\x3c\x00\x0b") + `|ACCESS_REFUSED`) // basic.qos-ok
	stompAnswered = regexp.MustCompile(`RECEIPT|ERROR`)
	redisAnswered = regexp.MustCompile(`\+PONG\r\n$`)
)

var reads = []read{
	{protocol: &kafkaProtocol, name: "Fetch", object: namedTopic, request: fetchAtOnce},
	{protocol: &kafkaProtocol, name: "ShareFetch", object: namedTopic, request: shareFetchAtOnce},
	amqpRead("basic.get", namedQueue, func(q []byte) wire.Method { return &wire.BasicGet{Queue: q} }),
	amqpRead("basic.get, no-ack", namedQueue, func(q []byte) wire.Method { return &wire.BasicGet{Queue: q, NoAck: true} }),
	amqpRead("basic.consume", namedQueue, func(q []byte) wire.Method { return &wire.BasicConsume{Queue: q} }),
	amqpRead("basic.consume, no-ack", namedQueue, func(q []byte) wire.Method { return &wire.BasicConsume{Queue: q, NoAck: true} }),
	stompRead("a queue", namedQueue, "ack:auto"),
	stompRead("a stream", namedStream, "ack:client|prefetch-count:1|x-stream-offset:first"),
	{
		protocol: &amqp10Protocol, name: "attach, presettled", object: namedQueue, request: attachPresettled, closed: amqp10Closed,
		answered: regexp.MustCompile(regexp.QuoteMeta(string(wire10.AppendDescriptor(nil, wire10.DescFlow))) + `|unauthorized`),
	},
	{
		protocol: &mqttProtocol, name: "retained messages", object: retainedTopics, request: subscribeToRetained,
		answered: regexp.MustCompile(`/second.*(public|` + confidential + `)|refused`),
		write:    func(n *node, o named) { n.retain(o.own+"/second", confidential) },
	},
	redisRead("XRANGE %s - +", nil),
	redisRead("XREVRANGE %s + -", nil),
	redisRead("XREAD STREAMS %s 0", nil),
	redisRead("XINFO STREAM %s", nil),
	redisRead("XREADGROUP GROUP g c STREAMS %s >", nil),
	redisRead("XREADGROUP GROUP g c NOACK STREAMS %s >", nil),
	redisRead("XREADGROUP GROUP g c STREAMS %s 0", writePending),
	redisRead("XAUTOCLAIM %s g d 0 0", writePending),
	{protocol: &awsProtocol, name: "sqs:ReceiveMessage", object: namedQueue, request: func(_ *node, _ net.Conn, user string, o named) []byte {
		return awsRequest(&sqsService, "ReceiveMessage", `{"QueueUrl":"`+o.own+`"}`, user, password)
	}},
	{protocol: &awsProtocol, name: "kinesis:GetRecords", object: namedTopic, request: getRecords},
	httpRead("POST /v1/queues/%s/peek", "", namedQueue),
	httpRead("POST /api/queues/%%2F/%s/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`, namedQueue),
	httpRead("GET /messages?name=%s", "", namedTopic),
}

// TestRightWithdrawnDuringARead withdraws the right, and writes a message, right after each of the
// authorizations of each kind of read. The reader must not get the message, and must leave it to others.
func TestRightWithdrawnDuringARead(t *testing.T) {
	t.Parallel()
	var armed atomic.Pointer[breakpoint]
	n := startObserved(t, func(who access.Principal, a access.Action) {
		if b := armed.Load(); b != nil && who.Name == b.user && a == access.Consume {
			b.pass()
		}
	})
	cases := 0
	try := func(r *read, after int32, withdraw bool) (o named, answer string, reached bool) {
		cases++
		b := &breakpoint{user: fmt.Sprint("case", cases), reached: make(chan struct{}), resume: make(chan struct{})}
		b.left.Store(after)
		o = r.object(b.user)
		answer, reached = n.readAcrossBreakpoint(r, o, b, func() { armed.Store(b) }, withdraw)
		return o, answer, reached
	}
	for i := range reads {
		r := &reads[i]
		if _, answer, _ := try(r, 1, false); !leaks(answer) {
			t.Errorf("%s %s does not return a message that the user may read: %.400q", r.protocol.name, r.name, answer)
		}
		for after := int32(1); ; after++ {
			o, answer, reached := try(r, after, true)
			if !reached {
				break
			}
			if leaks(answer) {
				t.Errorf("%s %s, withdrawn after authorization %d: %.400q", r.protocol.name, r.name, after, answer)
			}
			n.wantUntaken(r, o)
		}
	}
	t.Logf("%d cases", cases)
}

// breakpoint stops a user's read after one of its authorizations.
type breakpoint struct {
	user            string
	left            atomic.Int32 // authorizations until the stop
	reached, resume chan struct{}
}

func (b *breakpoint) pass() {
	if b.left.Add(-1) == 0 {
		close(b.reached)
		<-b.resume
	}
}

// readAcrossBreakpoint sends a read, and writes a message when the read stops at the breakpoint. It reports
// whether the read has stopped before it was answered.
func (n *node) readAcrossBreakpoint(r *read, o named, b *breakpoint, arm func(), withdraw bool) (answer string, reached bool) {
	n.t.Helper()
	o.create(n)
	rules := []access.Rule{topicRule(b.user, access.Any, false), topicRule(b.user, "amq.topic", false)}
	rules[1].Type = access.Exchange
	n.addUser(b.user, rules...)
	c := n.connect(r.protocol, b.user)
	defer c.Close()
	request := r.request(n, c, b.user, o)
	arm()
	_, _ = c.Write(request)
	answers := make(chan string, 1)
	go func() {
		if r.answered == nil {
			answers <- r.protocol.answer(c, request)
			return
		}
		answers <- readUntilMatch(c, "", r.answered)
	}()
	select {
	case answer = <-answers:
		close(b.resume)
		return answer, false
	case <-b.reached:
	}
	if withdraw {
		n.await(func(done func(error)) { n.Broker().Metadata.DeleteRules(nil, rules, done) })
	}
	if r.write != nil {
		r.write(n, o)
	} else {
		n.write(o)
	}
	close(b.resume)
	answer = <-answers
	if r.closed != nil {
		answer = readUntilMatch(c, answer, regexp.MustCompile(confidential+"|"+r.closed.String()))
	}
	return answer, true
}

// readUntilMatch appends a connection's bytes to text, until that matches or the connection ends.
func readUntilMatch(c net.Conn, text string, end *regexp.Regexp) string {
	for !end.MatchString(text) {
		more := readSome(c)
		if more == "" {
			break
		}
		text += more
	}
	return text
}

// wantUntaken checks that the other consumers of a queue or a Redis group can get the message.
func (n *node) wantUntaken(r *read, o named) {
	n.t.Helper()
	if r.protocol == &redisProtocol && r.write == nil {
		if answer := n.askRedis("XREADGROUP GROUP g other STREAMS " + o.own + " >"); !leaks(answer) {
			n.t.Errorf("after a refused %s, another consumer gets %q", r.name, answer)
		}
	}
	if q := n.Broker().Queue("", o.own); q != nil && q.Definition() != nil && !q.IsStream() {
		n.eventually("the message is ready after a refused "+r.name, func() bool { return q.Stats().Ready == 1 })
	}
}

func fetchAtOnce(_ *node, _ net.Conn, _ string, o named) []byte {
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, part.PartitionMaxBytes = 12, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: o.kafka, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	return kafkaFrame(req)
}

func shareFetchAtOnce(n *node, c net.Conn, user string, o named) []byte {
	return kafkaFrame(n.joinShareGroup(c, user, o))
}

func amqpRead(name string, object func(string) named, method func(queue []byte) wire.Method) read {
	r := read{protocol: &amqpProtocol, name: name, object: object, answered: amqpAnswered}
	r.request = func(_ *node, _ net.Conn, _ string, o named) []byte {
		return append(amqpMethods(method([]byte(o.own))), amqpEnd...)
	}
	if strings.HasPrefix(name, "basic.consume") {
		r.closed = amqpClosed
	}
	return r
}

func stompRead(name string, object func(string) named, headers string) read {
	r := read{protocol: &stompProtocol, name: "SUBSCRIBE to " + name, object: object, answered: stompAnswered, closed: amqpClosed}
	r.request = func(_ *node, _ net.Conn, _ string, o named) []byte {
		return stompclient.Encode("SUBSCRIBE|id:1|receipt:1|" + headers + "|destination:/amq/queue/" + o.own)
	}
	return r
}

func attachPresettled(_ *node, _ net.Conn, _ string, o named) []byte {
	attach, credit := amqp10frames.Receiver("/queues/"+o.own), amqp10frames.Credit(10)
	attach.SenderSettleMode, credit.Echo = wire10.Optional[uint8]{Value: wire10.SendSettled, Set: true}, true
	return amqp10frames.Encode(attach, credit)
}

// retainedTopics stands for the MQTT topics NAME/first and NAME/second, which have retained messages.
func retainedTopics(name string) named {
	return named{own: name, create: func(n *node) {
		n.retain(name+"/first", "public")
		n.retain(name+"/second", "public")
	}}
}

func (n *node) retain(topic, payload string) {
	n.t.Helper()
	m := &mqttstore.Retained{Topic: topic, Payload: []byte(payload)}
	n.await(func(done func(error)) { n.Broker().MQTT.Retain(nil, "/", m, done) })
}

// subscribeToRetained has two filters, because the first one's messages are read along with the subscription.
func subscribeToRetained(_ *node, _ net.Conn, _ string, o named) []byte {
	body := []byte{0, 1, 0} // the packet identifier, and no properties
	for _, filter := range []string{o.own + "/first", o.own + "/second"} {
		body = slices.Concat(body, []byte{0, byte(len(filter))}, []byte(filter), []byte{0})
	}
	return append([]byte{0x82, byte(len(body))}, body...)
}

func redisRead(command string, write func(*node, named)) read {
	r := read{protocol: &redisProtocol, name: command, object: namedStream, answered: redisAnswered, write: write}
	r.request = func(n *node, _ net.Conn, _ string, o named) []byte {
		n.askRedis("XGROUP CREATE " + o.own + " g 0")
		return append(redisCommand(fmt.Sprintf(command, o.own)), redisCommand("PING")...)
	}
	return r
}

// writePending writes a message, and makes it a pending entry of the consumer c.
func writePending(n *node, o named) {
	n.write(o)
	n.askRedis("XREADGROUP GROUP g c STREAMS " + o.own + " >")
}

func getRecords(n *node, _ net.Conn, user string, o named) []byte {
	answer := n.askAWS("kinesis:GetShardIterator", `{"StreamName":%q,"ShardId":%q,"ShardIteratorType":"TRIM_HORIZON"}`, o.own, shardID)
	iterator := regexp.MustCompile(`\{"ShardIterator":.*\}`).FindString(answer)
	return awsRequest(&kinesisService, "GetRecords", iterator, user, password)
}

func httpRead(route, body string, object func(string) named) read {
	return read{protocol: &httpProtocol, name: route, object: object, request: func(_ *node, _ net.Conn, user string, o named) []byte {
		return httpRequest(fmt.Sprintf(route, o.own), basic(user, password), body)
	}}
}
