package sql

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/streams"
)

func number(n int) *kgo.Record { return &kgo.Record{Value: fmt.Appendf(nil, `{"n":%d}`, n)} }

func TestRedisSourceAndSink(t *testing.T) {
	w, ctx := start(t), t.Context()
	r := redis.NewClient(&redis.Options{Addr: w.server.Address("redis")})
	defer r.Close()
	add := func(item string, cents int) string {
		id, err := r.XAdd(ctx, &redis.XAddArgs{Stream: "orders:eu", Values: []any{"item", item, "cents", cents}}).Result()
		check(t, err)
		return id
	}
	add("beans", 1400)
	check(t, r.XDel(ctx, "orders:eu", add("cancelled", 5000)).Err())
	check(t, r.XGroupCreateMkStream(ctx, "large:eu", "billing", "0").Err())
	w.execute(`CREATE STREAM orders (item STRING, cents INT) WITH (KAFKA_TOPIC='orders:eu', VALUE_FORMAT='JSON');
		CREATE STREAM large WITH (KAFKA_TOPIC='large:eu') AS SELECT item, cents + 1 AS cents FROM orders WHERE cents > 1000;`)
	add("espresso", 250)
	add("grinder", 8900)
	w.wantRows("SELECT item FROM orders;", `["beans"]`, `["espresso"]`, `["grinder"]`)
	read, err := r.XReadGroup(ctx, &redis.XReadGroupArgs{
		Group:    "billing",
		Consumer: "c",
		Streams:  []string{"large:eu", ">"},
		Block:    -1,
	}).Result()
	check(t, err)
	var got []string
	for _, entry := range read[0].Messages {
		got = append(got, fmt.Sprint(entry.Values))
	}
	wantSame(t, "XREADGROUP", got, []string{`map[value:{"ITEM":"beans","CENTS":1401}]`, `map[value:{"ITEM":"grinder","CENTS":8901}]`})
	if n := r.XLen(ctx, "large:eu").Val(); n != 2 {
		t.Errorf("XLEN is %d, want 2", n)
	}
	check(t, r.Del(ctx, "orders:eu").Err())
	w.awaitFailure("deleted")
}

func TestKinesisSourceAcrossReshards(t *testing.T) {
	w := start(t)
	c := streams.Client(w.server)
	streams.Create(t, c, 2)
	w.execute(`CREATE STREAM events (id STRING KEY, n INT) WITH (KAFKA_TOPIC='` + streams.Name + `', VALUE_FORMAT='JSON');
		CREATE TABLE totals AS SELECT id, SUM(n) AS n FROM events GROUP BY id;`)
	var want []string
	for round, shards := range []int32{4, 1, 3} {
		want = nil
		for key := range 10 {
			_, err := c.PutRecord(t.Context(), &kinesis.PutRecordInput{
				StreamName:   new(streams.Name),
				PartitionKey: new(fmt.Sprint(key)),
				Data:         number(key).Value,
			})
			check(t, err)
			want = append(want, fmt.Sprintf(`["%d",%d]`, key, key*(round+1)))
		}
		w.wantRows("SELECT id, n FROM totals;", want...)
		streams.Scale(t, c, shards)
	}
}

