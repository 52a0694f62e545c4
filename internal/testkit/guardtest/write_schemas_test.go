package guardtest

import (
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// textOnlyWays are the ways to write whose test requests cannot carry the bytes of a schema id.
var textOnlyWays = []string{"SQS", "SQS batch", "SNS", "SNS batch", "scheduled", "management API", "federation"}

// requireSchema makes an object validate its values, and returns a value that it accepts.
func (n *node) requireSchema(target string) []byte {
	n.t.Helper()
	n.acknowledged(n.askKafka(1, setTopicConfig(target, "confluent.value.schema.validation", "true")), "ErrorCode:0 ")
	v, err := n.Broker().Registry.Tenant("").Register(n.t.Context(), subject.Name{Subject: target + "-value"}, registry.Request{Text: `"int"`})
	if err != nil {
		n.t.Fatal(err)
	}
	return append(schema.AppendID(nil, v.Schema.ID), 2)
}

// TestEveryWriteIsValidated tries every way to write on every kind of object that validates
// schemas, with and without a schema id. Only dead letters are accepted without a schema id.
func TestEveryWriteIsValidated(t *testing.T) {
	t.Parallel()
	for _, way := range writeWays {
		t.Run(way.name, func(t *testing.T) {
			t.Parallel()
			n := start(t)
			for _, kind := range objectKinds {
				for _, is := range []string{"bare", "framed"} {
					if way.reaches&kind.class == 0 || kind.refuses != "" || is == "framed" && slices.Contains(textOnlyWays, way.name) {
						continue
					}
					target, r := kind.newObject(n, is), testRecord("plain")
					if valid := n.requireSchema(target); is == "framed" {
						r.Value = valid
					}
					want := is == "framed" || way.name == "dead letter"
					if way.name == "HTTP ingest, raw" && kind.class&allKinesis != 0 {
						want = false // ingest requires a partition key, which this way does not send
					}
					acknowledged := way.write(n, target, r)
					if stored := n.recordsIn(target); acknowledged != want || stored != map[bool]int{true: 1}[want] {
						t.Errorf("%s: acknowledged %t, want %t; %d stored", target, acknowledged, want, stored)
					}
				}
			}
		})
	}
}

// When a protocol packs messages into one batch, an invalid message must not cause the valid
// messages of that batch to be refused.
func TestValidationIsForEachMessage(t *testing.T) {
	t.Parallel()
	n := start(t)
	for _, name := range []string{"by-amqp", "by-redis", "by-kinesis"} {
		topicWith(1)(n, name)
	}
	good, bad := testRecord("plain"), testRecord("plain")
	good.Value = n.requireSchema("by-amqp")
	n.requireSchema("by-redis")
	n.requireSchema("by-kinesis")

	n.publishConfirmed(amqpMessages("by-amqp", good.Value, bad.Value), 2)
	n.until("the message before the refused one is stored", func() bool { return n.recordsIn("by-amqp") == 1 })
	n.askRedis(xadd("by-redis", good), xadd("by-redis", bad), xadd("by-redis", good))
	entries := []string{n.kinesisRecord("by-kinesis", good), n.kinesisRecord("by-kinesis", bad), n.kinesisRecord("by-kinesis", good)}
	answer := n.askAWS("kinesis:PutRecords", `{"StreamName":"by-kinesis","Records":[{%s}]}`, strings.Join(entries, "},{"))
	if !strings.Contains(answer, "InvalidArgumentException") {
		t.Errorf("Kinesis does not report the record as invalid: %s", answer)
	}
	if redis, kinesis := n.recordsIn("by-redis"), n.recordsIn("by-kinesis"); redis != 2 || kinesis != 2 {
		t.Errorf("Redis stored %d and Kinesis %d of two valid records", redis, kinesis)
	}
}
