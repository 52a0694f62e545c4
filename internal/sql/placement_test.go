package sql

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

const declareOverSums = "CREATE TABLE %s (page STRING PRIMARY KEY, total BIGINT) WITH (KAFKA_TOPIC='SUMS', VALUE_FORMAT='DELIMITED', PARTITIONS=2)"

// putMisplaced writes the key k1 with a later timestamp to the partition of SUMS that its query does not use.
func (n *node) putMisplaced() {
	n.t.Helper()
	n.putIn("SUMS", 1-int(murmur.Sum([]byte("k1"))%2), n.engine.now()+60_000, "k1", []byte("-1"))
}

func TestARecordInAnotherPartitionHidesNoRowOfAQuery(t *testing.T) {
	n := startWithOldSums(t)
	n.run(createSums + "; CREATE TABLE downstream AS SELECT * FROM sums; FLUSH")
	n.putMisplaced()
	n.put("clicks", n.engine.now(), "k1=100")
	n.run("CREATE OR REPLACE" + createSums[len("CREATE"):] + "; FLUSH; TERMINATE " + answer[Relation](n.client, "DESCRIBE sums").Writers[0].ID)
	for _, query := range []string{"SELECT total FROM sums", "SELECT DISTINCT total FROM sums", "SELECT total FROM downstream"} {
		n.selects(query+" WHERE page = 'k1'", "101")
	}
	equal(t, answer[Relation](n.client, "DESCRIBE downstream EXTENDED").Writers[0].Status.Counters[exec.Misplaced], "1")
	for i := range 12 {
		n.run(fmt.Sprintf("INSERT INTO sums VALUES ('k%d', 1)", i))
	}
	n.selects("SELECT SUM(total) FROM sums", "12")
}

func TestAllTablesOverAQuerysTopicAgree(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	const copyEarly = "CREATE TABLE copied AS SELECT * FROM early"
	n.run(fmt.Sprintf(declareClicks+";"+declareOverSums+";"+copyEarly, 2, "early"))
	n.refuses(createSums, Invalid, "already reads the topic 'SUMS' as a table")
	n.run("DROP TABLE copied DELETE TOPIC;" + createSums + ";" + copyEarly + ";" + fmt.Sprintf(declareOverSums, "later"))
	n.putMisplaced()
	n.put("clicks", n.engine.now(), "k1=100")
	n.run("FLUSH")
	for _, table := range []string{"sums", "early", "later", "copied"} {
		n.selects("SELECT total FROM "+table, "100")
		n.selects("SELECT SUM(total) FROM "+table, "100")
	}
	counters := answer[Relation](n.client, "DESCRIBE copied EXTENDED").Writers[0].Status.Counters
	equal(t, []int64{counters[exec.Misplaced], counters[exec.Late]}, "[1 0]")

	n.warns(n.run("DROP TABLE sums").Warnings, "still skip them")
	n.selects("SELECT total FROM early", "-1")
	n.selects("SELECT total FROM later", "-1")
	if err := n.growTopic("SUMS", 3); err == nil {
		t.Error("a partition was added, although a running query would skip its records")
	}
	n.run("DROP TABLE copied")
	check(t, n.growTopic("SUMS", 3))
}

func TestATableWithOtherKeyColumnsHasAllRowsOfTheQuery(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(fmt.Sprintf(declareClicks, 1) + `;
		CREATE TABLE pairs WITH (FORMAT='JSON', PARTITIONS=7) AS SELECT page, n, COUNT(*) AS total FROM clicks GROUP BY page, n;
		CREATE TABLE swapped (n BIGINT PRIMARY KEY, page STRING PRIMARY KEY, total BIGINT) WITH (KAFKA_TOPIC='PAIRS', FORMAT='JSON');
		CREATE TABLE windows WITH (PARTITIONS=7) AS SELECT page, COUNT(*) AS total FROM clicks WINDOW TUMBLING (SIZE 1 DAY) GROUP BY page;
		CREATE TABLE raw (k BYTES PRIMARY KEY, total BIGINT) WITH (KAFKA_TOPIC='WINDOWS', VALUE_FORMAT='DELIMITED')`)
	n.put("clicks", n.engine.now(), "a=1", "b=2", "c=3", "d=4", "e=5")
	n.run("FLUSH")
	n.selects("SELECT SUM(total) FROM swapped", "5")
	n.selects("SELECT SUM(total) FROM raw", "5")
}