// TestKinesisSink: each result must be in the shard where PutRecord would have put it, once and in order.
func TestKinesisSink(t *testing.T) {
	w := start(t)
	c := streams.Client(w.server)
	streams.Create(t, c, 4)
	streams.Scale(t, c, 3)
	w.execute(declareNumbers + `CREATE STREAM events WITH (KAFKA_TOPIC='` + streams.Name + `') AS
		SELECT CAST(n % 10 AS STRING) AS id, n FROM numbers PARTITION BY CAST(n % 10 AS STRING);`)
	producer := w.kafka()
	want, got := map[string][]string{}, map[string][]string{}
	for n := range 60 {
		key, result := fmt.Sprint(n%10), fmt.Sprintf(`{"N":%d}`, n)
		want[key] = append(want[key], result)
		if n/10%2 == 0 {
			check(t, producer.ProduceSync(t.Context(), number(n)).FirstErr())
			continue
		}
		w.execute("FLUSH;")
		_, err := c.PutRecord(t.Context(), &kinesis.PutRecordInput{StreamName: new(streams.Name), PartitionKey: &key, Data: []byte(result)})
		check(t, err)
	}
	if err := streams.TryScale(t, c, 6); err == nil || !strings.Contains(err.Error(), w.query().ID) {
		t.Errorf("resharding a sink must be refused with the query's id, but: %v", err)
	}
	for _, r := range streams.ReadAll(t, c) {
		got[*r.PartitionKey] = append(got[*r.PartitionKey], string(r.Data))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

func TestFIFOSinkNeedsGroupIDs(t *testing.T) {
	w := start(t)
	w.cli("", "queue create jobs.fifo --type sqs")
	w.execute(`CREATE STREAM requests (id STRING KEY, n INT) WITH (KAFKA_TOPIC='requests', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE STREAM jobs WITH (KAFKA_TOPIC='jobs.fifo') AS SELECT id, n FROM requests;
		INSERT INTO requests VALUES ('a', 1); INSERT INTO requests VALUES ('with space', 2); INSERT INTO requests (n) VALUES (3);`)
	w.wantRows("SELECT id, n FROM jobs;", `["a",1]`)
	w.wantDropped("unwritable", 2)
	w.wantRefusal("INSERT INTO jobs VALUES ('with space', 4);", "message group id")
}

func TestQueueSourceIsObserved(t *testing.T) {
	w := start(t)
	w.cli("", "queue create numbers")
	w.execute(declareNumbers)
	w.wantRefusal(createCopied, "retention")
	w.cli("", "queue alter numbers retention=24h")
	w.execute(createCopied + "PAUSE ALL; INSERT INTO numbers VALUES (1); INSERT INTO numbers VALUES (2);")
	connection, err := amqp.Dial(w.server.AMQP())
	check(t, err)
	defer connection.Close()
	channel, err := connection.Channel()
	check(t, err)
	take := func(want string) {
		t.Helper()
		if m, _, err := channel.Get("numbers", true); err != nil || string(m.Body) != want {
			t.Fatalf("the consumer got %q, %v; want %s", m.Body, err, want)
		}
	}
	take(`{"N":1}`)
	w.execute("RESUME ALL;")
	w.wantRows(selectCopied, "[1]", "[2]")
	// AMQP does not confirm an automatic acknowledgement, so the message may still be in flight.
	w.eventually("only the second message is left", func() bool {
		rows, err := w.client.Rows("SELECT n FROM numbers;")
		check(t, err)
		return len(rows) == 1 && rows[0] == "[2]"
	})
	take(`{"N":2}`)
}

func TestTransactionalSource(t *testing.T) {
	w := start(t)
	w.execute(declareNumbers + createCopied)
	begin := func(id string, n int) *kgo.Client {
		c := w.kafka(kgo.TransactionalID(id))
		check(t, c.BeginTransaction())
		check(t, c.ProduceSync(t.Context(), number(n)).FirstErr())
		return c
	}
	end := func(c *kgo.Client, how kgo.TransactionEndTry) { check(t, c.EndTransaction(t.Context(), how)) }
	aborted, committed := begin("a", 1), begin("b", 2)
	check(t, w.kafka().ProduceSync(t.Context(), number(3)).FirstErr())
	end(committed, kgo.TryCommit)
	w.wantRows(selectCopied) // the open transaction holds back all later records
	end(aborted, kgo.TryAbort)
	end(begin("c", 4), kgo.TryAbort)
	end(begin("d", 5), kgo.TryCommit)
	w.eventually("the markers are written", func() bool { return strings.Contains(w.cli("", "consume numbers --exit"), "5") })
	w.wantRows(selectCopied, "[2]", "[3]", "[5]")
	w.wantRows("SELECT n FROM numbers;", "[2]", "[3]", "[5]")
	w.eventually("the query has no lag", func() bool { return w.query().Status.Lag == 0 })
}

func TestCompressedSource(t *testing.T) {
	w := start(t)
	w.execute(declareNumbers + createCopied)
	const each = 3000 // more than a vector holds
	for i, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		var records []*kgo.Record
		for n := range each {
			records = append(records, number(i*each+n))
		}
		check(t, w.kafka(kgo.ProducerBatchCompression(codec)).ProduceSync(t.Context(), records...).FirstErr())
	}
	for _, stream := range []string{"numbers", "copied"} {
		w.wantRows("SELECT COUNT(*), COUNT(DISTINCT n), MIN(n), MAX(n) FROM "+stream+";", fmt.Sprintf("[%d,%[1]d,0,%d]", 4*each, 4*each-1))
	}
}

func TestRecordsThatExpireUnread(t *testing.T) {
	w := start(t)
	w.execute(declareNumbers + createCopied + "INSERT INTO numbers VALUES (1); FLUSH; PAUSE ALL;")
	check(t, w.kafka().ProduceSync(t.Context(), number(2), number(3), number(4)).FirstErr())
	w.cli("", "topic alter numbers -c retention.ms=1")
	w.eventually("the records expire", func() bool { return w.cli("", "consume numbers --exit") == "" })
	w.cli("", "topic alter numbers -c retention.ms=-1")
	w.execute("INSERT INTO numbers VALUES (5); RESUME ALL;")
	w.wantRows(selectCopied, "[1]", "[5]")
	w.wantDropped("removed", 3)
}

func TestSinkThatValidatesSchemas(t *testing.T) {
	w := start(t)
	w.cli("", "topic create copied -c confluent.value.schema.validation=true -c polylog.schema.validation=payload")
	w.execute(declareNumbers + `INSERT INTO numbers VALUES (1);
		CREATE STREAM copied WITH (KAFKA_TOPIC='copied', DEAD_LETTER_TOPIC='refused') AS SELECT n FROM numbers;`)
	w.wantRows(selectCopied)
	w.wantDropped("unwritable", 1)
	w.wantRows("SELECT n FROM 'refused';", "[1]")

	w.execute(`DROP STREAM copied; CREATE STREAM copied WITH (KAFKA_TOPIC='copied', VALUE_FORMAT='AVRO') AS SELECT n FROM numbers;`)
	w.wantRows(selectCopied, "[1]")
	w.wantDropped("unwritable", 0)
	if out := w.cli("", "consume copied --exit --decode"); strings.TrimSpace(out) != `{"N":1}` {
		t.Errorf("a consumer decodes %s", out)
	}
}

func TestFlushFailsForAFullQueue(t *testing.T) {
	w := start(t)
	connection, err := amqp.Dial(w.server.AMQP())
	check(t, err)
	defer connection.Close()
	channel, err := connection.Channel()
	check(t, err)
	_, err = channel.QueueDeclare("copied", true, false, false, false, amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	check(t, err)
	w.execute(declareNumbers + createCopied + "INSERT INTO numbers VALUES (1); INSERT INTO numbers VALUES (2);")
	w.wantRefusal("FLUSH;", "the query "+w.query().ID+` was not flushed: the queue \"copied\" is full`)
}
