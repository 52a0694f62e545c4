package guardtest

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/protocol/dynamodb"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/protocol/sns"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// objectKind is a kind of object that holds records, with its restrictions.
type objectKind struct {
	name   string // also the prefix of its objects' names
	create func(n *node, name string)
	class  objectClass
	// objectKind.refuses names the kind of testRecord that the object rejects, or is "" if it
	// accepts all records.
	refuses string
}

// objectClass is a set of the classes of objects that protocols tell apart.
type objectClass uint8

const (
	aQueue            objectClass = 1 << iota // an AMQP or SQS queue
	aStream                                   // an AMQP or Redis stream
	aKafkaTopic                               // a Kafka topic with one partition
	aCompacted                                // a compacted Kafka topic with one partition
	aKafkaPartitioned                         // a Kafka topic with several partitions
	aKinesisStream                            // a Kinesis stream with one shard
	aKinesisSharded                           // a Kinesis stream with several shards

	aTopic       = aKafkaTopic | aKinesisStream
	aPartitioned = aKafkaPartitioned | aKinesisSharded
	allKinesis   = aKinesisStream | aKinesisSharded
	allStreams   = aStream | allKinesis

	onePartitionLogs = aStream | aTopic | aCompacted
	allLogs          = onePartitionLogs | aPartitioned
	allObjects       = aQueue | allLogs
)

