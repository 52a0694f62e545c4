package sql

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

func TestChainOfQueries(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders + insertOrder("a", 1) + insertOrder("a", 20) + insertOrder("b", 30))
	created := answer[Command](n.client, "CREATE STREAM large AS SELECT * FROM orders WHERE amount > 10;")
	equal(t, created.ID+" "+created.QueryID, "stream/`LARGE`/create CSAS_LARGE_1")
	for i, p := range n.topic("LARGE").Partitions {
		if p.Shard() != n.topic("orders").Partitions[i].Shard() {
			t.Errorf("partition %d is not beside its source", i)
		}
	}
	n.run("CREATE TABLE totals AS SELECT id, SUM(amount) AS total FROM large GROUP BY id;" + insertOrder("a", 40) + "FLUSH")
	n.selects("SELECT id, MAX(total) FROM (SELECT ROWKEY AS id, total FROM 'TOTALS') GROUP BY id ORDER BY id", `"a" 60`, `"b" 30`)

	large := answer[Relation](n.client, "DESCRIBE large EXTENDED")
	equal(t, []any{large.Log, large.Writers[0].ID, large.Readers[0].ID}, "[{LARGE topic 3 1 3} CSAS_LARGE_1 CTAS_TOTALS_2]")
	s := large.Writers[0].Status
	equal(t, []any{s.Counters[exec.RecordsIn], s.Counters[exec.RecordsOut], s.Lag, len(s.Partitions), s.Tasks}, "[4 3 0 3 3]")

	paused := n.run("PAUSE csas_large_1;" + insertOrder("c", 50) + "FLUSH")
	equal(t, paused.Warnings, "[The query CSAS_LARGE_1 was not flushed, because it is paused.]")
	q := answer[Query](n.client, "EXPLAIN csas_large_1")
	equal(t, []any{q.State, q.Status.Lag, q.Sources, q.Sink}, "[PAUSED 1 [ORDERS] LARGE]")
	equal(t, n.engine.Totals().Persistent, "map[PAUSED:1 RUNNING:1]")
	n.run("RESUME ALL; FLUSH")
	n.selects("SELECT COUNT(*) FROM large", "4")
	equal(t, len(n.engine.PersistentQueries(t.Context())), "2")

	n.refuses("DROP STREAM large", Invalid, "CTAS_TOTALS_2")
	n.refuses("INSERT INTO orders SELECT * FROM large", Invalid, "circle")
	n.run("DROP TABLE totals DELETE TOPIC; DROP STREAM large")
	equal(t, []any{
		n.topic("TOTALS") == nil,
		n.topic("LARGE") == nil,
		len(answer[QueryList](n.client, "SHOW QUERIES").Queries),
	}, "[true false 0]")
}

func TestABadTopicNameIsBlamedOnItsSetting(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders)
	for _, setting := range []string{"KAFKA_TOPIC", "DEAD_LETTER_TOPIC"} {
		n.refuses("CREATE STREAM copy WITH ("+setting+"='bad name!') AS SELECT * FROM orders", Invalid, "WITH ("+setting+"='name')")
	}
}

func TestStartOffsetsAreFixedByCreate(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders + insertOrder("old", 1) +
		"UNSET 'ksql.streams.auto.offset.reset'; CREATE STREAM copy AS SELECT * FROM orders;" + insertOrder("new", 2))
	check(t, n.growTopic("orders", 8))
	for i := range 20 {
		n.run(insertOrder(fmt.Sprint(i), 100))
	}
	n.run("FLUSH")
	n.selects("SELECT SUM(amount) FROM copy", "2002")
}

func TestReplaceKeepsPositionAndState(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	const create = "CREATE OR REPLACE TABLE totals AS SELECT id, SUM(amount) AS total FROM orders WHERE amount > %d GROUP BY id;"
	first := answer[Command](n.client, declareOrders+fmt.Sprintf(create, 0))
	second := answer[Command](n.client, insertOrder("a", 1)+"FLUSH;"+fmt.Sprintf(create, 5))
	if second.QueryID != first.QueryID || second.Sequence <= first.Sequence {
		t.Errorf("%+v, then %+v", first, second)
	}
	n.run(insertOrder("a", 2) + insertOrder("a", 10) + "FLUSH")
	n.selects("SELECT total FROM 'TOTALS'", "1", "11")
}

