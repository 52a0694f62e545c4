package guardtest

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestMaximumMessageSizeHoldsForEveryWriter(t *testing.T) {
	for _, way := range writeWays {
		if way.reaches&aQueue == 0 {
			continue
		}
		t.Run(way.name, func(t *testing.T) {
			n := start(t)
			for is, want := range map[string]bool{"plain": true, "large": false} {
				n.askAWS("sqs:CreateQueue", `{"QueueName":%q,"Attributes":{"MaximumMessageSize":"2000"}}`, is)
				if got := way.write(n, is, testRecord(is)); got != want || (n.recordsIn(is) == 1) != want {
					t.Errorf("a %s message: acknowledged %t, %d stored", is, got, n.recordsIn(is))
				}
			}
		})
	}
}

// produce sends one batch through Kafka and returns the answer.
func (n *node) produce(target string, batch []byte) string {
	return n.askKafka(9, &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{
		Topic: target, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}},
	}}})
}

// A queue's length limits admit the same number of 10-byte messages from every protocol.
func TestLengthLimitsHoldForEveryWriter(t *testing.T) {
	t.Parallel()
	n, r := start(t), testRecord("plain")
	r.Value = bytes.Repeat([]byte("v"), 10)
	writers := map[string]func(target string) bool{
		"kafka": func(target string) bool {
			return n.acknowledged(n.produce(target, batchWith(n, r)), "ErrorCode:0 ", "ErrorCode:44 ")
		},
		"amqp": func(target string) bool {
			return n.acknowledged(n.publishConfirmed(amqpMessages(target, r.Value), 1), "confirmed", "basic.nack")
		},
		"mqtt": func(target string) bool {
			return n.acknowledged(n.publishMQTT(target, r.Value, false), mqttStored, "PUBACK 0x97")
		},
		"stomp": func(target string) bool {
			return n.acknowledged(n.askSTOMP(stompSend(target, "", r.Value)), stompDone, "precondition_failed")
		},
		"amqp10": func(target string) bool {
			return n.acknowledged(n.askAMQP10(amqp10Publish("/queues/"+target, r.Value)), amqp10Accepted, "amqp:resource-limit-exceeded")
		},
		"sqs": func(target string) bool {
			return n.acknowledged(n.askAWS("sqs:SendMessage", `{"QueueUrl":%q,"MessageBody":%q}`, target, r.Value), "MessageId", "Throttl")
		},
	}
	for protocol, write := range writers {
		for i, limit := range []string{`"x-max-length":3`, `"x-max-length-bytes":30`} {
			for overflow, want := range map[string]struct{ acknowledged, letters int }{
				"drop-head": {5, 2}, "reject-publish": {3, 0}, "reject-publish-dlx": {3, 2},
			} {
				name := fmt.Sprintf("%s-%s-%d", protocol, overflow, i)
				n.define("PUT /v1/queues/dead-"+name, `{"durable":true}`)
				n.define("PUT /v1/queues/"+name,
					`{"durable":true,"arguments":{%s,"x-overflow":%q,"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dead-%s"}}`, limit, overflow, name)
				acknowledged := 0
				for range 5 {
					if write(name) {
						acknowledged++
					}
				}
				if acknowledged != want.acknowledged {
					t.Fatalf("%s: %d writes were acknowledged, want %d", name, acknowledged, want.acknowledged)
				}
				n.until(name+" holds 3 messages, and its dead letters have arrived", func() bool {
					return n.Broker().Queue("", name).Stats().Ready == 3 && n.recordsIn("dead-"+name) == want.letters
				})
			}
		}
	}
}

// A policy limits a topic once the topic is consumed as a queue.
func TestFullTopicRefusesEveryWriter(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.define("PUT /v1/policies/p", `{"pattern":"^orders$","applyTo":"queues","definition":{"max-length":1,"overflow":"reject-publish"}}`)
	n.askAWS("sqs:ReceiveMessage", `{"QueueUrl":%q}`, topic)
	n.seed(topic, testRecord("plain"))
	for want, answer := range map[string]string{
		"ErrorCode:44 ":        n.produce(topic, batchWith(n, testRecord("plain"))),
		"basic.nack":           n.publishConfirmed(amqpMessages(topic, []byte("v")), 1),
		"-ERR a queue is full": n.askRedis("XADD orders * a 1"),
		"*1\r\n-ERR a queue":   n.askRedis("MULTI", "XADD orders * a 1", "EXEC"),
		"ThroughputExceeded":   n.askAWS("kinesis:PutRecord", `{"StreamName":%q,%s}`, topic, n.kinesisRecord(topic, testRecord("plain"))),
	} {
		if !strings.Contains(answer, want) || n.recordsIn(topic) != 1 {
			t.Errorf("want %s, got %.300s", want, answer)
		}
	}
}

