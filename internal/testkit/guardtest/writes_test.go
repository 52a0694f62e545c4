package guardtest

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/record"
)

// writeWay is one way in which a record gets into an object.
type writeWay struct {
	name string
	// covers lists the operations that this path tests; see TestOperationsAreClassified.
	covers []string
	// reaches selects the object classes that this path can write to.
	reaches objectClass
	// writeWay.keyed is set if the record keeps its key, and writeWay.dated if it keeps its
	// timestamp.
	keyed, dated bool
	// write reports whether the write was acknowledged. It fails the test if a refusal gives no
	// reason, or if a refused message has disappeared from its source.
	write func(n *node, target string, r record.Record) bool
}

// refusedWrite appears in every refusal from the write check that all protocols share.
const refusedWrite = "refuses the write"

// refusedDrain appears when the redrive of a whole queue stops at a message that the check refuses.
const refusedDrain = "was deleted, or refuses the next message"

// acknowledged reports whether an answer is a success or a refusal by the write check. Any
// other answer fails the test.
func (n *node) acknowledged(answer, success string, refusals ...string) bool {
	n.t.Helper()
	for _, refusal := range append(refusals, refusedWrite) {
		if strings.Contains(answer, refusal) {
			return false
		}
	}
	if !strings.Contains(answer, success) {
		n.t.Fatalf("the write is neither acknowledged nor refused by the check: %.400q", answer)
	}
	return true
}

// kinesisTooLarge is a substring of Kinesis's own error for an oversized record, whose limit
// comes from the same size setting.
const kinesisTooLarge = "must have length less than"

// sqsTooLarge is a substring of SQS's own error for an oversized message, whose limit also
// counts the message's attributes.
const sqsTooLarge = "must be shorter than"

// topicOf returns the ARN of an SNS topic that delivers raw to the target. Subscribe refuses
// streams, so they are bound to the topic's exchange instead.
func (n *node) topicOf(target string) string {
	arn := strings.TrimSuffix(topicARN, topic) + target
	n.acknowledged(n.askAWS("sns:CreateTopic", `{"Name":%q}`, target), "TopicArn")
	answer := n.askAWS("sns:Subscribe", `{"TopicArn":%q,"Protocol":"sqs","Endpoint":%q,"Attributes":{"RawMessageDelivery":"true"}}`, arn, sqsARN(target))
	if !n.acknowledged(answer, "SubscriptionArn", "bind it through AMQP") {
		n.acknowledged(n.askHTTP("POST /api/bindings/%2F/e/"+target+"/q/"+target, "{}"), "201 ")
	}
	return arn
}

func snsMessage(r record.Record) string {
	return strings.Replace(sqsMessage(r), "MessageBody", "Message", 1)
}

const sqsReaches = aQueue | aTopic | aCompacted