var objectKinds = []objectKind{
	{"topic", topicWith(1), aKafkaTopic, ""},
	{"partitioned", topicWith(3), aKafkaPartitioned, ""},
	{"compacted", topicWith(1, "cleanup.policy", "compact"), aCompacted, "keyless"},
	{"small", topicWith(1, "max.message.bytes", "2000"), aKafkaTopic, "large"},
	{"recent", topicWith(1, "message.timestamp.before.max.ms", "3600000"), aKafkaTopic, "old"},
	{"amqp-queue", func(n *node, name string) { n.define("PUT /v1/queues/"+name, `{"durable":true}`) }, aQueue, ""},
	{"amqp-stream", func(n *node, name string) {
		n.define("PUT /v1/queues/"+name, `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
	}, aStream, ""},
	{"redis-stream", func(n *node, name string) { n.askRedis("XGROUP CREATE " + name + " g 0 MKSTREAM") }, aStream, ""},
	{"sqs-queue", func(n *node, name string) { n.askAWS("sqs:CreateQueue", `{"QueueName":%q}`, name) }, aQueue, ""},
	{"kinesis", kinesisWith(1), aKinesisStream, ""},
	{"kinesis-sharded", kinesisWith(2), aKinesisSharded, ""},
}

func topicWith(partitions int32, setting ...string) func(*node, string) {
	return func(n *node, name string) {
		t := metadata.NewTopic{Name: name, Partitions: partitions, Replication: -1}
		if setting != nil {
			t.Config = []metadata.Config{{Name: setting[0], Value: setting[1]}}
		}
		done := make(chan error, 1)
		n.Broker().Metadata.CreateTopics(nil, []metadata.NewTopic{t}, false, func(r []metadata.TopicResult) { done <- r[0].Err })
		if err := <-done; err != nil {
			n.t.Fatal(err)
		}
	}
}

func kinesisWith(shards int) func(*node, string) {
	return func(n *node, name string) {
		n.askAWS("kinesis:CreateStream", `{"StreamName":%q,"ShardCount":%d}`, name, shards)
		n.askAWS("kinesis:IncreaseStreamRetentionPeriod", `{"StreamName":%q,"RetentionPeriodHours":48}`, name)
	}
}

// newObject creates an object of the kind, with a name that ends in suffix.
func (k *objectKind) newObject(n *node, suffix string) (name string) {
	n.t.Helper()
	name = k.name + "-" + suffix
	k.create(n, name)
	if n.Broker().Metadata.TopicOf("", name) == nil {
		n.t.Fatalf("%s was not created", name)
	}
	return name
}

func batchWith(n *node, r record.Record) []byte {
	var b record.Builder
	b.Add(r)
	batch, err := b.Batch()
	if err != nil {
		n.t.Fatal(err)
	}
	return batch
}

// seed appends a record to an object's first partition.
func (n *node) seed(name string, r record.Record) {
	n.t.Helper()
	done := make(chan error, 1)
	n.Broker().Metadata.TopicOf("", name).Partitions[0].Append(&shard.Append{
		Batch: batchWith(n, r),
		Done:  func(a *shard.Append) { done <- a.Err },
	})
	if err := <-done; err != nil {
		n.t.Fatal(err)
	}
}

// recordsIn counts the records that can be read from an object's log, -1 if it does not exist.
func (n *node) recordsIn(name string) (count int) {
	t := n.Broker().Metadata.TopicOf("", name)
	if t == nil {
		return -1
	}
	for _, p := range t.Partitions {
		// An entry publishes its partitions' offsets one after the other, so a dead letter can
		// seem to be in neither its source nor its target. Ends answers between entries.
		answer := make(chan shard.Ends, 1)
		p.Replica().Ends(func(ends shard.Ends, _ error) { answer <- ends }) // empty for a deleted partition
		ends := <-answer
		var res shard.Result
		// The read fails while the partition is trimmed or deleted.
		if p.Replica().Read(&res, ends.LogStartOffset, ends.High, 8<<20, true) == nil {
			_ = res.Walk(func(_ *store.Run, h *record.Header, _ []byte) error { count += int(h.Count); return nil })
		}
		res.Release()
	}
	return count
}

// until polls for a condition that the server reaches in the background, without a
// notification.
func (n *node) until(what string, holds func() bool) {
	n.t.Helper()
	tick, late := time.NewTicker(5*time.Millisecond), time.After(patience)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-late:
			n.t.Fatalf("waited in vain until %s", what)
		}
	}
}

// Each of the following helpers sends one request as root, and returns the answer as text.

func (n *node) askKafka(version int16, req kmsg.Request) string {
	req.SetVersion(version)
	c := n.connect(&kafkaProtocol, root)
	defer c.Close()
	frame := kafkaFrame(req)
	_, _ = c.Write(frame)
	return kafkaAnswer(c, frame[:8]) // the request's API key and version
}

// askAMQP sends frames on an open channel. The answer begins with basic.qos-ok unless the
// server has closed the channel or the connection.
func (n *node) askAMQP(frames []byte) string {
	return n.ask(&amqpProtocol, n.connect(&amqpProtocol, root), append(frames, amqpEnd...))
}

func amqpMethods(methods ...wire.Method) (frames []byte) {
	for _, m := range methods {
		frames = wire.AppendMethod(frames, 1, m)
	}
	return frames
}

func (n *node) askRedis(commands ...string) string {
	var request []byte
	for _, c := range commands {
		request = append(request, redisCommand(c)...)
	}
	return n.ask(&redisProtocol, n.connect(&redisProtocol, root), request)
}

var awsServices = map[string]*aws.Service{
	"sqs": new(sqs.New(sqs.Options{})), "kinesis": new(kinesis.New(kinesis.Options{})), "dynamodb": new(dynamodb.New(dynamodb.Options{})),
	"sns": new(sns.New(sns.Options{})),
}

// askAWS sends an AWS request. The operation is given as service:Name.
func (n *node) askAWS(operation, format string, args ...any) string {
	service, name, _ := strings.Cut(operation, ":")
	return n.ask(&awsProtocol, n.connect(&awsProtocol, ""),
		awsRequest(awsServices[service], name, fmt.Sprintf(format, args...), root, password))
}

func (n *node) askHTTP(route, body string) string {
	return n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest(route, basic(root, password), body))
}

// askConsole posts a form, given as pairs of name and value.
func (n *node) askConsole(path string, pairs ...string) string {
	form := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	headers := basic(root, password) + "Content-Type: application/x-www-form-urlencoded\r\n"
	return n.ask(&httpProtocol, n.connect(&httpProtocol, ""), httpRequest("POST "+path, headers, form.Encode()))
}

func sqsARN(name string) string { return "arn:aws:sqs:us-east-1:" + aws.DefaultAccount + ":" + name }