func TestFailedStatementLeavesNothing(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders)
	r := n.broker.Registry.Tenant("")
	_, err := r.Register(t.Context(), subject.Name{Subject: "OUT-value"}, registry.Request{Text: `"string"`})
	check(t, err)
	n.refuses("CREATE STREAM out WITH (FORMAT='AVRO', DEAD_LETTER_TOPIC='bad') AS SELECT * FROM orders", Invalid, "incompatible")
	n.run("ASSERT NOT EXISTS TOPIC OUT; ASSERT NOT EXISTS TOPIC bad; ASSERT NOT EXISTS SCHEMA SUBJECT 'OUT-key'; ASSERT SCHEMA SUBJECT 'OUT-value' ID 1")

	n.refuses("CREATE STREAM other WITH (FORMAT='AVRO', DEAD_LETTER_TOPIC='b a d') AS SELECT * FROM orders", Invalid, "b a d")
	n.run("ASSERT NOT EXISTS TOPIC OTHER; ASSERT NOT EXISTS SCHEMA SUBJECT 'OTHER-value'")

	n.run("CREATE STREAM good WITH (FORMAT='AVRO') AS SELECT * FROM orders;" + insertOrder("a", 1) + "INSERT INTO good VALUES ('b', 2); FLUSH")
	if between := n.topic("GOOD").ID - n.topic("orders").ID - 1; between != 0 {
		t.Errorf("the failed statements have created and deleted %d topics, to which a producer could have written", between)
	}
	n.selects("SELECT * FROM 'GOOD' ORDER BY amount", `"a" 1`, `"b" 2`)
	n.run("DROP STREAM good DELETE TOPIC; ASSERT NOT EXISTS SCHEMA SUBJECT 'GOOD-value'")
}

// Engines of different nodes do not take turns, so only the revision keeps their statements apart.
func TestConcurrentStatements(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders)
	var running sync.WaitGroup
	errs := make([]error, 6)
	for i := range errs {
		running.Go(func() {
			_, errs[i] = New(n.engine.opts).NewSession(access.Principal{}, "").Run(t.Context(),
				fmt.Sprintf("CREATE STREAM own%d AS SELECT * FROM orders; CREATE STREAM IF NOT EXISTS shared AS SELECT * FROM orders", i))
		})
	}
	running.Wait()
	check(t, errors.Join(errs...))
	equal(t, len(answer[QueryList](n.client, "ASSERT TOPIC SHARED WITH (PARTITIONS=3); SHOW QUERIES").Queries), "7")
}

func TestSinkKeepsItsPartitions(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders + "CREATE STREAM copy AS SELECT * FROM orders; CREATE TABLE counts AS SELECT id, COUNT(*) FROM orders GROUP BY id")
	if err := n.growTopic("COUNTS", 4); !errors.Is(err, broker.ErrInvalidPartitions) ||
		!strings.Contains(err.Error(), "DROP TABLE COUNTS first") {
		t.Errorf("adding partitions to a table's topic: %v", err)
	}
	check(t, n.growTopic("COPY", 4))
	_, err := broker.AwaitValue(func(done func(*shard.Topic, error)) {
		n.broker.Metadata.Reshard(nil, &topic.Reshard{UUID: n.topic("COPY").UUID}, done)
	})
	if err == nil || !strings.Contains(err.Error(), "CSAS_COPY_1") {
		t.Errorf("resharding a sink: %v", err)
	}
	n.run("TERMINATE ALL")
	if err := n.growTopic("COUNTS", 4); err == nil || !strings.Contains(err.Error(), "DROP TABLE COUNTS first") {
		t.Errorf("adding partitions to the topic of a table whose query has ended: %v", err)
	}
	n.run("DROP TABLE counts")
	check(t, n.growTopic("COUNTS", 4))
}

