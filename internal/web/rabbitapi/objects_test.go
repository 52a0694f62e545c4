package rabbitapi_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// everyKind has objects of every kind, as an export writes them. The queue "declared" and the
// topic "tagged" have settings of two protocols.
const everyKind = `{
"queues": [
  {"name":"a.fifo","durable":true,"auto_delete":false,"arguments":{},"polylog_sqs":true},
  {"name":"chat:eu","durable":true,"auto_delete":false,"arguments":{"x-queue-type":"stream"}},
  {"name":"declared","durable":true,"auto_delete":false,"arguments":{"x-max-length":5}},
  {"name":"plain","durable":true,"auto_delete":false,"arguments":{},"polylog_sqs":true},
  {"name":"z.fifo","durable":true,"auto_delete":false,"arguments":{},"polylog_sqs":true}],
"topics": [
  {"name":"latest","partitions":3,"config":{"cleanup.policy":"compact","max.message.bytes":"2000"}},
  {"name":"tagged","partitions":1}],
"sqs_queues": [
  {"name":"a.fifo","attributes":{"FifoQueue":"true","ContentBasedDeduplication":"true",
    "RedrivePolicy":"{\"deadLetterTargetArn\":\"arn:aws:sqs:eu-west-1:ACCOUNT:z.fifo\",\"maxReceiveCount\":3}"},"tags":{"team":"billing"}},
  {"name":"declared","attributes":{"VisibilityTimeout":"5"}},
  {"name":"plain"},
  {"name":"tagged","tags":{"by":"sqs"}},
  {"name":"z.fifo","attributes":{"FifoQueue":"true","DelaySeconds":"7"}}],
"kinesis_streams": [
  {"name":"clicks","shards":6,"mode":"ON_DEMAND","retention_hours":48,"max_record_kib":2048,"distribution":"AUTO","key_id":"alias/k",
   "shard_level_metrics":["IncomingBytes"],"tags":{"a":"b"},"policy":"{}","consumers":[{"name":"billing","tags":{"c":"d"}}]},
  {"name":"tagged","mode":"PROVISIONED","tags":{"by":"kinesis"}}],
"redis_streams": [
  {"name":"chat:eu","groups":["readers","writers"],"idmp_duration":300,"idmp_maxsize":100},
  {"name":"latest","partition":2,"groups":["g"],"groups_base64":["//4="]}],
"topic_configs": [
  {"name":"chat:eu","config":{"compression.type":"lz4"}},
  {"name":"plain","config":{"compression.type":"zstd","max.message.bytes":"4000000"}}]
}`

func TestDefinitionsOfEveryKind(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/vhosts/111111111111", "")
	m.ok(201, "PUT", "/api/vhosts/222222222222", "")
	definitions := strings.ReplaceAll(everyKind, "ACCOUNT", "111111111111")
	for _, account := range []string{"111111111111", "111111111111", "222222222222"} { // a repeat changes nothing
		path := "/api/definitions/" + account
		if report := m.imported(path, definitions); len(report.LeftOut) > 0 || report.Definitions != 15 {
			t.Fatalf("into %s: %+v", account, report)
		}
		definitions = m.ok(200, "GET", path, "")
		var got, want map[string]any
		if json.Unmarshal([]byte(definitions), &got) != nil ||
			json.Unmarshal([]byte(strings.ReplaceAll(everyKind, "ACCOUNT", account)), &want) != nil {
			t.Fatal("not JSON")
		}
		for part := range want {
			if !reflect.DeepEqual(got[part], want[part]) {
				t.Errorf("%s of %s:\n got %v\nwant %v", part, account, got[part], want[part])
			}
		}
	}

	other := start(t)
	whole := m.ok(200, "GET", "/api/definitions", "")
	if report := other.imported("/api/definitions", whole); len(report.LeftOut) > 0 {
		t.Fatalf("into another server: %+v", report)
	}
	b := other.node.Broker()
	if s := b.Queue("222222222222", "a.fifo").Settings(); !s.Grouped || s.DeadLetterKey != "z.fifo" || s.ReceiveLimit != 3 {
		t.Errorf("the FIFO queue has the settings %+v", s)
	}
	if s := b.Queue("222222222222", "declared").Settings(); s.Age != 0 || s.MaxLength != 5 {
		t.Errorf("the queue of AMQP has the settings %+v", s)
	}
}