func TestFullQueueAcknowledgesARetry(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.define("PUT /v1/queues/full", `{"durable":true,"arguments":{"x-max-length":1,"x-overflow":"reject-publish"}}`)
	for i, want := range []string{"ErrorCode:0 ", "ErrorCode:0 ", "ErrorCode:44 "} {
		header := record.Template(record.None)
		header.ProducerID, header.ProducerEpoch, header.BaseSequence = 7, 0, int32(i/2)
		var b record.Builder
		b.Reset(header)
		b.Add(testRecord("plain"))
		batch, _ := b.Batch()
		if answer := n.produce("full", batch); !strings.Contains(answer, want) || n.recordsIn("full") != 1 {
			t.Errorf("request %d: want %s, got %.300s", i, want, answer)
		}
	}
}

func TestHealthCountsOnlyDeadLetters(t *testing.T) {
	t.Parallel()
	n := start(t)
	for _, target := range []string{queue, topic} {
		source := n.sourceQueue(target, fmt.Sprintf(`"x-dead-letter-exchange":"","x-dead-letter-routing-key":%q`, target), testRecord("plain"))
		n.seed(target, testRecord("plain"))
		health := func() string { return n.askHTTP("GET /healthz?checks=dead-letters&name="+target, "") }
		if answer := health(); !strings.HasPrefix(answer, "200 ") {
			t.Errorf("with an ordinary record in %s: %s", target, answer)
		}
		n.askAMQP(amqpMethods(&wire.BasicGet{Queue: []byte(source)}, &wire.BasicReject{DeliveryTag: 1}))
		n.until("health shows one dead letter in "+target, func() bool { return strings.Contains(health(), "holds 1") })
	}
}

// batchOf returns a batch of count records, each with a body of 10 bytes.
func batchOf(count int) []byte {
	var b record.Builder
	b.Reset(record.Template(record.None))
	r := testRecord("plain")
	r.Value = []byte("0123456789")
	for range count {
		b.Add(r)
	}
	batch, _ := b.Batch()
	return batch
}

func TestAKafkaBatchFitsWholeOrIsRefused(t *testing.T) {
	t.Parallel()
	n := start(t)
	for name, limit := range map[string]string{"count": `"x-max-length":5`, "bytes": `"x-max-length-bytes":50`} {
		n.define("PUT /v1/queues/"+name, `{"durable":true,"arguments":{%s,"x-overflow":"reject-publish"}}`, limit)
		for i, step := range []struct{ records, stored int }{{6, 0}, {3, 3}, {3, 3}, {2, 5}, {1, 5}} {
			n.produce(name, batchOf(step.records))
			if n.recordsIn(name) != step.stored {
				t.Errorf("%s, batch %d: %d records are stored, want %d", name, i, n.recordsIn(name), step.stored)
			}
		}
	}
}

// Messages that arrive together are accepted one by one, until the queue is full.
func TestPipelinedMessagesObeyTheLimitExactly(t *testing.T) {
	v := []byte("v")
	for protocol, write := range map[string]func(*node){
		"amqp":  func(n *node) { n.publishConfirmed(amqpMessages(topic, v, v, v, v, v), 5) },
		"redis": func(n *node) { n.askRedis(slices.Repeat([]string{"XADD orders * a 1"}, 5)...) },
		"kinesis": func(n *node) {
			r := "{" + n.kinesisRecord(topic, testRecord("plain")) + "}"
			n.askAWS("kinesis:PutRecords", `{"StreamName":%q,"Records":[%s]}`, topic, strings.Repeat(r+",", 4)+r)
		},
	} {
		t.Run(protocol, func(t *testing.T) {
			n := start(t)
			n.define("PUT /v1/policies/p", `{"pattern":"^orders$","applyTo":"queues","definition":{"max-length":3,"overflow":"reject-publish"}}`)
			n.askAWS("sqs:ReceiveMessage", `{"QueueUrl":%q}`, topic)
			write(n)
			n.until("the queue is full", func() bool { return n.recordsIn(topic) >= 3 })
			if got := n.recordsIn(topic); got != 3 {
				t.Errorf("%d records are stored", got)
			}
		})
	}
}

// The records are older than the limit, and some are older than the topic's use as a queue.
func TestDropHeadOnATopicCountsBodies(t *testing.T) {
	t.Parallel()
	for _, before := range []int{0, 8} {
		n := start(t)
		for i := range 10 {
			if i == before {
				n.askAMQP(amqpMethods(&wire.BasicGet{Queue: []byte(topic)}, &wire.BasicRecover{Requeue: true}))
			}
			n.produce(topic, batchOf(1))
		}
		n.define("PUT /v1/policies/p", `{"pattern":"^orders$","applyTo":"queues","definition":{"max-length-bytes":50}}`)
		ready := func() int64 { return n.Broker().Queue("", topic).Stats().Ready }
		n.until("the head is dropped", func() bool { return ready() <= 5 })
		n.produce(topic, batchOf(2))
		n.until("the head is dropped again", func() bool { return ready() <= 5 })
		if ready() != 5 {
			t.Errorf("with %d older records: %d messages are left, want 5", before, ready())
		}
	}
}
