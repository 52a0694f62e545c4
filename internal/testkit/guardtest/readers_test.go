package guardtest

import (
	"fmt"
	"net"
	"reflect"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
)

// waitingOperations finds in each protocol's own tables the operations that wait for messages.
var waitingOperations = map[*protocol]func(n *node) []string{
	&kafkaProtocol: func(n *node) (names []string) {
		for _, line := range n.promised("kafka") {
			var key int16
			var name string
			if _, err := fmt.Sscan(line, &key, &name); err == nil && hasField(kmsg.RequestForKey(key), "MaxWaitMillis") {
				names = append(names, name)
			}
		}
		return slices.Compact(names)
	},
	&amqpProtocol: func(*node) (names []string) {
		for i := range 1 << 14 {
			id := wire.ID(i>>7<<16 | i&127)
			if m := wire.New(id); m != nil && hasField(m, "Queue") && hasField(m, "ConsumerTag") {
				names = append(names, id.String())
			}
		}
		return names
	},
	&mqttProtocol:   func(*node) []string { return []string{"session"} },
	&stompProtocol:  func(*node) []string { return []string{"SUBSCRIBE"} },
	&amqp10Protocol: func(*node) []string { return []string{"attach"} }, // only links deliver
	&redisProtocol: func(n *node) (names []string) {
		for _, name := range n.promised("redis") {
			if strings.Contains(n.ask(&redisProtocol, n.connect(&redisProtocol, ""), redisCommand("COMMAND INFO "+name)), "+blocking\r\n") {
				names = append(names, strings.ToUpper(name))
			}
		}
		return names
	},
	&registryProtocol: func(*node) []string { return nil }, // it serves no messages
	&connectProtocol:  func(*node) []string { return nil }, // nor does this one
	&sqlProtocol: func(n *node) []string {
		return slices.DeleteFunc(n.promised("sql"), func(route string) bool { return !strings.HasPrefix(route, "POST /query") })
	},
	&awsProtocol: func(*node) (names []string) {
		for _, service := range []*aws.Service{&sqsService, &kinesisService} {
			for _, o := range service.Operations {
				waits := strings.HasPrefix(o.Name, "Subscribe")
				o.Input.Describe(func(_ string, members []string) { waits = waits || slices.Contains(members, "WaitTimeSeconds integer") })
				if waits {
					names = append(names, service.Name+":"+o.Name)
				}
			}
		}
		return names
	},
	&httpProtocol: func(*node) []string { return []string{"GET /messages"} }, // the console's routes are not exported
}

func hasField(message any, name string) bool {
	_, ok := reflect.TypeOf(message).Elem().FieldByName(name)
	return ok
}

var (
	sqsService     = sqs.New(sqs.Options{})
	kinesisService = kinesis.New(kinesis.Options{})

	logs         = []func(string) named{namedTopic, namedStream}
	queues       = []func(string) named{namedQueue}
	amqpClosed   = regexp.MustCompile(`ACCESS_REFUSED|CONNECTION_FORCED`)
	amqp10Closed = regexp.MustCompile(`amqp:unauthorized-access|amqp:connection:forced`)
	noPerm       = regexp.MustCompile(`^-NOPERM `)
	awsDenied    = regexp.MustCompile(`AccessDenied`)
)