var writeWays = []writeWay{
	{"Kafka", []string{"kafka Produce"}, allObjects, true, true, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.produce(target, batchWith(n, r)), "ErrorCode:0 ", "ErrorCode:10 ", "ErrorCode:32 ", "ErrorCode:87 ")
	}},
	{"AMQP", []string{"amqp basic.publish"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.publishConfirmed(amqpMessages(target, r.Value), 1), "confirmed")
	}},
	{"AMQP transaction", []string{"amqp tx.commit"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		frames := append(amqpMethods(&wire.TxSelect{}), amqpMessages(target, r.Value)...)
		return n.acknowledged(n.askAMQP(append(frames, amqpMethods(&wire.TxCommit{})...)), "basic.qos-ok")
	}},
	{"MQTT", []string{"mqtt PUBLISH", "mqtt PUBLISH, QoS 0"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.publishMQTT(target, r.Value, false), mqttStored)
	}},
	{"MQTT, retained", []string{"mqtt PUBLISH, retained"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.publishMQTT(target, r.Value, true), mqttStored)
	}},
	{"STOMP", []string{"stomp SEND", "stomp SEND, queue", "stomp SEND, reply", "stomp SEND, topic"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.askSTOMP(stompSend(target, "", r.Value)), stompDone)
	}},
	{"STOMP transaction", []string{"stomp COMMIT"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.askSTOMP("BEGIN|transaction:t", stompSend(target, "|transaction:t", r.Value), "COMMIT|transaction:t"), stompDone)
	}},
	{"AMQP 1.0", []string{"amqp10 attach, sender", "amqp10 transfer"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.askAMQP10(amqp10Publish("/queues/"+target, r.Value)), amqp10Accepted)
	}},
	{"Redis", []string{"redis XADD"}, onePartitionLogs, true, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.askRedis(xadd(target, r)), "$", "too large")
	}},
	{"Redis transaction", []string{"redis EXEC"}, onePartitionLogs, true, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.askRedis("MULTI", xadd(target, r), "EXEC"), "*1\r\n$", "too large")
	}},
	{"SQS", []string{"aws sqs:SendMessage"}, sqsReaches, true, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.askAWS("sqs:SendMessage", `{"QueueUrl":%q,%s}`, target, sqsMessage(r)), "MessageId", sqsTooLarge)
	}},
	{"SQS batch", []string{"aws sqs:SendMessageBatch"}, sqsReaches, true, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(
			n.askAWS("sqs:SendMessageBatch", `{"QueueUrl":%q,"Entries":[{"Id":"1",%s}]}`, target, sqsMessage(r)),
			"MessageId",
			sqsTooLarge,
		)
	}},
	{"SNS", []string{"aws sns:Publish"}, allObjects, true, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.askAWS("sns:Publish", `{"TopicArn":%q,%s}`, n.topicOf(target), snsMessage(r)), "MessageId")
	}},
	{"SNS batch", []string{"aws sns:PublishBatch"}, allObjects, true, false, func(n *node, target string, r record.Record) bool {
		entries := `"PublishBatchRequestEntries":[{"Id":"1",` + snsMessage(r) + `}]`
		return n.acknowledged(n.askAWS("sns:PublishBatch", `{"TopicArn":%q,%s}`, n.topicOf(target), entries), "MessageId")
	}},
	{"scheduled", nil, sqsReaches, true, false, func(n *node, target string, r record.Record) bool {
		n.askAWS("sqs:ReceiveMessage", `{"QueueUrl":%q}`, target) // a topic supports delays once it is consumed as a queue
		return n.acknowledged(
			n.askAWS("sqs:SendMessage", `{"QueueUrl":%q,"DelaySeconds":900,%s}`, target, sqsMessage(r)),
			"MessageId",
			sqsTooLarge,
		)
	}},
	{"Kinesis", []string{"aws kinesis:PutRecord"}, allLogs, true, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(
			n.askAWS("kinesis:PutRecord", `{"StreamName":%q,%s}`, target, n.kinesisRecord(target, r)),
			"SequenceNumber",
			kinesisTooLarge,
		)
	}},
	{"Kinesis batch", []string{"aws kinesis:PutRecords"}, allLogs, true, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(
			n.askAWS("kinesis:PutRecords", `{"StreamName":%q,"Records":[{%s}]}`, target, n.kinesisRecord(target, r)),
			"SequenceNumber",
			kinesisTooLarge,
		)
	}},
	{"management API", []string{"http POST /api/exchanges/{vhost}/{name}/publish"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		body := fmt.Sprintf(`{"routing_key":%q,"payload":%q,"properties":{}}`, target, r.Value)
		return n.acknowledged(n.askHTTP("POST /api/exchanges/%2F/amq.default/publish", body), `"routed":true`)
	}},
	{"HTTP ingest, raw", []string{"http POST /v1/queues/{name}/messages"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.askHTTP("POST /v1/queues/"+target+"/messages", string(r.Value)), `"offset"`, "needs a partition key")
	}},
	{"HTTP ingest, JSON", []string{"http POST /v1/topics/{name}/records"}, allObjects, true, true, func(n *node, target string, r record.Record) bool {
		body, _ := json.Marshal([]apitypes.NewRecord{{KeyBase64: r.Key, ValueBase64: r.Value, Timestamp: &r.Timestamp}})
		request := httpRequest("POST /v1/topics/"+target+"/records", basic(root, password)+"Content-Type: application/json\r\n", string(body))
		return n.acknowledged(n.ask(&httpProtocol, n.connect(&httpProtocol, ""), request), `"offset"`, "needs a partition key")
	}},
	{"console", []string{"console POST /produce"}, allObjects, true, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.askConsole("/produce", "name", target, "as", "text", "key", string(r.Key), "value", string(r.Value)),
			"303 ", "needs a partition key")
	}},
	{"console, to an exchange", []string{"console POST /publish"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		return n.acknowledged(n.askConsole("/publish", "name", "", "key", target, "value", string(r.Value)), "303 ")
	}},
	{"redrive", []string{"http POST /v1/queues/{name}/redrive"}, allObjects, true, true, func(n *node, target string, r record.Record) bool {
		source := n.sourceQueue(target, "", r)
		answer := n.askHTTP("POST /v1/queues/"+source+"/redrive", fmt.Sprintf(`{"to":%q}`, target))
		return n.moved(source, func() bool { return !n.acknowledged(answer, "200 ", refusedDrain, "needs a partition key") })
	}},
	{"console redrive", []string{"console POST /redrive"}, allObjects, true, true, func(n *node, target string, r record.Record) bool {
		source := n.sourceQueue(target, "", r)
		n.askConsole("/redrive", "name", source, "to", target)
		return n.moved(source, func() bool {
			page := n.askHTTP("GET /dead-letters", "")
			return strings.Contains(page, target+"&#34; "+refusedWrite) || strings.Contains(page, target+"&#39; "+refusedDrain) ||
				strings.Contains(page, target+" needs a partition key")
		})
	}},
	{"dead letter", []string{"amqp basic.nack", "amqp basic.reject"}, allObjects, true, true, func(n *node, target string, r record.Record) bool {
		source := n.sourceQueue(target, fmt.Sprintf(`"x-dead-letter-exchange":"","x-dead-letter-routing-key":%q`, target), r)
		n.askAMQP(amqpMethods(&wire.BasicGet{Queue: []byte(source)}, &wire.BasicReject{DeliveryTag: 1}))
		return n.moved(source, func() bool { return n.healthShowsRefusal(source) })
	}},
	{"SQS move task", []string{"aws sqs:StartMessageMoveTask"}, sqsReaches, true, true, func(n *node, target string, r record.Record) bool {
		source := n.sourceQueue(target, "", r)
		policy := fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":1}`, sqsARN(source))
		n.askAWS("sqs:CreateQueue", `{"QueueName":"work-%s","Attributes":{"RedrivePolicy":%q}}`, target, policy)
		n.acknowledged(n.askAWS("sqs:StartMessageMoveTask", `{"SourceArn":%q,"DestinationArn":%q}`, sqsARN(source), sqsARN(target)), "TaskHandle")
		return n.moved(source, func() bool {
			return strings.Contains(n.askAWS("sqs:ListMessageMoveTasks", `{"SourceArn":%q}`, sqsARN(source)), "FAILED")
		})
	}},
	{"SQL INSERT", []string{"sql POST /ksql"}, allObjects, true, true, (*node).insertValues},
	{"SQL stream of inserts", []string{"sql POST /inserts-stream"}, allObjects, true, false, (*node).insertRow},
	{"SQL query", nil, allObjects, true, true, (*node).insertByQuery},
	{"federation", nil, allObjects, false, false, (*node).federate},
	{"shovel", []string{"http PUT /api/parameters/{component}/{vhost}/{name}"}, allObjects, false, false, func(n *node, target string, r record.Record) bool {
		source := n.sourceQueue(target, "", r)
		n.acknowledged(n.askHTTP("PUT /api/parameters/shovel/%2F/"+source, fmt.Sprintf(
			`{"value":{"src-uri":"amqp://","src-queue":%q,"dest-uri":"amqp://","dest-exchange":"","dest-exchange-key":%q}}`, source, target)), "201 ")
		defer n.askHTTP("DELETE /api/parameters/shovel/%2F/"+source, "")
		return n.moved(source, func() bool {
			return strings.Contains(n.askHTTP("GET /api/shovels/vhost/%2F/"+source, ""), refusedWrite)
		})
	}},
}

