package opstest

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// These tests cover what the engine's own tests cannot: the other protocols, and a cluster.
func TestSQLEngine(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){"Redis to Kinesis": sqlFromRedisToKinesis, "SQS": sqlOnSQS, "state": sqlWithState})
	sqlReadsCommitted(single(t))
}

func (n *node) trySQL(script string) error {
	_, err := n.SQL().NewSession(access.Principal{Loopback: true}, "").Run(n.t.Context(), "SET 'auto.offset.reset' = 'earliest';"+script)
	return err
}

func (n *node) runSQL(script string) {
	n.t.Helper()
	if err := n.trySQL(script); err != nil {
		n.t.Fatal(err)
	}
}

// selects checks all values of a query's rows, as JSON and separated by spaces.
func (n *node) selects(text, want string) {
	n.t.Helper()
	session := n.SQL().NewSession(access.Principal{Loopback: true}, "")
	statement, err := session.Parse(text)
	var rows *sql.Rows
	if err == nil {
		rows, err = session.Query(n.t.Context(), statement)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	defer rows.Close()
	var got []string
	for rows.Next() {
		for _, row := range rows.Batch() {
			for i, v := range row.Values {
				got = append(got, string(format.AppendJSON(nil, rows.Columns[i].Type, v)))
			}
		}
	}
	if strings.Join(got, " ") != want || rows.Err() != nil {
		n.t.Errorf("%s: got %s and %v, want %s", text, got, rows.Err(), want)
	}
}

func sqlFromRedisToKinesis(n *node) {
	n.redisCommand("XADD", "trips:eu", "*", "city", "oslo", "fare", "12")
	n.selects("SELECT city, fare FROM 'trips:eu'", `"oslo" "12"`)
	n.cli("stream", "create", "fares", "--type", "kinesis", "--shards", "2")
	n.runSQL(`CREATE STREAM trips (city STRING, fare INT) WITH (KAFKA_TOPIC='trips:eu', VALUE_FORMAT='JSON');
		CREATE STREAM fares WITH (KAFKA_TOPIC='fares') AS SELECT city, fare FROM trips PARTITION BY city;
		INSERT INTO trips VALUES ('rome', 7); INSERT INTO fares VALUES ('oslo', 1); FLUSH`)
	n.selects("SELECT city, SUM(fare), COUNT(DISTINCT ROWPARTITION) FROM fares GROUP BY city ORDER BY city", `"oslo" 13 1 "rome" 7 1`)
	if e, ok := errors.AsType[*sql.Error](n.trySQL("INSERT INTO fares (fare) VALUES (1)")); !ok || e.Kind != sql.Invalid {
		n.t.Errorf("a Kinesis record without a key: %v", e)
	}
	_, refusal := n.request("aws", http.MethodPost, "/", `{"StreamName":"fares","TargetShardCount":4,"ScalingType":"UNIFORM_SCALING"}`,
		"X-Amz-Target", "Kinesis_20131202.UpdateShardCount", "Content-Type", "application/x-amz-json-1.0")
	n.contains(refusal, "CSAS_FARES")
}

func sqlOnSQS(n *node) {
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"jobs.fifo","Attributes":{"FifoQueue":"true","ContentBasedDeduplication":"true"}}`)
	n.runSQL(`CREATE STREAM jobs (g STRING KEY, n INT) WITH (KAFKA_TOPIC='jobs.fifo', VALUE_FORMAT='JSON');
		INSERT INTO jobs VALUES ('a', 1); INSERT INTO jobs VALUES ('a', 1); INSERT INTO jobs VALUES ('b', 2)`)
	n.contains(n.aws("AmazonSQS.ReceiveMessage", `{"QueueUrl":"jobs.fifo","WaitTimeSeconds":20}`), "ReceiptHandle")
	n.selects("SELECT n FROM jobs", "1 2")
}

func sqlWithState(n *node) {
	n.runSQL(`CREATE STREAM clicks (page STRING, ms INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='AVRO', PARTITIONS=3);
		CREATE TABLE pages AS SELECT page, SUM(ms) AS ms FROM clicks GROUP BY page;
		INSERT INTO clicks VALUES ('a', 1); INSERT INTO clicks VALUES ('b', 2); INSERT INTO clicks VALUES ('a', 4); FLUSH`)
	n.selects("SELECT ms FROM pages WHERE page = 'a'", "5")
	n.selects("SELECT * FROM pages ORDER BY ms", `"b" 2 "a" 5`)
}

func sqlReadsCommitted(n *node) {
	n.runSQL("CREATE STREAM payments (n INT) WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='JSON', PARTITIONS=1)")
	n.transact("payments", "aborted", "committed", "open")
	n.selects("SELECT n FROM payments", "1")
}

// transact runs transactions that are "aborted", "committed" or left "open". Each writes its number, as {"n":0},
// to a topic's partition 0. The node must lead all shards.
func (n *node) transact(topic string, outcomes ...string) {
	c, id := n.dial(n.Address("kafka", false)), "writer of "+topic
	producer := askKafka[*kmsg.InitProducerIDResponse](n, c, 2, &kmsg.InitProducerIDRequest{
		TransactionalID:          &id,
		TransactionTimeoutMillis: 600_000,
	})
	for sequence, outcome := range outcomes {
		n.eventually("the transaction has begun", func() bool {
			return askKafka[*kmsg.AddPartitionsToTxnResponse](n, c, 3, &kmsg.AddPartitionsToTxnRequest{
				TransactionalID: id, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch,
				Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}},
			}).Topics[0].Partitions[0].ErrorCode == 0
		})
		var b record.Builder
		h := record.Template(record.None)
		// Transactional.
		h.ProducerID, h.ProducerEpoch, h.BaseSequence, h.Attributes = producer.ProducerID, producer.ProducerEpoch, int32(sequence), 0x10
		b.Reset(h)
		b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(`{"n":` + string(rune('0'+sequence)) + `}`)})
		batch, err := b.Batch()
		produced := askKafka[*kmsg.ProduceResponse](n, c, 9, &kmsg.ProduceRequest{
			TransactionID: &id,
			Acks:          -1,
			TimeoutMillis: 60_000,
			Topics: []kmsg.ProduceRequestTopic{
				{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
			},
		})
		if code := produced.Topics[0].Partitions[0].ErrorCode; err != nil || code != 0 {
			n.t.Fatalf("producing: %v, error code %d", err, code)
		}
		if outcome != "open" {
			askKafka[*kmsg.EndTxnResponse](n, c, 3, &kmsg.EndTxnRequest{
				TransactionalID: id, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch, Commit: outcome == "committed",
			})
		}
	}
}
