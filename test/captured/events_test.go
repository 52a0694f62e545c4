package captured

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

const fromEarliest = "SET 'auto.offset.reset'='earliest';"

// TestEventsAndSinks has the cases in which SQL meets a connector through an ordinary topic.
func TestEventsAndSinks(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, harness.Reserve(t))
	for name, run := range map[string]func(*world){
		"one snapshot": joinOfOneSnapshot, "table over events": tableOverEvents, "windows": windowedSinks, "created again": tableCreatedAgain,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newWorld(t, server, "SELECT"))
		})
	}
}

// awaitProblem waits until a connector has a problem with a text, or for "" until it is healthy and has no lag.
func (w *world) awaitProblem(connector, text string) {
	w.Helper()
	harness.Eventually(w, func() error {
		s := w.connectors.Status(w.Context(), w.connector(connector))
		if text == "" && s.Healthy && s.Lag != nil && *s.Lag == 0 || text != "" && strings.Contains(fmt.Sprint(s.Problems), text) {
			return nil
		}
		return fmt.Errorf("the problems of %s are %q, want %q", connector, s.Problems, text)
	})
}

func (w *world) awaitWritten(topic string, want record.Offset) {
	w.Helper()
	harness.Eventually(w, func() error {
		if got := w.written(topic); got != want {
			return fmt.Errorf("%s has %d records, want %d: %q", topic, got, want, w.connectors.Status(w.Context(), w.connector("shop")).Problems)
		}
		return nil
	})
}

// copyTo starts a sink that is named after its table in w.copies.
func (w *world) copyTo(table string, settings ...string) {
	w.Helper()
	w.connect(table, rest.Config{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": strings.ToUpper(table),
		"connection.url":      fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/%s_copies", w.server.Port, w.name),
		"connection.username": pgtest.User, "connection.password": pgtest.Password,
		"insert.mode": "upsert", "primary.key.mode": "record_key", "delete.enabled": "true",
		"key.converter": "StringConverter", "value.converter.schemas.enable": "false",
	}, settings)
}

// copied flushes a table, and checks some columns of its copy.
func (w *world) copied(table, columns string, want ...string) {
	w.Helper()
	w.run("FLUSH " + table)
	w.equal("the copy of "+table, w.answer(w.copies, "SELECT "+columns+" FROM "+table), want)
}

// The snapshot reads the rides first, and is interrupted until their zones have a topic. The source has its default format.
func joinOfOneSnapshot(w *world) {
	w.change(`CREATE TABLE rides (id int PRIMARY KEY, zone_id int, began timestamp, fare numeric, tip numeric(6, 2));
		INSERT INTO rides SELECT n, n, '2024-05-17 12:30:00.123456', 1.25, 0.5 FROM generate_series(1, 500) n;
		CREATE TABLE zones (id int PRIMARY KEY); INSERT INTO zones SELECT generate_series(1, 500)`)
	w.run(`CREATE STREAM rides (after STRUCT<zone_id INT, began TIMESTAMP, fare DECIMAL(10, 2), tip DECIMAL(6, 2)>)
		WITH (KAFKA_TOPIC='shop.public.rides', VALUE_FORMAT='JSON', PARTITIONS=1)`)
	w.startSource("topic.creation.enable=false")
	w.awaitProblem("shop", "does not exist: create it")
	w.awaitWritten("shop.public.rides", 500)
	w.run("CREATE TABLE zones (k STRUCT<id INT> PRIMARY KEY, op STRING) WITH (KAFKA_TOPIC='shop.public.zones', FORMAT='JSON', PARTITIONS=1)")
	w.awaitWritten("shop.public.zones", 500)
	first := slices.Compact(slices.Concat(w.rows("SELECT ROWTIME FROM rides"), w.rows("SELECT ROWTIME FROM zones")))
	if len(first) != 1 {
		w.Fatalf("the snapshot has the timestamps %s", first)
	}
	w.run(fromEarliest + `CREATE STREAM joined WITH (KEY_FORMAT='JSON') AS SELECT k, after->began AS began, after->fare + after->tip AS paid
		FROM rides JOIN zones ON STRUCT(id := after->zone_id) = zones.k; FLUSH`)
	w.equal("the join", w.rows("SELECT began, COUNT(*), SUM(paid) FROM joined GROUP BY began"), []string{"2024-05-17T12:30:00.123|500|875.00"})

	// Changes and later snapshots have their own times.
	w.change("INSERT INTO zones VALUES (501)")
	w.awaitWritten("shop.public.zones", 501)
	w.equal("the later rows", w.rows("SELECT COUNT(*) FROM zones WHERE ROWTIME > "+first[0]), []string{"1"})
	w.check(w.connectors.RequestSnapshot(w.Context(), w.connector("shop"), "public.zones"))
	w.awaitWritten("shop.public.zones", 1002)
	w.equal("the later rows", w.rows("SELECT COUNT(*) FROM zones WHERE ROWTIME > "+first[0]), []string{"501"})
}

