package guardtest

import (
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// removal is an operation that can destroy records: by deleting an object or its records,
// or by shortening how long it keeps them.
type removal struct {
	// covers lists the operations that this removal tests; the first is its name.
	covers []string
	// harms selects the object classes that lose records. All other objects must stay intact.
	harms objectClass
	do    func(n *node, name string) (answer string)
}

// redisRemoval sends commands in which $key stands for the key, and $id for its first entry.
func redisRemoval(harms objectClass, commands ...string) removal {
	name, _, _ := strings.Cut(commands[len(commands)-1], " ")
	return removal{[]string{"redis " + name}, harms, func(n *node, name string) (answer string) {
		id := regexp.MustCompile(`\r\n(\d+-\d+)\r\n|$`).FindStringSubmatch(n.askRedis("XRANGE " + name + " - + COUNT 1"))[1]
		for _, c := range commands {
			answer = n.askRedis(strings.NewReplacer("$key", name, "$id", id).Replace(c))
		}
		return answer
	}}
}

func httpRemoval(harms objectClass, route, body string) removal {
	return removal{[]string{"http " + route}, harms, func(n *node, name string) string {
		return n.askHTTP(strings.NewReplacer("{vhost}", "%2F", "{name}", name).Replace(route), body)
	}}
}

func consoleRemoval(harms objectClass, path string, pairs ...string) removal {
	return removal{[]string{"console POST " + path}, harms, func(n *node, name string) string {
		return n.askConsole(path, append(pairs, "name", name)...)
	}}
}

// awsRemoval sends a request in whose body %q stands for the name.
func awsRemoval(harms objectClass, operation, body string) removal {
	return removal{[]string{"aws " + operation}, harms, func(n *node, name string) string { return n.askAWS(operation, body, name) }}
}

func amqpRemoval(harms objectClass, methods func(name []byte) []wire.Method, covers ...string) removal {
	return removal{covers, harms, func(n *node, name string) string { return n.askAMQP(amqpMethods(methods([]byte(name))...)) }}
}

// removals lists the destructive operations. The rule (docs/reference/objects.md) is that a
// queue operation removes no record from a topic or stream, and a stream operation removes none
// from a queue. Kafka operations treat every object as a topic.
var removals = []removal{
	{[]string{"kafka DeleteTopics"}, allObjects, func(n *node, name string) string {
		return n.askKafka(5, &kmsg.DeleteTopicsRequest{TopicNames: []string{name}})
	}},
	{[]string{"kafka DeleteRecords"}, allObjects &^ aCompacted, func(n *node, name string) string {
		return n.askKafka(2, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{
			Topic: name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}},
		}}})
	}},
	{[]string{"kafka IncrementalAlterConfigs"}, aTopic | aPartitioned, func(n *node, name string) string {
		return n.askKafka(1, setTopicConfig(name, "retention.ms", "3600000"))
	}},
	{[]string{"kafka AlterConfigs"}, aTopic | aCompacted | aPartitioned, func(n *node, name string) string {
		return n.askKafka(2, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("3600000")}},
		}}})
	}},

	amqpRemoval(aQueue|aStream, func(q []byte) []wire.Method { return []wire.Method{&wire.QueueDelete{Queue: q}} }, "amqp queue.delete"),
	amqpRemoval(aQueue, func(q []byte) []wire.Method { return []wire.Method{&wire.QueuePurge{Queue: q}} }, "amqp queue.purge"),
	amqpRemoval(aQueue, func(q []byte) []wire.Method {
		return []wire.Method{&wire.BasicGet{Queue: q}, &wire.BasicAck{DeliveryTag: 1}}
	}, "amqp basic.get", "amqp basic.ack", "amqp basic.consume"),
	amqpRemoval(0, func(q []byte) []wire.Method { // a queue that would be deleted with the connection
		return []wire.Method{&wire.QueueDeclare{Queue: q, Exclusive: true, AutoDelete: true}}
	}, "amqp queue.declare"),
	{[]string{"stomp SUBSCRIBE", "stomp SUBSCRIBE, queue", "stomp SUBSCRIBE, reply"}, aQueue, (*node).subscribeInSTOMP},
	{[]string{"stomp SUBSCRIBE, topic", "stomp UNSUBSCRIBE"}, aQueue, (*node).unsubscribeDurably},
	amqp10Removal(aQueue|aStream, "DELETE /queues/*"),
	amqp10Removal(aQueue, "DELETE /queues/*/messages"),
	amqp10Removal(0, "PUT /queues/*"),
	{[]string{"amqp10 attach, receiver", "amqp10 flow", "amqp10 disposition"}, aQueue, (*node).acceptOnLink},

	redisRemoval(onePartitionLogs, "DEL $key"),
	redisRemoval(onePartitionLogs, "UNLINK $key"),
	redisRemoval(onePartitionLogs, "EXPIRE $key 0"),
	redisRemoval(onePartitionLogs, "PEXPIRE $key 0"),
	redisRemoval(onePartitionLogs, "EXPIREAT $key 1"),
	redisRemoval(onePartitionLogs, "PEXPIREAT $key 1"),
	redisRemoval(aStream|aTopic, "XTRIM $key MAXLEN 0"),
	redisRemoval(aStream|aTopic, "XADD $key MAXLEN 0 * key k value v"),
	redisRemoval(onePartitionLogs, "XDEL $key $id"),
	redisRemoval(onePartitionLogs, "XDELEX $key IDS 1 $id"),
	redisRemoval(onePartitionLogs, "XGROUP CREATE $key r 0", "XREADGROUP GROUP r c STREAMS $key >", "XACKDEL $key r IDS 1 $id"),
	redisRemoval(aTopic|aPartitioned, "XTRIM $key:{0} MAXLEN 0"),
	redisRemoval(0, "DEL $key:{0}"),
	redisRemoval(0, "EXPIRE $key:{0} 0"),
	redisRemoval(0, "SET $key v"),
	redisRemoval(0, "SETEX $key 900 v"),
	redisRemoval(0, "PSETEX $key 900000 v"),
	redisRemoval(0, "ZPOPMAX $key"),
	redisRemoval(0, "ZPOPMIN $key"),
	redisRemoval(0, "ZREM $key $id"),
	redisRemoval(0, "ZREMRANGEBYLEX $key - +"),
	redisRemoval(0, "ZREMRANGEBYRANK $key 0 -1"),
	redisRemoval(0, "ZREMRANGEBYSCORE $key -inf inf"),
	redisRemoval(0, "FLUSHALL"), // without the setting redis.flush
	redisRemoval(0, "FLUSHDB"),

	sqlRemoval,

	awsRemoval(aQueue, "sqs:DeleteQueue", `{"QueueUrl":%q}`),
	awsRemoval(aQueue, "sqs:PurgeQueue", `{"QueueUrl":%q}`),
	awsRemoval(aQueue, "sqs:SetQueueAttributes", `{"QueueUrl":%q,"Attributes":{"MessageRetentionPeriod":"3600"}}`),
	{[]string{"aws sqs:DeleteMessage", "aws sqs:DeleteMessageBatch", "aws sqs:ReceiveMessage"}, aQueue, func(n *node, name string) string {
		received := n.askAWS("sqs:ReceiveMessage", `{"QueueUrl":%q}`, name)
		handle := regexp.MustCompile(`"ReceiptHandle":"([^"]*)"|$`).FindStringSubmatch(received)[1]
		return n.askAWS("sqs:DeleteMessage", `{"QueueUrl":%q,"ReceiptHandle":%q}`, name, handle)
	}},
	awsRemoval(allLogs, "kinesis:DeleteStream", `{"StreamName":%q}`),
	awsRemoval(aTopic|aPartitioned, "kinesis:DecreaseStreamRetentionPeriod", `{"StreamName":%q,"RetentionPeriodHours":24}`),
	awsRemoval(0, "kinesis:IncreaseStreamRetentionPeriod", `{"StreamName":%q,"RetentionPeriodHours":8760}`),
	awsRemoval(0, "dynamodb:DeleteTable", `{"TableName":%q}`),

	httpRemoval(aQueue|aStream, "DELETE /v1/queues/{name}", ""),
	httpRemoval(aQueue, "POST /v1/queues/{name}/purge", ""),
	httpRemoval(aQueue, "POST /v1/queues/{name}/redrive", `{"to":"`+queue+`"}`),
	httpRemoval(0, "POST /v1/queues/{name}/peek", ""),
	httpRemoval(aQueue, "PATCH /v1/queues/{name}", `{"settings":{"max-length":"1"}}`),
	httpRemoval(allObjects, "DELETE /v1/topics/{name}", ""),
	httpRemoval(allObjects&^aCompacted, "POST /v1/topics/{name}/purge", ""),
	httpRemoval(allObjects&^aCompacted, "POST /v1/topics/{name}/trim", `{"before":1}`),
	httpRemoval(0, "POST /v1/topics/{name}/trim", "{}"), // before is required
	httpRemoval(aTopic|aPartitioned, "PATCH /v1/topics/{name}", `{"set":{"retention.ms":"3600000"}}`),
	httpRemoval(0, "PUT /v1/topics/{name}", `{"settings":{"retention.ms":"3600000"}}`), // the name is taken
	httpRemoval(allStreams, "DELETE /v1/streams/{name}", ""),
	httpRemoval(allStreams, "POST /v1/streams/{name}/trim", `{"keep":0}`),
	httpRemoval(0, "POST /v1/streams/{name}/trim", "{}"), // keep is required
	httpRemoval(allKinesis, "PATCH /v1/streams/{name}", `{"retentionHours":24}`),
	httpRemoval(0, "PUT /v1/streams/{name}", `{"type":"kinesis","retentionHours":24}`), // the name is taken
	httpRemoval(aQueue|aStream, "DELETE /api/queues/{vhost}/{name}", ""),
	httpRemoval(aQueue, "DELETE /api/queues/{vhost}/{name}/contents", ""),
	httpRemoval(aQueue, "POST /api/queues/{vhost}/{name}/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`),

	consoleRemoval(aQueue|aStream, "/delete-queue"),
	consoleRemoval(aQueue, "/purge"),
	consoleRemoval(aQueue, "/discard"),
	consoleRemoval(aQueue, "/alter-queue", "setting", "max-length", "value", "1"),
	consoleRemoval(allObjects, "/delete-topic"),
	consoleRemoval(allObjects&^aCompacted, "/empty-topic"),
	consoleRemoval(allObjects&^aCompacted, "/trim-topic", "before", "1"),
	consoleRemoval(0, "/trim-topic"), // before is required
	consoleRemoval(aTopic|aPartitioned, "/alter-topic", "setting", "retention.ms", "value", "3600000"),
	consoleRemoval(allStreams, "/delete-stream"),
	consoleRemoval(allStreams, "/trim-stream", "keep", "0"),
	consoleRemoval(0, "/trim-stream"), // keep is required
	consoleRemoval(allKinesis, "/alter-stream", "hours", "24"),
	consoleRemoval(0, "/new-stream", "type", "kinesis", "hours", "24"), // the name is taken
}