// federate publishes to an exchange in another vhost, from which a federation link forwards the
// message to target.
func (n *node) federate(target string, r record.Record) (stored bool) {
	n.askHTTP("PUT /api/vhosts/up", "{}")
	n.askHTTP("PUT /api/parameters/federation-upstream/%2F/up", `{"value":{"uri":"amqp:///up"}}`)
	n.askHTTP("PUT /api/exchanges/%2F/"+target, `{"type":"fanout"}`)
	defer n.askHTTP("DELETE /api/exchanges/%2F/"+target, "")
	n.askHTTP("POST /api/bindings/%2F/e/"+target+"/q/"+target, "{}")
	n.askHTTP("PUT /api/policies/%2F/federated", `{"pattern":"^`+target+`$","apply-to":"exchanges","definition":{"federation-upstream":"up"}}`)
	n.until("the link has bound its queue upstream", func() bool {
		body := fmt.Sprintf(`{"routing_key":"","payload":%q,"properties":{}}`, r.Value)
		return strings.Contains(n.askHTTP("POST /api/exchanges/up/"+target+"/publish", body), `"routed":true`)
	})
	n.until("the link has published the message or is refused", func() bool {
		stored = n.recordsIn(target) > 0
		return stored || strings.Contains(n.askHTTP("GET /api/federation-links", ""), target+`\" `+refusedWrite)
	})
	return stored
}