func TestInsertIntoATableWithOtherKeyColumns(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(fmt.Sprintf(declareClicks, 1) + `;
		CREATE TABLE pairs WITH (FORMAT='JSON', PARTITIONS=7) AS SELECT page, n, COUNT(*) AS total FROM clicks GROUP BY page, n;
		CREATE TABLE swapped (n BIGINT PRIMARY KEY, page STRING PRIMARY KEY, total BIGINT) WITH (KAFKA_TOPIC='PAIRS', FORMAT='JSON');
		CREATE TABLE wider (n BIGINT PRIMARY KEY, page STRING PRIMARY KEY, x INT PRIMARY KEY, total BIGINT) WITH (KAFKA_TOPIC='PAIRS', FORMAT='JSON');
		CREATE TABLE numbers WITH (FORMAT='JSON', PARTITIONS=7) AS SELECT n, COUNT(*) AS total FROM clicks GROUP BY n;
		CREATE TABLE doubles (n DOUBLE PRIMARY KEY, total BIGINT) WITH (KAFKA_TOPIC='NUMBERS', FORMAT='JSON');
		CREATE TABLE schemas WITH (FORMAT='JSON_SR', PARTITIONS=7) AS SELECT page, n, COUNT(*) AS total FROM clicks GROUP BY page, n;
		CREATE TABLE registered (n BIGINT PRIMARY KEY, page STRING PRIMARY KEY, total BIGINT) WITH (KAFKA_TOPIC='SCHEMAS', FORMAT='JSON_SR');
		CREATE TABLE windows WITH (PARTITIONS=7) AS SELECT page, COUNT(*) AS total FROM clicks WINDOW TUMBLING (SIZE 1 DAY) GROUP BY page;
		CREATE TABLE raw (k STRING PRIMARY KEY, total BIGINT) WITH (KAFKA_TOPIC='WINDOWS', VALUE_FORMAT='DELIMITED')`)
	for i := range 8 {
		n.run(fmt.Sprintf("INSERT INTO swapped VALUES (%d, 'a', 1); INSERT INTO registered VALUES (%[1]d, 'a', 1); INSERT INTO doubles VALUES (%[1]d, 1)", i))
	}
	for _, table := range []string{"pairs", "swapped", "numbers", "doubles", "schemas", "registered"} {
		n.selects("SELECT SUM(total) FROM "+table, "8")
	}
	n.selects("SELECT total FROM swapped WHERE n = 3 AND page = 'a'", "1")
	n.refuses("INSERT INTO wider VALUES (1, 'a', 2, 1)", Invalid, "the key changes")
	n.refuses("INSERT INTO doubles VALUES (1.5, 1)", Invalid, "the key changes")
	n.refuses("INSERT INTO raw VALUES ('a', 1)", Invalid, "have a window")

	in, err := n.NewInserter(t.Context(), "wider")
	check(t, err)
	written, err := in.Insert(t.Context(), [][]byte{[]byte(`{"n":1,"page":"a","x":2}`)})
	n.wantError("Insert", err, Invalid, "the key changes")
	equal(t, written, "0")
}

