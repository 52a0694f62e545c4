package postgres

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// execute runs statements of Polylog's SQL, and returns the warnings of the last.
func (w *world) execute(script string) string {
	w.Helper()
	answers, err := w.server.SQL().Execute(script)
	if w.check(err); len(answers) == 0 { // INSERT has no answer
		return ""
	}
	return fmt.Sprint(answers[len(answers)-1].Warnings)
}

func (w *world) selects(query string, want ...string) {
	w.Helper()
	rows, err := w.server.SQL().Rows(query)
	if w.check(err); fmt.Sprint(rows) != fmt.Sprint(want) {
		w.Errorf("%s gives %s, want %s", query, rows, want)
	}
}

func timestampsOf(records []*kgo.Record) map[int64]bool {
	all := map[int64]bool{}
	for _, r := range records {
		all[r.Timestamp.UnixMilli()] = true
	}
	return all
}

// The snapshot reads the rides first, and is interrupted until their zones have a topic. The source has its default format.
func TestTablesOfOneSnapshotJoin(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", `CREATE TABLE rides (id int PRIMARY KEY, zone int, began timestamp, fare numeric, tip numeric(6, 2));
		INSERT INTO rides SELECT n, n, '2024-05-17 12:30:00.123456', 1.25, 0.5 FROM generate_series(1, 500) n;
		CREATE TABLE zones (id int PRIMARY KEY); INSERT INTO zones SELECT generate_series(1, 500)`)
	w.cli("", "topic create shop.public.rides")
	w.must("PUT", "/source/config", w.source("shop", settings{"topic.creation.enable": "false"}))
	w.awaitStatus("source", "does not exist: create it")
	rides := w.awaitEvents("shop.public.rides", 500)
	w.cli("", "topic create shop.public.zones")
	first := timestampsOf(slices.Concat(rides, w.awaitEvents("shop.public.zones", 500)))
	if len(first) != 1 {
		t.Errorf("the snapshot has the timestamps %v", first)
	}

	w.execute(`CREATE STREAM rides (after STRUCT<zone INT, began TIMESTAMP, fare DECIMAL(10, 2), tip DECIMAL(6, 2)>)
		WITH (KAFKA_TOPIC='shop.public.rides', VALUE_FORMAT='JSON')`)
	w.execute("CREATE TABLE zones (k STRUCT<id INT> PRIMARY KEY, op STRING) WITH (KAFKA_TOPIC='shop.public.zones', FORMAT='JSON')")
	w.execute(`CREATE STREAM joined WITH (KEY_FORMAT='JSON') AS SELECT k, after->began AS began, after->fare + after->tip AS paid
		FROM rides JOIN zones ON STRUCT(id := after->zone) = zones.k; FLUSH`)
	w.selects("SELECT began, COUNT(*), SUM(paid) FROM joined GROUP BY began", `["2024-05-17T12:30:00.123",500,875.00]`)

	// Changes and later snapshots have their own times.
	w.awaitStatus("source", "streaming")
	w.sql("shop", "INSERT INTO zones VALUES (501)")
	w.awaitEvents("shop.public.zones", 501)
	w.cli("", "connector snapshot source public.zones")
	for _, r := range w.awaitEvents("shop.public.zones", 1002)[500:] {
		if first[r.Timestamp.UnixMilli()] {
			t.Fatalf("the record at offset %d has the timestamp of the first snapshot", r.Offset)
		}
	}
}

// plainJSON has the settings of a sink for what a query writes by default.
func plainJSON(table string) settings {
	return settings{"table.name.format": table, "key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter.schemas.enable": "false"}
}

func TestWindowedTablesAreWritten(t *testing.T) {
	t.Parallel()
	const (
		avro    = "io.confluent.connect.avro.AvroConverter"
		minutes = " FROM clicks WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY "
		click   = "INSERT INTO clicks (ROWTIME, page, who) VALUES (%d, 'a', 7);"
	)
	w := newWorld(t)
	w.execute(`CREATE STREAM clicks (page STRING, who INT) WITH (KAFKA_TOPIC='clicks', PARTITIONS=1, VALUE_FORMAT='JSON', RETENTION_MS=-1);
		CREATE TABLE typed WITH (FORMAT='AVRO') AS SELECT page, who, COUNT(*) AS n` + minutes + `page, who;
		CREATE TABLE plain WITH (KEY_FORMAT='JSON') AS SELECT page, COUNT(*) AS n` + minutes + `page;
		CREATE TABLE visits AS SELECT page, COUNT(*) AS n FROM clicks WINDOW SESSION (45 SECONDS) GROUP BY page;` +
		fmt.Sprintf(click+click+"FLUSH", 1000, 61_000))
	w.sql("copy", `CREATE TABLE plain (page text, windowstart timestamp, windowend timestamp, n int, PRIMARY KEY (page, windowstart, windowend));
		CREATE TABLE visits (url text, windowstart bigint, windowend bigint, n int, PRIMARY KEY (url, windowstart, windowend))`)
	plain, visits := plainJSON("plain"), plainJSON("visits")
	plain["key.converter"], plain["key.converter.schemas.enable"] = "org.apache.kafka.connect.json.JsonConverter", "false"
	visits["primary.key.fields"] = "url"
	w.must("PUT", "/typed/config", w.sink("TYPED", settings{"table.name.format": "typed", "auto.create": "true", "key.converter": avro, "value.converter": avro}))
	w.must("PUT", "/plain/config", w.sink("PLAIN", plain))
	w.must("PUT", "/visits/config", w.sink("VISITS", visits))
	w.awaitRows("copy", "TABLE visits ORDER BY 2", "a|1000|1000|1\na|61000|61000|1")

	w.execute(fmt.Sprintf(click, 31_000)) // which merges the sessions
	w.awaitRows("copy", "TABLE visits", "a|1000|61000|3")
	const want = "a|00:00:00|00:01:00|2\na|00:01:00|00:02:00|1"
	w.awaitRows("copy", "SELECT page, windowstart::time, windowend::time, n FROM typed WHERE who = 7 ORDER BY 2", want)
	w.awaitRows("copy", "SELECT page, windowstart::time, windowend::time, n FROM plain ORDER BY 2", want)
}

func TestSinkReportsATableThatIsCreatedAgain(t *testing.T) {
	t.Parallel()
	const (
		create  = "CREATE TABLE totals AS SELECT page, COUNT(*) AS n FROM clicks WHERE page <> '%s' GROUP BY page; FLUSH"
		warning = "was created again"
	)
	w := newWorld(t)
	w.sql("copy", "CREATE TABLE totals (page text PRIMARY KEY, n int)")
	w.execute(`CREATE STREAM clicks (page STRING) WITH (KAFKA_TOPIC='clicks', PARTITIONS=1, VALUE_FORMAT='JSON');
		INSERT INTO clicks VALUES ('a'); INSERT INTO clicks VALUES ('b');` + fmt.Sprintf(create, "b"))
	config := plainJSON("totals")
	config["primary.key.fields"] = "page"
	w.must("PUT", "/sink/config", w.sink("TOTALS", config))
	awaitHealthy := func(rows string) {
		t.Helper()
		w.awaitRows("copy", "TABLE totals", rows)
		w.awaitStatus("sink", `"lag":0`)
		w.awaitStatus("sink", `"healthy":true`)
	}
	awaitHealthy("a|1")

	for _, c := range []struct{ drop, without, left string }{{"DROP TABLE totals", "a", "b|1"}, {"DROP TABLE totals DELETE TOPIC", "b", "a|1"}} {
		w.execute(c.drop + ";" + fmt.Sprintf(create, c.without))
		w.awaitRows("copy", "TABLE totals ORDER BY 1", "a|1\nb|1")
		w.awaitStatus("sink", warning)
		w.cli("", "connector restart sink")
		w.awaitStatus("sink", warning)

		// The advice ends the warning.
		w.cli("", "connector stop sink")
		w.sql("copy", "TRUNCATE totals")
		w.cli("", "connector offsets sink --reset")
		w.cli("", "connector resume sink")
		awaitHealthy(c.left)
	}
}

func TestTableOverChangeEventsWarns(t *testing.T) {
	t.Parallel()
	const declare = "CREATE TABLE %s (k STRUCT<id INT> PRIMARY KEY, after STRUCT<v INT, doc STRING>) WITH (KAFKA_TOPIC='%s', FORMAT='JSON'%s)"
	w := newWorld(t)
	w.createTables("docs", "moved")
	w.sql("shop", "ALTER TABLE docs ADD doc jsonb; UPDATE docs SET doc = (SELECT jsonb_agg(md5(n::text)) FROM generate_series(1, 1000) n)")
	w.must("PUT", "/source/config", w.source("shop", settings{
		"transforms": "move", "transforms.move.type": "RegexRouter", "transforms.move.regex": `.*\.(moved)`, "transforms.move.replacement": "$1",
	}))
	w.awaitEvents("^moved$", 1)
	w.awaitStatus("source", "streaming")
	for _, c := range []struct{ table, topic, with, want string }{
		{"docs", "shop.public.docs", "", "retention removes the rows"},
		{"moved", "moved", "", "FROM CONNECTOR"},
		{"future", "shop.public.future", ", PARTITIONS=1", "retention keeps"},
		{"other", "shop.other", ", PARTITIONS=1", "[]"},
	} {
		got := w.execute(fmt.Sprintf(declare, c.table, c.topic, c.with))
		if !strings.Contains(got, c.want) || strings.Count(got, "{") > 1 {
			t.Errorf("the warnings of %s are %s, want one with %q", c.table, got, c.want)
		}
	}

	// What it warns of is reported when it happens.
	w.execute("CREATE TABLE lists AS SELECT k, after->v AS v FROM docs WHERE after->doc LIKE '[%'")
	w.sql("shop", "UPDATE docs SET v = 1")
	w.awaitEvents("shop.public.docs", 2)
	w.execute("FLUSH")
	if out, errs, code := w.server.CLI("", "check", "queries"); code == 0 || !strings.Contains(out+errs, "placeholder of a large value") {
		t.Errorf("the check ends with %d: %s%s", code, out, errs)
	}
}