var readers = []*reader{
	{&kafkaProtocol, "Fetch, by name", logs, waitInFetch(12), regexp.MustCompile(`ErrorCode:29 `)},
	{&kafkaProtocol, "Fetch, by id", logs, waitInFetch(16), regexp.MustCompile(`ErrorCode:29 `)},
	{&kafkaProtocol, "ShareFetch", logs, waitInShareFetch, regexp.MustCompile(`ErrorCode:(29|30) `)}, // code 30 if the request began after the revocation
	{&amqpProtocol, "basic.consume", []func(string) named{namedQueue, namedTopic, namedStream}, waitAsConsumer(false), amqpClosed},
	{&amqpProtocol, "basic.consume, no-ack", queues, waitAsConsumer(true), amqpClosed},
	{&mqttProtocol, "session", sessionQueue(1), waitInSession, mqttClosed},
	{&mqttProtocol, "session, no-ack", sessionQueue(0), waitInSession, mqttClosed},
	{&stompProtocol, "SUBSCRIBE", []func(string) named{namedQueue, namedTopic, namedStream}, waitInSTOMP("client"), amqpClosed},
	{&stompProtocol, "SUBSCRIBE, no-ack", queues, waitInSTOMP("auto"), amqpClosed},
	{&amqp10Protocol, "attach", []func(string) named{namedQueue, namedTopic, namedStream}, waitOnLink(false), amqp10Closed},
	{&amqp10Protocol, "attach, presettled", queues, waitOnLink(true), amqp10Closed},
	{&redisProtocol, "XREAD", logs, waitBlocked("XREAD BLOCK 0 STREAMS %s 0"), noPerm},
	{&redisProtocol, "XREADGROUP", logs, waitBlocked("XREADGROUP GROUP g c BLOCK 0 STREAMS %s >"), noPerm},
	{&awsProtocol, "sqs:ReceiveMessage", queues, waitInLongPoll, awsDenied},
	{&awsProtocol, "kinesis:SubscribeToShard", []func(string) named{namedTopic}, waitAsSubscriber, awsDenied},
	{&sqlProtocol, "POST /query", logs, waitInSQL("POST /query", "SELECT * FROM %s EMIT CHANGES"), sqlDenied},
	{&sqlProtocol, "POST /query, print", logs, waitInSQL("POST /query", "PRINT %s"), sqlDenied},
	{&sqlProtocol, "POST /query-stream", logs, waitInSQL("POST /query-stream", "SELECT * FROM %s EMIT CHANGES"), sqlDenied},
	{&httpProtocol, "GET /messages", logs, waitInLiveTail, regexp.MustCompile(`(^|\r\n)0\r\n\r\n$`)}, // the last chunk
}

// waitInKafka sends a long-polling request. The test cannot observe that the request is
// waiting, so it sends a Produce on the same connection and waits for that: the Produce needs a
// commit, which takes longer than starting the first request. If the first request starts late
// anyway, it is simply authorized with the new permissions.
func (n *node) waitInKafka(c net.Conn, user string, req kmsg.Request) func() string {
	n.define("POST /v1/rules", `[{"principal":%q,"operation":"write","resource":"topic","name":%q}]`, user, topic)
	marker := n.Broker().Metadata.Topic(topic).Partitions[0]
	was := marker.Replica().HighWatermark()
	_, _ = c.Write(append(kafkaFrame(req), n.produceRequest(topic)...))
	n.eventually("the second request has run", func() bool { return marker.Replica().HighWatermark() > was })
	answered := false
	return func() string {
		if answered {
			return ""
		}
		answered = true
		return kafkaAnswer(c, kafkaFrame(req))
	}
}

func waitInFetch(version int16) func(*node, net.Conn, string, named) func() string {
	return func(n *node, c net.Conn, user string, o named) func() string {
		req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		part.PartitionMaxBytes = 1 << 20
		req.Version, req.MaxWaitMillis, req.MinBytes = version, int32(patience.Milliseconds()), 1
		req.Topics = []kmsg.FetchRequestTopic{{
			Topic:      o.kafka,
			TopicID:    n.Broker().Metadata.Topic(o.kafka).UUID,
			Partitions: []kmsg.FetchRequestTopicPartition{part},
		}}
		return n.waitInKafka(c, user, req)
	}
}

func waitInShareFetch(n *node, c net.Conn, user string, o named) func() string {
	req := n.joinShareGroup(c, user, o)
	req.MaxWaitMillis = int32(patience.Milliseconds())
	return n.waitInKafka(c, user, req)
}