func TestNoRowOfAQueryIsMisplaced(t *testing.T) {
	scalars := []string{
		"page", "page, n + 0", "page, -1e0 / n", "page, -0e0 * n", "page, SQRT(n)",
		"page, CAST(n AS DECIMAL(30, 2))", "page, TO_BYTES(page, 'utf8')",
		"page, FROM_UNIXTIME(n)", "page, (n > 1)", "page, SUBSTRING(page, 2)", "page, TO_BYTES(SUBSTRING(page, 2), 'utf8')",
		"page, FROM_DAYS(CAST(n AS INT))", "page, CAST(FROM_UNIXTIME(n) AS TIME)",
	}
	nested := []string{
		"STRUCT(p := page, n := n)", "ARRAY[page, CAST(n AS STRING)]", "STRUCT(p := page, d := CAST(n AS DECIMAL(30, 2)), t := FROM_UNIXTIME(n))",
		"STRUCT(p := page, s := STRUCT(n := n), a := ARRAY[n])",
	}
	for _, name := range []string{"JSON", "JSON_SR", "AVRO", "PROTOBUF", "PROTOBUF_NOSR", "DELIMITED"} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, plentyOfMemory)
			n.run(fmt.Sprintf(declareClicks, 1))
			n.put("clicks", n.engine.now(), "a=1", "b\xff=2", "\"é\u2028\x01<=3", "d=0",
				"e=", "f=-9223372036854775808", " g,\n =-1", "h=9223372036854775807")
			keys := scalars
			if name != "DELIMITED" {
				keys = append(keys, nested...)
			}
			for i, key := range keys {
				n.run(fmt.Sprintf(`CREATE TABLE keyed WITH (KAFKA_TOPIC='keyed%d', KEY_FORMAT='%s', PARTITIONS=7) AS
					SELECT %s, COUNT(*) AS total FROM clicks GROUP BY %[3]s; FLUSH`, i, name, key))
				rows := n.query("SELECT * FROM keyed")
				if got, want := len(drain(rows)), int(describeTopic(n.topic(fmt.Sprint("keyed", i))).Records); got != want || want == 0 {
					t.Errorf("GROUP BY %s: the table has %d of its query's %d rows: %s", key, got, want, rows.LastProblem())
				}
				n.run("DROP TABLE keyed DELETE TOPIC")
			}
		})
	}
}

func TestAKeyHasOnePartitionHoweverItIsEncoded(t *testing.T) {
	for name, keys := range map[string][]string{
		"JSON":          {`"a" `, ` "a"`, `"\u0061"`, ` "a" `},
		"DELIMITED":     {`"a"`},
		"PROTOBUF_NOSR": {"\x0a\x01a\x10\x01", "\x0a\x01a\x10\x02", "\x10\x03\x0a\x01a", "\x0a\x01b\x0a\x01a"},
		"JSON_SR":       {string(schema.AppendID(nil, 1)) + ` "a"`, string(schema.AppendID(nil, 2)) + `"a"`, string(schema.AppendID(nil, 3)) + `"a"`},
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, plentyOfMemory)
			n.run(fmt.Sprintf(declareClicks+`; CREATE TABLE keyed WITH (KEY_FORMAT='%s', PARTITIONS=7) AS
				SELECT page, COUNT(*) AS total FROM clicks GROUP BY page`, 1, name))
			for _, key := range keys {
				n.putIn("KEYED", int(murmur.Sum([]byte(key))%7), n.engine.now()+60_000, key, []byte("-1"))
			}
			n.put("clicks", n.engine.now(), "a=1")
			n.run("FLUSH")
			n.selects("SELECT total FROM keyed", "1")
			rows := n.query("SELECT total FROM keyed")
			equal(t, drain(rows), "[1]")
			if rows.Counters()[exec.Misplaced] == 0 {
				t.Errorf("no record was misplaced: %v", rows.Counters())
			}
		})
	}
}

func TestARecordInAnotherKinesisShardHidesNoRowOfAQuery(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	stream := metadata.NewTopic{Name: "SUMS", Partitions: 2, Replication: -1, ProtocolAttributes: []byte("{}")}
	n.await(func(done func(error)) {
		n.broker.Metadata.CreateTopics(nil, []metadata.NewTopic{stream}, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
	n.run(fmt.Sprintf(declareClicks+";"+createSums+";"+declareOverSums, 2, "declared"))
	for i := range 12 {
		key := fmt.Sprint("k", i)
		n.putIn("SUMS", 1-int(n.topic("SUMS").KinesisShardOf([]byte(key)).Partition), n.engine.now()+60_000, key, []byte("-1"))
		n.put("clicks", n.engine.now(), key+"=1")
	}
	n.run("FLUSH; TERMINATE ALL")
	n.selects("SELECT SUM(total) FROM sums", "12")
	n.selects("SELECT SUM(total) FROM declared", "12")
	if err := n.engine.checkPartitionChange(n.topic("SUMS"), true); err == nil {
		t.Error("the stream may be resharded, although its tables would skip the keys that move")
	}
}