// Commit 2fcfbc7 exported an SQS queue only under queues, and commit 11a9b49f only under sqs_queues.
func TestSQSQueuesInEitherList(t *testing.T) {
	const (
		plain  = `"queues":[{"name":"q"}]`
		marked = `"queues":[{"name":"q","polylog_sqs":true}]`
		edited = `"queues":[{"name":"q","polylog_sqs":true,"arguments":{"x-max-length":5}}]`
		ofSQS  = `"sqs_queues":[{"name":"q","attributes":{"VisibilityTimeout":"5"}}]`
	)
	m := start(t)
	for lists, createdBySQS := range map[string]bool{
		plain: false, marked: false, ofSQS: true, marked + "," + ofSQS: true, plain + "," + ofSQS: false, edited + "," + ofSQS: false,
	} {
		files := []string{"{" + lists + "}"}
		for i := range 2 {
			m.ok(201, "PUT", "/api/vhosts/111111111111", "")
			if report := m.imported("/api/definitions/111111111111", files[i]); len(report.LeftOut) > 0 {
				t.Fatalf("%s: %+v", files[i], report)
			}
			if s := m.node.Broker().Queue("111111111111", "q").OwnSettings(); s.Fair != createdBySQS {
				t.Errorf("%s creates a queue with %+v", files[i], s)
			}
			files = append(files, m.ok(200, "GET", "/api/definitions/111111111111", ""))
			m.ok(204, "DELETE", "/api/vhosts/111111111111", "")
		}
		if files[1] != files[2] || !strings.Contains(files[1], `"queues":[{"name":"q"`) {
			t.Errorf("a file and its two exports: %s", files)
		}
	}
}

func TestDefinitionsSayWhatTheyCannotCreate(t *testing.T) {
	m := start(t)
	m.ok(204, "POST", "/api/definitions", `{"topics":[{"name":"t","partitions":1,"config":{"retention.ms":5000}}],"queues":[{"name":"q","vhost":"/"}],
		"sqs_queues":[{"name":"s.fifo","attributes":{"DelaySeconds":2,"ContentBasedDeduplication":true}}],
		"kinesis_streams":[{"name":"k"}],"redis_streams":[{"name":"r","idmp_maxsize":5}]}`)
	for _, c := range []struct {
		definitions, why string
		failed           bool
	}{
		{`"queues":[{"name":"orders.fifo","vhost":"/"}]`, "standard queue despite its name", false},
		{`"topics":[{"name":"t","partitions":2}]`, "stays as it is", false},
		{`"topics":[{"name":"t","config":{"retention.ms":6000}}]`, "retention.ms", false},
		{`"sqs_queues":[{"name":"s.fifo","attributes":{"DelaySeconds":3}}]`, "DelaySeconds", false},
		{`"sqs_queues":[{"name":"q","attributes":{"MessageRetentionPeriod":60}}]`, "stays as it is", false},
		{`"kinesis_streams":[{"name":"k","shards":1}]`, "4 open shards", false},
		{`"redis_streams":[{"name":"r","idmp_maxsize":6}]`, "idmp_maxsize 5", false},
		{`"topics":[{"name":"u","replicas":3}]`, "no such field", true},
		{`"sqs_queues":[{"name":"v","atributes":{"DelaySeconds":5}}]`, "did you mean 'attributes'", true}, //nolint:misspell // on purpose
		{`"topics":[{"name":"v","partitions":0}]`, "at least 1", true},
		{`"sqs_queues":[{"name":"orders.fifo"}]`, "delete it and import again", false},
		{`"redis_streams":[{"name":"v","vhost":"nowhere"}]`, "no vhost 'nowhere'", true},
		{`"topic_configs":[{"name":"q","config":{"compression.type":"zstd"}}]`, "stays as it is", false},
		{`"topic_configs":[{"name":"v","config":{"compression.type":"zstd"}}]`, "no such topic", true},
		{`"kinesis_streams":[{"name":"merged","shards":1,"closed_shards":2}]`, "splits and merges", false},
		{`"redis_streams":[{"name":"a:b"}],"kinesis_streams":[{"name":"a.b"}]`, "another object has 'a.b'", false},
		{`"redis_streams":[{"name":"c:d"}],"kafka_names":[{"name":"c:d","kafka_name":"c.d-1"}]`, "'c.d' here, not 'c.d-1'", false},
		{`"topics":[{"name":"q"}]`, "has that name", true},
		{`"topics":[{"name":"v","config":{"retention":1}}]`, "retention", true},
		{`"sqs_queues":[{"name":"t"}]`, "a topic or a stream", true},
		{`"sqs_queues":[{"name":"k"}]`, "a topic or a stream", true},
		{`"sqs_queues":[{"name":"v","attributes":{"VisibilityTimeout":-1}}]`, "VisibilityTimeout", true},
		{`"sqs_queues":[{"name":"v","vhost":"nowhere"}]`, "nowhere", true},
		{`"sqs_queues":[{"name":"w","attributes":{"RedrivePolicy":{"deadLetterTargetArn":"arn:aws:sqs:r:0:no","maxReceiveCount":1}}}]`, "does not exist", false},
		{`"kinesis_streams":[{"name":"q"}]`, "a queue has that name", true},
		{`"kinesis_streams":[{"name":"v","retention_hours":1}]`, "retention_hours", true},
		{`"redis_streams":[{"name":"q"}]`, "a queue has that name", true},
		{`"redis_streams":[{"name":"t","partition":1}]`, "partition 1", true},
	} {
		left := m.imported("/api/definitions", "{"+c.definitions+"}").LeftOut
		if len(left) != 1 || !strings.Contains(left[0].Why, c.why) || left[0].Failed != c.failed {
			t.Errorf("%s: %+v, want %q", c.definitions, left, c.why)
		}
	}
	if b := m.node.Broker(); b.Metadata.TopicOf("", "v") != nil || b.Queue("", "q").Settings().Age != 0 {
		t.Error("a refused definition has had an effect")
	}
}