// keepsFor returns an object's retention in ms.
func (n *node) keepsFor(name string) int64 {
	t, forever := n.Broker().Metadata.TopicOf("", name), int64(1<<62)
	switch {
	case t == nil:
		return 0
	case t.Settings.Delete && t.Settings.RetentionMs >= 0:
		return t.Settings.RetentionMs
	}
	if s := n.Broker().QueueOf(t.Partitions[0]).Settings(); t.Definition != nil && s != nil && s.Age > 0 {
		return s.Age
	}
	return forever
}

// TestRemovalsSpareOtherKinds tries every destructive operation on every kind of object.
func TestRemovalsSpareOtherKinds(t *testing.T) {
	t.Parallel()
	const records = 2
	n := start(t)
	toHarm, whole := map[string]func() bool{}, map[string]func() bool{}
	for i, r := range removals {
		for _, kind := range objectKinds {
			if kind.refuses == "large" || kind.refuses == "old" {
				continue // for removals, these behave like a plain topic
			}
			name := kind.newObject(n, strconv.Itoa(i))
			for range records {
				n.seed(name, testRecord("plain"))
			}
			keeps := n.keepsFor(name)
			harmed := func() bool { return n.recordsIn(name) < records || n.keepsFor(name) < keeps }
			what := fmt.Sprintf("%s on %s, answered %.200q", r.covers[0], name, r.do(n, name))
			if r.harms&kind.class != 0 {
				toHarm[what] = harmed
				continue
			}
			whole[what] = harmed
		}
	}
	defer func() { // also if the wait fails
		for what := range toHarm {
			t.Errorf("no record is removed by %s", what)
		}
	}()
	n.until("the removals have had their effect", func() bool {
		maps.DeleteFunc(toHarm, func(_ string, harmed func() bool) bool { return harmed() })
		return len(toHarm) == 0
	})
	for what, harmed := range whole { // checked last, so that background removals have finished
		if harmed() {
			t.Errorf("records are lost by %s", what)
		}
	}
}