// amqpMessages returns the frames that publish bodies to a queue or topic.
func amqpMessages(target string, bodies ...[]byte) (frames []byte) {
	for _, body := range bodies {
		frames = wire.AppendMethod(frames, 1, &wire.BasicPublish{RoutingKey: []byte(target)})
		frames = wire.AppendBody(wire.AppendContentHeader(frames, 1, uint64(len(body)), &field.Properties{}), 1, body, frameMax)
	}
	return frames
}

// publishConfirmed sends publishes in confirm mode. It returns "confirmed" once the publish
// with the given sequence number is confirmed, or else the reason why the channel was closed.
func (n *node) publishConfirmed(frames []byte, last uint64) string {
	c := n.connect(&amqpProtocol, root)
	defer c.Close()
	_, _ = c.Write(append(amqpMethods(&wire.ConfirmSelect{}), frames...))
	for {
		var head [7]byte
		if _, err := io.ReadFull(c, head[:]); err != nil {
			return err.Error()
		}
		payload := make([]byte, binary.BigEndian.Uint32(head[3:])+1)
		if _, err := io.ReadFull(c, payload); err != nil {
			return err.Error()
		}
		switch id, args, _ := wire.SplitMethod(payload[:len(payload)-1]); {
		case id == wire.IDBasicAck && binary.BigEndian.Uint64(args) == last:
			return "confirmed"
		case id == wire.IDBasicNack, id == wire.IDChannelClose, id == wire.IDConnectionClose:
			return id.String() + " " + string(args)
		}
	}
}

func xadd(target string, r record.Record) string {
	command := "XADD " + target + " * value " + string(r.Value)
	if r.Key != nil {
		command += " key " + string(r.Key)
	}
	return command
}

func sqsMessage(r record.Record) string {
	if r.Key == nil {
		return fmt.Sprintf(`"MessageBody":%q`, r.Value)
	}
	return fmt.Sprintf(`"MessageBody":%q,"MessageGroupId":%q`, r.Value, r.Key)
}

// kinesisRecord returns a record's JSON fields. For a record without a key, it switches the
// stream to the distribution that needs no key.
func (n *node) kinesisRecord(target string, r record.Record) string {
	data := fmt.Sprintf(`"Data":%q`, base64.StdEncoding.EncodeToString(r.Value))
	if r.Key != nil {
		return fmt.Sprintf(`%s,"PartitionKey":%q`, data, r.Key)
	}
	n.askAWS("kinesis:UpdateStreamMode", `{"StreamName":%q,"StreamModeDetails":{"StreamMode":"ON_DEMAND"}}`, target)
	n.askAWS("kinesis:UpdateStreamRecordDistributionStrategy", `{"StreamName":%q,"RecordDistributionStrategy":"AUTO"}`, target)
	return data
}

// sourceQueue creates a queue that holds records on their way to target.
func (n *node) sourceQueue(target, arguments string, records ...record.Record) (name string) {
	name = "from-" + target
	n.define("PUT /v1/queues/"+name, `{"durable":true,"arguments":{%s}}`, arguments)
	for _, r := range records {
		n.seed(name, r)
	}
	return name
}