// joinShareGroup opens a share session on an object, and returns the session's next request.
func (n *node) joinShareGroup(c net.Conn, user string, o named) *kmsg.ShareFetchRequest {
	req := kmsg.NewPtrShareFetchRequest()
	req.Version, req.GroupID, req.MemberID, req.MaxRecords, req.MaxBytes = 1, &user, &user, 10, 1<<20
	req.Topics = []kmsg.ShareFetchRequestTopic{{
		TopicID:    n.Broker().Metadata.Topic(o.kafka).UUID,
		Partitions: []kmsg.ShareFetchRequestTopicPartition{{}},
	}}
	join := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: user, MemberID: user, SubscribedTopicNames: []string{o.kafka}}
	for _, first := range []kmsg.Request{join, req} { // the first fetch fixes the start offset
		_, _ = c.Write(kafkaFrame(first))
		if answer := kafkaAnswer(c, kafkaFrame(first)); answer == "" || regexp.MustCompile(`ErrorCode:[^0]`).MatchString(answer) {
			n.t.Fatalf("joining a share group: %q", answer)
		}
	}
	req.ShareSessionEpoch = 1
	return req
}

func waitAsConsumer(noAck bool) func(*node, net.Conn, string, named) func() string {
	return func(n *node, c net.Conn, _ string, o named) func() string {
		b := wire.AppendMethod(nil, 1, &wire.BasicQos{PrefetchCount: 10})
		_, _ = c.Write(wire.AppendMethod(b, 1, &wire.BasicConsume{Queue: []byte(o.own), ConsumerTag: []byte("its-tag"), NoAck: noAck}))
		n.readUntil(c, "its-tag")
		return nil
	}
}

func waitBlocked(command string) func(*node, net.Conn, string, named) func() string {
	return func(n *node, c net.Conn, user string, o named) func() string {
		key := o.in(&redisProtocol)
		_, _ = c.Write(redisCommand("XGROUP CREATE " + key + " g 0"))
		n.readUntil(c, "+OK\r\n")
		_, _ = c.Write(redisCommand(fmt.Sprintf(command, key)))
		blocked := regexp.MustCompile(` flags=b .* user=` + user + ` `)
		n.eventually("the client is blocked", func() bool {
			return blocked.MatchString(n.ask(&redisProtocol, n.connect(&redisProtocol, ""), redisCommand("CLIENT LIST")))
		})
		return nil
	}
}

func waitInLongPoll(n *node, c net.Conn, user string, o named) func() string {
	_, _ = c.Write(awsRequest(&sqsService, "ReceiveMessage", `{"QueueUrl":"`+o.own+`","WaitTimeSeconds":20}`, user, password))
	n.eventually("the receive waits", func() bool { // visible only in the goroutine dump
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
		return strings.Contains(stacks.String(), "sqs.(*queue).Receive")
	})
	return nil
}

func waitAsSubscriber(n *node, c net.Conn, user string, o named) func() string {
	consumer := `"StreamARN":"` + strings.TrimSuffix(streamARN, topic) + o.own + `","ConsumerName":"c"`
	_, _ = c.Write(awsRequest(&kinesisService, "RegisterStreamConsumer", "{"+consumer+"}", user, password))
	if answer := httpAnswer(c, nil); !strings.HasPrefix(answer, "200") {
		n.t.Fatalf("registering a consumer: %s", answer)
	}
	body := "{" + consumer + `,"ShardId":"` + shardID + `","StartingPosition":{"Type":"TRIM_HORIZON"}}`
	_, _ = c.Write(awsRequest(&kinesisService, "SubscribeToShard", body, user, password))
	n.readUntil(c, "SubscribeToShardEvent")
	return nil
}

func waitInLiveTail(n *node, c net.Conn, user string, o named) func() string {
	_, _ = c.Write(httpRequest("GET /messages?follow=yes&name="+o.own, basic(user, password)+"Accept: text/event-stream\r\n", ""))
	n.readUntil(c, "event: page")
	return nil
}