func tableOverEvents(w *world) {
	const declare = "CREATE TABLE %s (k STRUCT<id INT> PRIMARY KEY, after STRUCT<n INT, body STRING>) WITH (KAFKA_TOPIC='%s', FORMAT='JSON'%s)"
	w.change("CREATE TABLE docs (id int PRIMARY KEY, n int, body text); INSERT INTO docs VALUES (1, 0, " + large(1) + ");" +
		"CREATE TABLE moved (id int PRIMARY KEY); INSERT INTO moved VALUES (1)")
	w.startSource("transforms=move", "transforms.move.type=RegexRouter", `transforms.move.regex=.*\.(moved)`, "transforms.move.replacement=$1")
	w.awaitWritten("shop.public.docs", 1)
	w.awaitWritten("moved", 1)
	for _, c := range []struct{ table, topic, with, want string }{
		{"docs", "shop.public.docs", "", "retention removes the rows"},
		{"moved", "moved", "", "large values"},
		{"future", "shop.public.future", ", PARTITIONS=1", "retention keeps"},
	} {
		got := w.run(fmt.Sprintf(declare, c.table, c.topic, c.with)).Warnings
		w.contains(c.table, fmt.Sprint(got), c.want, "FROM CONNECTOR")
		if len(got) != 1 {
			w.Errorf("%s has %d warnings", c.table, len(got))
		}
	}
	w.equal("the warnings of another topic", w.run(fmt.Sprintf(declare, "other", "shop.other", ", PARTITIONS=1")).Warnings, nil)

	// The loss of a large value is reported when it happens.
	w.run("CREATE TABLE lengths AS SELECT k, LEN(after->body) AS chars FROM docs; FLUSH")
	w.equal("the warnings", w.run("DESCRIBE lengths EXTENDED").Warnings, nil)
	w.change("UPDATE docs SET n = 1")
	w.awaitWritten("shop.public.docs", 2)
	w.contains("the warnings", fmt.Sprint(w.run("FLUSH; DESCRIBE lengths EXTENDED").Warnings), "placeholder of a large value")
}

func windowedSinks(w *world) {
	const (
		minutes = " FROM clicks WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY "
		click   = "INSERT INTO clicks (ROWTIME, page, who) VALUES (%d, 'a', 7);"
	)
	w.run(`CREATE STREAM clicks (page STRING, who INT) WITH (KAFKA_TOPIC='clicks', PARTITIONS=1, VALUE_FORMAT='JSON', RETENTION_MS=-1);
		CREATE TABLE typed WITH (FORMAT='AVRO') AS SELECT page, who, COUNT(*) AS n` + minutes + `page, who;
		CREATE TABLE plain WITH (KEY_FORMAT='JSON') AS SELECT page, COUNT(*) AS n` + minutes + `page;
		CREATE TABLE visits AS SELECT page, COUNT(*) AS n FROM clicks WINDOW SESSION (45 SECONDS) GROUP BY page;` + fmt.Sprintf(click+click, 1000, 61_000))
	w.copies = w.createDatabase(w.name + "_copies")
	w.check(w.copies.Run(w.Context(), `CREATE TABLE plain (page text, windowstart timestamp, windowend timestamp, n int, PRIMARY KEY (page, windowstart, windowend));
		CREATE TABLE visits (url text, windowstart bigint, windowend bigint, n int, PRIMARY KEY (url, windowstart, windowend))`))
	w.copyTo("typed", "auto.create=true", "key.converter=AvroConverter", "value.converter=AvroConverter")
	w.copyTo("plain", "key.converter=JsonConverter", "key.converter.schemas.enable=false")
	w.copyTo("visits", "primary.key.fields=url")
	w.copied("visits", "*", "a|1000|1000|1", "a|61000|61000|1")

	w.run(fmt.Sprintf(click, 31_000)) // which merges the sessions
	w.copied("visits", "*", "a|1000|61000|3")
	w.copied("plain", "page, windowstart::time, windowend::time, n", "a|00:00:00|00:01:00|2", "a|00:01:00|00:02:00|1")
	w.copied("typed", "page, who, windowstart::time, windowend::time, n", "a|7|00:00:00|00:01:00|2", "a|7|00:01:00|00:02:00|1")
}

func tableCreatedAgain(w *world) {
	const create = fromEarliest + "CREATE TABLE totals AS SELECT page, COUNT(*) AS n FROM clicks WHERE page <> '%s' GROUP BY page; FLUSH"
	w.run(`CREATE STREAM clicks (page STRING) WITH (KAFKA_TOPIC='clicks', PARTITIONS=1, VALUE_FORMAT='JSON');
		INSERT INTO clicks VALUES ('a'); INSERT INTO clicks VALUES ('b');` + fmt.Sprintf(create, "b"))
	w.copies = w.createDatabase(w.name + "_copies")
	w.check(w.copies.Run(w.Context(), "CREATE TABLE totals (page text PRIMARY KEY, n int)"))
	w.copyTo("totals", "primary.key.fields=page")
	w.copied("totals", "*", "a|1")
	w.awaitProblem("totals", "")

	for _, c := range []struct{ drop, without, left string }{
		{"DROP TABLE totals;", "a", "b|1"},
		{"DROP TABLE totals DELETE TOPIC;", "b", "a|1"},
	} {
		w.run(c.drop + fmt.Sprintf(create, c.without))
		w.awaitProblem("totals", "was created again")
		w.setState("totals", rest.Paused)
		w.setState("totals", rest.Running)
		w.awaitProblem("totals", "was created again")

		// The advice ends the warning.
		w.setState("totals", rest.Stopped)
		w.check(w.copies.Run(w.Context(), "TRUNCATE totals"))
		w.check(w.connectors.SetOffsets(w.Context(), w.connector("totals"), nil))
		w.setState("totals", rest.Running)
		w.copied("totals", "*", c.left)
		w.awaitProblem("totals", "")
	}

	// A rebuild writes tombstones, so it raises nothing.
	w.run("CREATE OR REPLACE TABLE totals WITH (REBUILD=true) AS SELECT page, COUNT(*) AS n FROM clicks WHERE page <> 'a' GROUP BY page")
	w.copied("totals", "*", "b|1")
	w.awaitProblem("totals", "")
}