// moved waits until the only message in a source queue has been moved out or refused by its
// target, and reports whether it was moved.
func (n *node) moved(source string, refused func() bool) (left bool) {
	n.t.Helper()
	n.until("the message of "+source+" is moved or refused", func() bool {
		if refused() {
			return true
		}
		left = n.recordsIn(source) == 0
		return left
	})
	if !left && n.recordsIn(source) != 1 {
		n.t.Errorf("the refused message is gone from %s", source)
	}
	return left
}

func (n *node) healthShowsRefusal(source string) bool {
	answer := n.askHTTP("GET /healthz?checks=dead-letters&name="+source, "")
	return strings.HasPrefix(answer, "503 ") && strings.Contains(answer, refusedWrite)
}

// testRecord returns a record of the given kind: "keyless", "large" or "old". For any other
// kind it returns a record that every object accepts.
func testRecord(is string) record.Record {
	r := record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: []byte("v")}
	switch is {
	case "keyless":
		r.Key = nil
	case "large":
		r.Value = bytes.Repeat([]byte("v"), 3000)
	case "old":
		r.Timestamp -= 2 * time.Hour.Milliseconds()
	}
	return r
}

// TestEveryWriteIsChecked tries every way to write on every kind of object, with an acceptable
// record and with each record that some kind of object refuses.
func TestEveryWriteIsChecked(t *testing.T) {
	t.Parallel()
	for _, way := range writeWays {
		t.Run(way.name, func(t *testing.T) {
			t.Parallel()
			n := start(t)
			for _, kind := range objectKinds {
				for _, is := range []string{"plain", "keyless", "large", "old"} {
					if way.reaches&kind.class == 0 || is == "old" && !way.dated || is == "keyless" && !way.keyed {
						continue
					}
					target := kind.newObject(n, is)
					want := kind.refuses != is && (way.keyed || kind.refuses != "keyless")
					viaOps := way.name == "console" || strings.HasPrefix(way.name, "HTTP ingest") || strings.HasSuffix(way.name, "redrive") ||
						strings.HasPrefix(way.name, "SQL")
					if viaOps && (is == "keyless" || !way.keyed) && kind.class&allKinesis != 0 {
						want = false // the console, ingest, redrive and SQL require a partition key
					}
					acknowledged := way.write(n, target, testRecord(is))
					if stored := n.recordsIn(target); acknowledged != want || stored != map[bool]int{true: 1}[want] {
						t.Errorf("%s: acknowledged %t, want %t; %d stored", target, acknowledged, want, stored)
					}
				}
			}
		})
	}
}

// The AMQP server packs a burst of messages into one batch. The size limit must apply to each
// message, not to the batch.
func TestSizeLimitIsForEachMessage(t *testing.T) {
	t.Parallel()
	n, body := start(t), bytes.Repeat([]byte("v"), 900)
	topicWith(1, "max.message.bytes", "2000")(n, "small")
	burst := amqpMessages("small", body, body, body, body, body, body)
	transaction := append(append(amqpMethods(&wire.TxSelect{}), burst...), amqpMethods(&wire.TxCommit{})...)
	if !n.acknowledged(n.publishConfirmed(burst, 6), "confirmed") || !n.acknowledged(n.askAMQP(transaction), "basic.qos-ok") {
		t.Error("messages below the limit are refused")
	}
	if n.acknowledged(n.publishConfirmed(amqpMessages("small", body, bytes.Repeat(body, 3)), 2), "confirmed") {
		t.Error("a message above the limit is confirmed")
	}
	n.until("the message before the refused one is stored", func() bool { return n.recordsIn("small") == 13 })
}

// The limit of queues and streams is amqp.max-message-size, whatever their topic's settings say.
func TestQueuesKeepTheirSizeLimit(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.define("PUT /v1/queues/short", `{"durable":true,"arguments":{"x-queue-type":"stream","x-max-length-bytes":4000000}}`) // segments of 1 MiB
	n.acknowledged(n.askKafka(1, setTopicConfig(queue, "max.message.bytes", "2000")), "ErrorCode:0 ")
	for _, target := range []string{queue, "short"} {
		if !n.acknowledged(n.publishConfirmed(amqpMessages(target, make([]byte, 3<<19)), 1), "confirmed") {
			t.Errorf("%s refuses a message of 1.5 MiB", target)
		}
	}
}