// Export and import preserve the Kafka names of objects that map to the same usual Kafka name.
// The test creates the objects in an order that matches neither their names nor the import
// order of the lists.
func TestDefinitionsKeepKafkaNames(t *testing.T) {
	from, to := start(t), start(t)
	for _, step := range []string{
		`"redis_streams":[{"name":"ann.b@x"}]`,
		`"redis_streams":[{"name":"ann+b@x","groups":["g"]}]`,
		`"kinesis_streams":[{"name":"ann.b.x"}]`,
		`"redis_streams":[{"name":"k:1"}]`,
		`"kinesis_streams":[{"name":"k.1"}],"topic_configs":[{"name":"k.1","config":{"compression.type":"zstd"}}]`, // exported as a topic
		`"access_rules":[{"principal":"ops","principal_type":"Group","operation":"read","resource":"topic","name":"t"}]`,
	} {
		from.ok(204, "POST", "/api/definitions", "{"+step+"}")
	}
	exported := from.ok(200, "GET", "/api/definitions", "")
	for range 2 {
		report := to.imported("/api/definitions", exported)
		if len(report.LeftOut) != 1 || !strings.Contains(report.LeftOut[0].Why, "stored, but has no effect") {
			t.Fatalf("%+v", report)
		}
	}
	kafkaName := func(m *managed, name string) string {
		b := m.node.Broker()
		return b.Metadata.TopicByID(b.Metadata.TopicOf("", name).UUID).Name
	}
	for _, name := range []string{"ann.b@x", "ann+b@x", "ann.b.x", "k:1", "k.1"} {
		if got, want := kafkaName(to, name), kafkaName(from, name); got != want {
			t.Errorf("%s has the Kafka name %s, want %s", name, got, want)
		}
	}
}

func TestImportLeavesNoObjectWithoutItsKafkaName(t *testing.T) {
	m := start(t)
	const definitions = `{
		"queues":[{"name":"a:b","vhost":"/","arguments":{"x-queue-type":"stream"}},{"name":"a+b","vhost":"/","arguments":{"x-queue-type":"stream"}},
			{"name":"c:fifo","vhost":"/","arguments":{"x-queue-type":"stream"}}],
		"sqs_queues":[{"name":"c.fifo","attributes":{"FifoQueue":"true"}}],
		"redis_streams":[{"name":"d:e"},{"name":"d+e"}]}`
	m.imported("/api/definitions", definitions)
	b := m.node.Broker()
	for _, name := range []string{"a:b", "a+b", "c:fifo", "c.fifo", "d:e", "d+e"} {
		if x := b.Metadata.TopicOf("", name); x == nil || b.Metadata.TopicByID(x.UUID) == nil {
			t.Errorf("Kafka clients do not see %s", name)
		}
	}
}

func TestDefinitionsKeepRedrivePolicies(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/vhosts/222222222222", "")
	left := m.imported("/api/definitions/222222222222", strings.ReplaceAll(`{"sqs_queues":[
		{"name":"a","attributes":{"RedrivePolicy":{"deadLetterTargetArn":"ARN:some","maxReceiveCount":1}}},
		{"name":"b","attributes":{"RedrivePolicy":{"deadLetterTargetArn":"ARN:none","maxReceiveCount":1}}},
		{"name":"some","attributes":{"RedriveAllowPolicy":{"redrivePermission":"byQueue","sourceQueueArns":["ARN:a"]}}},
		{"name":"none","attributes":{"RedriveAllowPolicy":{"redrivePermission":"denyAll"}}}]}`, "ARN", "arn:aws:sqs:r:000000000000")).LeftOut
	if len(left) != 1 || left[0].Failed || !strings.Contains(left[0].Why, "sourceQueueArns") {
		t.Errorf("report: %+v", left)
	}
	for source, target := range map[string]string{"a": "some", "b": "none"} {
		if got := m.node.Broker().Queue("222222222222", source).Settings().DeadLetterKey; got != target {
			t.Errorf("the dead-letter queue of %s is %q", source, got)
		}
	}
	if exported := m.ok(200, "GET", "/api/definitions/222222222222", ""); strings.Contains(exported, "000000000000") {
		t.Errorf("the old account is still in %s", exported)
	}
	left = m.imported("/api/definitions/222222222222",
		`{"sqs_queues":[{"name":"c","attributes":{"RedrivePolicy":{"deadLetterTargetArn":"arn:aws:sqs:r:0:none","maxReceiveCount":1}}}]}`).LeftOut
	if len(left) != 1 || !left[0].Failed {
		t.Errorf("a new source of an existing queue that allows none: %+v", left)
	}
}