func TestCreateRefusesTheNameOfAnotherKind(t *testing.T) {
	t.Parallel()
	n := start(t)
	for _, kind := range objectKinds {
		name := kind.newObject(n, "taken")
		answer := n.askAWS("sqs:CreateQueue", `{"QueueName":%q}`, name)
		refused := strings.Contains(answer, "QueueNameExists") && strings.Contains(answer, "a topic or a stream")
		if isQueue := kind.class == aQueue; isQueue != strings.HasPrefix(answer, "200 ") || isQueue == refused {
			t.Errorf("CreateQueue on %s: %s", name, answer)
		}
		if answer := n.askAWS("kinesis:CreateStream", `{"StreamName":%q,"ShardCount":1}`, name); !strings.Contains(answer, "ResourceInUse") {
			t.Errorf("CreateStream on %s: %s", name, answer)
		}
	}
}

// Purging a topic through SQS affects only its queue consumers.
func TestPurgeOfATopicIsForItsQueueConsumers(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.seed(topic, testRecord("plain"))
	n.acknowledged(n.askAWS("sqs:PurgeQueue", `{"QueueUrl":%q}`, topic), "200 ")
	if answer := n.askAWS("sqs:ReceiveMessage", `{"QueueUrl":%q}`, topic); strings.Contains(answer, "Body") || n.recordsIn(topic) != 1 {
		t.Errorf("the topic has %d records, and SQS receives %s", n.recordsIn(topic), answer)
	}
}