func TestRefusedPublishReachesNoQueue(t *testing.T) {
	t.Parallel()
	n := start(t)
	topicWith(1, "cleanup.policy", "compact")(n, "latest")
	for _, to := range []string{queue, topic, "latest", wide} {
		n.acknowledged(n.askHTTP("POST /api/bindings/%2F/e/amq.fanout/q/"+to, "{}"), "201 ")
	}
	answer := n.askHTTP("POST /api/exchanges/%2F/amq.fanout/publish", `{"routing_key":"","payload":"v","properties":{}}`)
	if n.acknowledged(answer, "routed") || n.recordsIn(queue)+n.recordsIn(topic)+n.recordsIn(wide) != 0 {
		t.Errorf("some targets have the message: %s", answer)
	}
}

func TestRefusedDeadLetterLeavesOnceItsTargetAcceptsIt(t *testing.T) {
	t.Parallel()
	n := start(t)
	topicWith(1, "max.message.bytes", "2000")(n, "small")
	source := n.sourceQueue("small", `"x-dead-letter-exchange":"","x-dead-letter-routing-key":"small"`,
		testRecord("plain"), testRecord("large"), testRecord("plain"))
	get := &wire.BasicGet{Queue: []byte(source)}
	n.askAMQP(amqpMethods(get, get, get, &wire.BasicNack{DeliveryTag: 3, Multiple: true}))
	n.until("health shows the refusal", func() bool { return n.healthShowsRefusal(source) })
	if left, kept := n.recordsIn("small"), n.recordsIn(source); left != 1 || kept != 2 {
		t.Fatalf("%d have left and %d are kept, want the first and the other two", left, kept)
	}
	n.acknowledged(n.askKafka(1, setTopicConfig("small", "max.message.bytes", "9000")), "ErrorCode:0 ")
	n.until("the dead letters have left", func() bool { return n.recordsIn(source) == 0 })
	if left := n.recordsIn("small"); left != 3 || n.healthShowsRefusal(source) {
		t.Errorf("%d have arrived, want 3 and no warning", left)
	}
}

// A negative count of delayed messages would hide a ready one from a deletion with if-empty.
func TestEmptyingAQueueWithARefusedDeadLetter(t *testing.T) {
	t.Parallel()
	n := start(t)
	topicWith(1, "max.message.bytes", "2000")(n, "small")
	source := n.sourceQueue("small", `"x-dead-letter-exchange":"","x-dead-letter-routing-key":"small"`, testRecord("large"))
	n.askAMQP(amqpMethods(&wire.BasicGet{Queue: []byte(source)}, &wire.BasicNack{DeliveryTag: 1}))
	n.until("health shows the refusal", func() bool { return n.healthShowsRefusal(source) })
	q := n.Broker().Queue("", source)
	n.Broker().EmptyQueue(nil, q, func(error) {})
	n.until("the dead letter is gone", func() bool {
		s := q.Stats()
		if s.Scheduled != 0 {
			t.Fatalf("%d messages count as delayed", s.Scheduled)
		}
		return s.DeadLettering == 0
	})
}

// When the target refuses one message of a redrive, the messages that did arrive must be
// removed from the source, or the next attempt would duplicate them.
func TestConsoleRedriveKeepsOnlyWhatIsRefused(t *testing.T) {
	for _, c := range []struct {
		name, offsets, refusal string
		moved                  int
	}{
		{"selected messages", "0,1,2", refusedWrite, 2},
		{"whole queue", "", refusedDrain, 1}, // keeps the order, so the last message waits too
	} {
		t.Run(c.name, func(t *testing.T) {
			n := start(t)
			topicWith(1, "max.message.bytes", "2000")(n, "small")
			source := n.sourceQueue("small", "", testRecord("plain"), testRecord("large"), testRecord("plain"))
			n.askConsole("/redrive", "name", source, "to", "small", "offsets", c.offsets)
			n.until("the console shows the refusal", func() bool { return strings.Contains(n.askHTTP("GET /dead-letters", ""), c.refusal) })
			moved, kept := n.recordsIn("small"), int(n.Broker().Queue("", source).Stats().Ready)
			if moved != c.moved || kept != 3-c.moved {
				t.Errorf("%d were moved and %d are kept, want %d and %d", moved, kept, c.moved, 3-c.moved)
			}
		})
	}
}

func setTopicConfig(name, key, value string) kmsg.Request {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}}
}