func TestSmallStatements(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(`DEFINE topic = 'people'; CREATE TYPE address AS STRUCT<city STRING>;
		CREATE TABLE ${topic} (id INT PRIMARY KEY, home address) WITH (KAFKA_TOPIC='${topic}', VALUE_FORMAT='JSON', PARTITIONS=1);
		ALTER TABLE people ADD COLUMN age INT; SET 'sasl.jaas.config' = 'secret'; CREATE TABLE old AS SELECT * FROM people WHERE age > 99`)
	people := answer[RelationList](n.client, "SHOW TABLES").Relations[1]
	if len(people.Columns) != 3 || !strings.Contains(people.Statement, "KAFKA_TOPIC='people'") {
		t.Errorf("%+v", people.Relation)
	}
	equal(t, people.Readers[0].Properties, "map[auto.offset.reset:earliest]")
	equal(t, answer[TypeList](n.client, "SHOW TYPES").Types, "[{ADDRESS STRUCT<`CITY` STRING>}]")
	equal(t, answer[VariableList](n.client, "SHOW VARIABLES").Variables, "[{topic people}]")
	equal(t, answer[PropertyList](n.client, "SHOW PROPERTIES").Properties[0], "{auto.offset.reset earliest  true}")
	equal(t, answer[TopicList](n.client, "SHOW TOPICS").Topics, "[{OLD topic 1 1 0} {people topic 1 1 0}]")
	equal(t, answer[Function](n.client, "DESCRIBE FUNCTION abs").Name, "ABS")
	equal(t, answer[Query](n.client, "EXPLAIN SELECT id FROM people EMIT CHANGES").Columns, "[{ID INTEGER key }]")
	equal(t, answer[Command](n.client, "DROP TYPE address; DROP TYPE IF EXISTS address").Skipped, "true")

	n.refuses("SHOW TOPICS;\n  SHOW TOPIX", Syntax, "line 2, column 8")
	n.refuses("DESCRIBE peeple", NotFound, "did you mean PEOPLE?")
	n.refuses("TERMINATE nothing", NotFound, "SHOW QUERIES")
	n.refuses("SET 'polylog.idle' = '1'", Invalid, "no property")
	n.refuses("ASSERT TOPIC people WITH (PARTITIONS=2) TIMEOUT 1 MILLISECOND", Invalid, "PARTITIONS=1")
	n.refuses("CREATE SINK CONNECTOR c WITH ('a' = 'b')", Invalid, "no connectors")
	n.refuses("CREATE STREAM `a b` WITH (PARTITIONS=0) AS SELECT * FROM people", Invalid, "")
	(&client{n.engine.NewSession(access.Principal{}, "none"), t}).refuses("SHOW STREAMS", NotFound, "none")
}

func TestInserter(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(`CREATE TABLE people (id INT PRIMARY KEY, name STRING) WITH (KAFKA_TOPIC='people', VALUE_FORMAT='JSON', PARTITIONS=1)`)
	in, err := n.NewInserter(t.Context(), "People")
	check(t, err)
	insert := func(rows ...string) (int, error) {
		var list [][]byte
		for _, row := range rows {
			list = append(list, []byte(row))
		}
		return in.Insert(t.Context(), list)
	}
	for bad, message := range map[string]string{
		`{"name":"x"}`: "primary key", `{"id":`: "reading the row", `null`: "JSON object",
		`{"id":9,"name":"` + strings.Repeat("x", 2<<20) + `"}`: "large",
	} {
		written, err := insert(`{"id":1,"name":"a"}`, bad, `{"id":3}`)
		n.wantError(message, err, Invalid, message)
		equal(t, written, "1")
	}
	n.selects("SELECT COUNT(*), MAX(name) FROM 'people'", `4 "a"`)
	n.run("DROP TABLE people")
	_, err = insert(`{"id":1}`)
	n.wantError("after DROP", err, Invalid, "dropped")
	_, err = n.NewInserter(t.Context(), "people")
	n.wantError("no target", err, NotFound, "no stream or table")
}

func TestProcessingLogIsAStream(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.createTopic(task.ProcessingLogTopic)
	n.refuses("DROP STREAM ksql_processing_log", Invalid, "delete the topic")
	n.run(declareOrders + "CREATE STREAM copy AS SELECT * FROM orders; CREATE STREAM loggers AS SELECT logger FROM ksql_processing_log")
	n.produce("orders", "not JSON")
	n.selects("SELECT logger FROM loggers EMIT CHANGES LIMIT 1", `"processing.CSAS_COPY_1"`)
}

func TestResumeRefusesDeletedTopics(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	id := answer[Command](n.client, declareLAndM+"CREATE STREAM c AS SELECT * FROM l").QueryID
	n.run("PAUSE " + id)
	check(t, n.engine.deleteLog(nil, n.topic("C")))
	n.createTopic("C")
	n.refuses("RESUME "+id, Invalid, "sink 'C' was deleted")
	n.refuses("RESUME ALL", Invalid, "DROP STREAM C, then create the query again. "+
		"It starts at the end of its streams, unless you first run SET 'auto.offset.reset'='earliest'")
	equal(t, answer[Command](n.client, "DROP STREAM c DELETE TOPIC").Message, "Stream C dropped. The topic 'C' was deleted.")
}
