package captured

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

const captureNotes = "CREATE TABLE notes FROM CONNECTOR shop TABLE 'public.notes'"

// notesTable has a large value in row 1.
var notesTable = "CREATE TABLE notes (id int PRIMARY KEY, n int, body text); INSERT INTO notes VALUES (1, 1, " + large(1) + "), (2, 2, NULL)"

// TestCases gives each case a database with notesTable.
func TestCases(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, harness.Reserve(t))
	for name, run := range map[string]func(*world){
		"types": typesAndFormats, "bad declarations": badDeclarations, "changed types": changedTypes, "settings": sourceSettings,
		"replayed changes": replayedChanges, "publication": publicationGaps, "partitions": partitions, "only writer": onlyWriter,
		"failed flushes": failedFlushes, "lost position": lostPosition, "export": exportAndImport, "gateway": atAGateway, "stream": joinedStream,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newWorld(t, server, notesTable))
		})
	}
}

func columnsOf(r *sql.Result) string {
	var columns []string
	for _, c := range r.Answer.(*sql.Relation).Columns {
		columns = append(columns, fmt.Sprint(c.Name, " ", c.Type, " ", c.Part))
	}
	return strings.Join(columns, ", ")
}

func typesAndFormats(w *world) {
	w.change(`
CREATE TYPE mood AS ENUM ('calm');
CREATE TABLE kinds (ok bool, small int2, big int8, ratio float4, price numeric(6, 2), raw bytea, born date, opens time, seen timestamp, tags text[],
  doc jsonb, "Mood" mood, body text, code text, id int, PRIMARY KEY (id, code));
INSERT INTO kinds VALUES (true, -2, 9007199254740993, 0.5, 12.5, '\x01ff', '1969-12-31', '01:02:03.4567', '1969-12-31 23:59:59.9995', '{a,NULL,"b c"}',
  '[1]', 'calm', ` + large(1) + `, '', 7);
CREATE TABLE links (a int, b timestamp, PRIMARY KEY (a, b));
INSERT INTO links VALUES (1, '2020-01-01 00:00:00.000001'), (1, '2020-01-01 00:00:00.000002')`)
	w.startSource()
	for _, name := range []string{"JSON", "AVRO", "JSON_SR"} {
		w.run(fmt.Sprintf("CREATE TABLE in_%s WITH (FORMAT='%[1]s', PARTITIONS=3) FROM CONNECTOR shop TABLE 'public.kinds'; FLUSH in_%[1]s", name))
	}
	w.change("UPDATE kinds SET id = 8")
	for _, name := range []string{"JSON", "AVRO", "JSON_SR"} {
		w.run("FLUSH in_" + name)
		w.equal(name, w.rows("SELECT * FROM in_"+name), []string{
			`8||true|-2|9007199254740993|0.5|12.50|Af8=|1969-12-31|01:02:03.456|1969-12-31T23:59:59.999|["a",null,"b c"]|[1]|calm|` + w.answer(w.shop, "SELECT body FROM kinds")[0],
		})
	}
	w.contains("the columns", columnsOf(w.run("DESCRIBE in_json")),
		"ID INTEGER key, CODE STRING key, OK BOOLEAN value, SMALL INTEGER value, BIG BIGINT value, "+
			"RATIO DOUBLE value, PRICE DECIMAL(6, 2) value, RAW BYTES value, BORN DATE value, OPENS TIME value, SEEN TIMESTAMP value, TAGS ARRAY<STRING> value, "+
			"DOC STRING value, Mood STRING value, BODY STRING value")

	created := w.run("CREATE TABLE links FROM CONNECTOR shop TABLE 'public.links'")
	w.contains("the warnings", fmt.Sprint(created.Warnings), "key column B is a STRING")
	w.run("CREATE TABLE counts AS SELECT a, COUNT(*) AS n FROM links GROUP BY a; FLUSH counts")
	w.equal("a table with only a key", w.rows("SELECT * FROM links"), []string{"1|2020-01-01 00:00:00.000001", "1|2020-01-01 00:00:00.000002"})
	w.equal("its count", w.rows("SELECT * FROM counts"), []string{"1|2"})
	w.refuses("CREATE TABLE rounded (a INT, b TIMESTAMP) FROM CONNECTOR shop TABLE 'public.links'; FLUSH rounded", `column "b"`, "TIMESTAMP cannot hold exactly")
}

func badDeclarations(w *world) {
	w.change(`
CREATE TABLE keyless (n int); ALTER TABLE keyless REPLICA IDENTITY FULL;
CREATE TABLE prices (id int PRIMARY KEY, price numeric); INSERT INTO prices VALUES (1, 1.5);
CREATE TABLE hidden (id int PRIMARY KEY); CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id)`)
	w.startSource("table.exclude.list=public.hidden")
	w.startSink("unused", "(id int PRIMARY KEY)")
	for declaration, cause := range map[string]string{
		"FROM CONNECTOR other TABLE 'public.notes'":                              "there is no connector OTHER",
		"FROM CONNECTOR copier TABLE 'public.notes'":                             "only a PostgreSQL source",
		"FROM CONNECTOR shop TABLE 'notes'":                                      "no such table: write SCHEMA.TABLE",
		"FROM CONNECTOR shop TABLE 'public.parted'":                              "publish.via.partition.root",
		"FROM CONNECTOR shop TABLE 'public.hidden'":                              "filters leave the table out",
		"FROM CONNECTOR shop TABLE 'public.keyless'":                             "the table has no key",
		"FROM CONNECTOR shop TABLE 'public.prices'":                              "(PRICE DECIMAL(38, 10), ...)",
		"(n INT) FROM CONNECTOR shop TABLE 'public.notes'":                       "its key is (id)",
		"(id INT, n INT PRIMARY KEY) FROM CONNECTOR shop TABLE 'public.notes'":   "its key is (id)",
		"(id INT, m INT) FROM CONNECTOR shop TABLE 'public.notes'":               "no column M",
		"(id INT, body INT) FROM CONNECTOR shop TABLE 'public.notes'":            "the type text, which INTEGER cannot hold",
		"(id INT, h BYTES HEADER('h')) FROM CONNECTOR shop TABLE 'public.notes'": "no headers",
		"WITH (FORMAT='PROTOBUF') FROM CONNECTOR shop TABLE 'public.notes'":      "keeps every value",
	} {
		w.refuses("CREATE TABLE t "+declaration, cause)
	}
	w.run("CREATE TABLE prices (id BIGINT, price DECIMAL(5, 3)) FROM CONNECTOR shop TABLE 'public.prices'; FLUSH prices")
	w.equal("chosen types", w.rows("SELECT * FROM prices"), []string{"1|1.500"})
	w.refuses("CREATE OR REPLACE TABLE prices (id STRING) FROM CONNECTOR shop TABLE 'public.prices'", "cannot change the key columns")

	meta := w.broker.Metadata
	w.check(broker.Await(func(done func(error)) {
		meta.PutUser(nil, &metadata.UserSpec{Name: "ann"}, func(_ bool, err error) { done(err) })
	}))
	w.check(broker.Await(func(done func(error)) { meta.SetPermission(nil, "ann", "/", ".*", ".*", ".*", done) }))
	ann := meta.AccessSnapshot().LoggedIn(access.Principal{}, "ann")
	for _, script := range []string{captureNotes, "EXPLAIN " + captureNotes} {
		_, err := w.try(ann, script)
		w.contains(script, fmt.Sprint(err), "only an administrator can capture")
	}
	_, err := w.try(ann, "FLUSH prices")
	w.check(err)
}

func changedTypes(w *world) {
	w.startSource()
	w.run(captureNotes + "; CREATE TABLE doubled AS SELECT id, 2 * n AS twice FROM notes; FLUSH doubled")
	before := w.written("NOTES")
	w.change("ALTER TABLE notes ALTER n TYPE float8")
	w.mirrors("notes", "id, n, body")
	if w.written("NOTES") != before {
		w.Errorf("a snapshot of equal rows has written %d records", w.written("NOTES")-before)
	}
	w.change("UPDATE notes SET n = 1.5 WHERE id = 1")
	w.refuses("FLUSH doubled", "INTEGER cannot hold exactly", "CREATE OR REPLACE TABLE NOTES FROM CONNECTOR `shop` TABLE 'public.notes'")
	w.change("UPDATE notes SET n = 3 WHERE id = 1")
	w.run("RESUME " + w.queryOf("notes").ID)
	w.mirrors("notes", "id, n, body")

	w.change("ALTER TABLE notes ALTER id TYPE bigint; UPDATE notes SET n = n + 0.25, id = id + 5000000000")
	w.refuses("FLUSH notes", "cannot hold exactly")
	replaced := w.run("CREATE OR REPLACE TABLE notes FROM CONNECTOR shop TABLE 'public.notes'")
	w.contains("the warnings", fmt.Sprint(replaced.Warnings), "DOUBLED is rebuilt too")
	w.mirrors("notes", "id, n, body")
	w.run("FLUSH doubled")
	w.equal("the rebuilt table", w.rows("SELECT * FROM doubled"), []string{"5000000001|6.5", "5000000002|4.5"})

	w.change("ALTER TABLE notes DROP COLUMN n")
	w.refuses("FLUSH notes", "it has no column N")
	w.run("CREATE OR REPLACE TABLE notes FROM CONNECTOR shop TABLE 'public.notes'")
	w.mirrors("notes", "*")
	w.refuses("FLUSH doubled", "columns of NOTES have changed")
	w.change("DROP TABLE notes")
	w.refuses("FLUSH notes", "the database has no such table")
}

// sourceSettings has settings that shape the topics, and not the feed. Only a column filter applies to both.
func sourceSettings(w *world) {
	w.startSource("snapshot.mode=no_data", "skipped.operations=u,d,t",
		"column.exclude.list=public.notes.n", "message.key.columns=public.notes:body",
		"transforms=route", "transforms.route.type=org.apache.kafka.connect.transforms.RegexRouter",
		"transforms.route.regex=.*", "transforms.route.replacement=events")
	w.run(captureNotes)
	w.mirrors("notes", "id, body")
	w.contains("the columns", columnsOf(w.run("DESCRIBE notes"))+".", "ID INTEGER key, BODY STRING value.")
	for _, change := range []string{
		"UPDATE notes SET id = 3 WHERE id = 1",
		"DELETE FROM notes WHERE id = 2",
		"TRUNCATE notes; INSERT INTO notes VALUES (4, 4, '')",
	} {
		w.change(change)
		w.mirrors("notes", "id, body")
	}
	if n := w.written("events"); n != 1 {
		w.Errorf("the connector's topic has %d records instead of one insert", n)
	}
}

// replayedChanges streams changes that the table's snapshot already shows. The first would move the later row's large value.
func replayedChanges(w *world) {
	w.startSource()
	w.run("CREATE TABLE early FROM CONNECTOR shop TABLE 'public.notes'; FLUSH early")
	w.setState("shop", rest.Paused)
	w.change("UPDATE notes SET id = 3 WHERE id = 1")
	w.change("INSERT INTO notes VALUES (1, 1, " + large(2) + ")")
	w.run(captureNotes + "; FLUSH")
	w.setState("shop", rest.Running)
	w.mirrors("notes", "id, n, body")
	w.equal("the table that was streamed", w.rows("SELECT * FROM early"), w.rows("SELECT * FROM notes"))

	w.run("DROP TABLE early DELETE TOPIC")
	w.change("UPDATE notes SET n = 5")
	w.mirrors("notes", "id, n, body")
}

func publicationGaps(w *world) {
	w.change("CREATE PUBLICATION chosen FOR TABLE notes")
	w.startSource("publication.name=chosen", "publication.autocreate.mode=disabled")
	w.run(captureNotes + "; FLUSH notes")
	w.change("ALTER TABLE notes ALTER n TYPE int USING n + 1") // the connector does not compare the files of listed tables
	w.mirrors("notes", "id, n, body")
	w.change("ALTER PUBLICATION chosen DROP TABLE notes; DELETE FROM notes WHERE id = 2; ALTER PUBLICATION chosen ADD TABLE notes")
	w.mirrors("notes", "id, n, body")
	if w.answer(w.shop, "SELECT current_setting('server_version_num')::int >= 150000")[0] == "true" {
		w.change("ALTER PUBLICATION chosen SET TABLE notes WHERE (id > 10)")
		w.run("FLUSH notes")
		w.equal("no row passes the filter", w.rows("SELECT id FROM notes"), nil)
		w.change("UPDATE notes SET id = 11") // an insert without its large value
		w.mirrors("notes", "id, n, body")
	}
	w.change("ALTER PUBLICATION chosen SET (publish = 'insert')")
	w.refuses("FLUSH notes", "leaves out some operations")
}

func partitions(w *world) {
	w.change(`
CREATE TABLE parted (id int PRIMARY KEY, body text) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (10);
CREATE TABLE high PARTITION OF parted FOR VALUES FROM (10) TO (20);
INSERT INTO parted VALUES (1, ` + large(1) + `), (2, ` + large(2) + `), (12, 'a')`)
	w.startSource("publish.via.partition.root=true")
	w.run("CREATE TABLE parted FROM CONNECTOR shop TABLE 'public.parted'; FLUSH parted")
	for _, change := range []string{
		"UPDATE parted SET id = 11 WHERE id = 1; UPDATE parted SET id = 3 WHERE id = 2",
		"CREATE TABLE old (body text, id int PRIMARY KEY); INSERT INTO old VALUES ('b', 21)",
		"ALTER TABLE parted ATTACH PARTITION old FOR VALUES FROM (20) TO (30)",
		"UPDATE parted SET id = 22 WHERE id = 21",
		"ALTER TABLE parted DETACH PARTITION low",
		"TRUNCATE high",
		"TRUNCATE parted",
	} {
		w.Log(change)
		w.change(change)
		w.mirrors("parted", "id, body")
	}
}

func onlyWriter(w *world) {
	const refusal, insert = "only its query writes", "INSERT INTO notes VALUES (9, 9, 'x')"
	w.startSource()
	w.run(captureNotes + "; FLUSH notes")
	w.restart()
	w.refuses(insert, refusal)
	err := broker.Await(func(done func(error)) {
		a := &shard.Append{Batch: brokertest.Batch("x"), Done: func(a *shard.Append) { done(a.Err) }}
		w.broker.Metadata.Topic("NOTES").Partitions[0].Forward(a)
	})
	w.contains("a producer", fmt.Sprint(err), refusal)
	w.startSource("transforms=route", "transforms.route.type=org.apache.kafka.connect.transforms.RegexRouter",
		"transforms.route.regex=.*", "transforms.route.replacement=NOTES")
	w.change("UPDATE notes SET n = 3")
	w.refuses("FLUSH notes", refusal)

	w.startSource()
	w.mirrors("notes", "id, n, body")
	w.run("TERMINATE " + w.queryOf("notes").ID + "; " + insert)
	w.refuses("FLUSH notes", "the query of the table NOTES was terminated")
}

func failedFlushes(w *world) {
	w.startSource()
	w.run(captureNotes + "; CREATE TABLE counts AS SELECT id, n FROM notes")
	w.startSink("counts", "(id int PRIMARY KEY, n int)")
	w.refuses("FLUSH count", "no stream or table COUNT")
	for _, name := range []string{"shop", "copier"} {
		w.setState(name, rest.Paused)
		w.refuses("FLUSH counts", name+" is paused")
		w.run("FLUSH")
		w.setState(name, rest.Running)
	}
	id := w.queryOf("notes").ID
	w.run("PAUSE " + id)
	w.refuses("FLUSH counts", id+" was not flushed, because it is paused")
	w.run("RESUME " + id + "; FLUSH counts")

	allow := func(allowed bool) {
		_, err := w.server.Query(w.Context(), "postgres", fmt.Sprintf("ALTER DATABASE %s ALLOW_CONNECTIONS %t", w.name, allowed))
		w.check(err)
	}
	allow(false)
	w.change("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid(); UPDATE notes SET n = 7")
	w.refuses("FLUSH counts", `the connector "shop" was not flushed`, "not currently accepting connections")
	allow(true)
	w.run("FLUSH counts")
	w.equal("the copy", w.answer(w.copies, "SELECT id, n FROM counts"), []string{"1|7", "2|7"})

	w.contains("what a deletion leaves", w.connectors.Remains("", "shop", false), "the SQL table NOTES keeps its rows")
	w.check(w.connectors.Delete(w.Context(), "", "shop", false))
	w.contains("the query's warning", w.queryOf("notes").Warning, `the connector "shop" does not exist`)
	w.refuses("FLUSH counts", `the connector "shop" does not exist`)
	w.change("DELETE FROM notes WHERE id = 1")
	w.startSource()
	w.mirrors("notes", "id, n, body")

	w.check(broker.Await(func(done func(error)) {
		w.broker.Metadata.DeleteTopics(nil, []metadata.TopicRef{{Name: "NOTES"}}, func(r []metadata.TopicResult) { done(r[0].Err) })
	}))
	w.refuses("FLUSH notes", "was deleted")
}

// lostPosition deletes rows in gaps that the connector's topics never learn of.
func lostPosition(w *world) {
	w.startSource("snapshot.mode=when_needed")
	w.run(captureNotes + "; FLUSH notes")
	dropSlot := func() {
		w.change("SELECT pg_terminate_backend(active_pid, 5000) FROM pg_replication_slots WHERE slot_name = current_database()")
		w.change("SELECT pg_drop_replication_slot(current_database())")
	}
	w.setState("shop", rest.Stopped)
	w.change("DELETE FROM notes WHERE id = 1")
	dropSlot()
	w.setState("shop", rest.Running)
	w.mirrors("notes", "id, n, body")

	w.setState("shop", rest.Stopped)
	w.change("UPDATE notes SET id = 5")
	dropSlot()
	w.check(w.connectors.SetOffsets(w.Context(), w.connector("shop"), nil))
	w.setState("shop", rest.Running)
	w.mirrors("notes", "id, n, body")
}

func exportAndImport(w *world) {
	w.startSource()
	w.run(captureNotes + " WITH (FORMAT='AVRO'); CREATE TABLE counts AS SELECT id, n FROM notes; FLUSH counts")
	exported, err := w.engine.Export("")
	w.check(err)
	w.contains(
		"the export",
		exported[0].Statement,
		"CREATE TABLE NOTES (ID INTEGER PRIMARY KEY, N INTEGER, BODY STRING)",
		"FROM CONNECTOR `shop` TABLE 'public.notes';",
	)

	w.fs = vfs.NewMem()
	w.restart()
	for _, x := range exported {
		w.check(w.engine.NewSession(access.Principal{}, "").Import(w.Context(), x, access.Principal{}))
	}
	again, err := w.engine.Export("")
	w.check(err)
	w.contains("the second export", fmt.Sprint(again), fmt.Sprint(exported))
	w.refuses("FLUSH counts", `the connector "shop" does not exist`)
	w.startSource()
	w.run("FLUSH counts")
	w.equal("the imported table", w.rows("SELECT * FROM counts"), []string{"1|1", "2|2"})
}

func atAGateway(w *world) {
	w.running.stop()
	cluster := brokertest.RunningCluster(w.running, nil)
	startNode(w.running, cluster.Data)
	w.node = startNode(w.running, cluster.Gateway)
	w.startSource()
	w.run(captureNotes)
	w.startSink("notes", "(id int PRIMARY KEY, n int, body text)")
	w.change("UPDATE notes SET id = id + 10")
	w.mirrors("notes", "id, n, body")
	w.equal("the copy", w.answer(w.copies, "TABLE notes"), w.answer(w.shop, "TABLE notes"))
}

func joinedStream(w *world) {
	w.startSource()
	w.run(captureNotes + `; FLUSH notes;
CREATE STREAM views (note INT) WITH (KAFKA_TOPIC='views', VALUE_FORMAT='JSON', PARTITIONS=1);
CREATE STREAM seen AS SELECT v.note, notes.n FROM views v JOIN notes ON v.note = notes.id`)
	w.change("INSERT INTO notes VALUES (3, 30, '')")
	w.run("FLUSH notes; INSERT INTO views VALUES (1); INSERT INTO views VALUES (3); FLUSH seen")
	w.equal("the joined stream", w.rows("SELECT * FROM seen"), []string{"1|1", "3|30"})
}

// TestRestoredDatabase takes PostgreSQL back in time. Unlike the connector's topics, a table then loses the surplus rows.
func TestRestoredDatabase(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, harness.Reserve(t))
	w := newWorld(t, server, notesTable)
	w.startSource()
	w.run(captureNotes + "; FLUSH notes")
	server.CopyToStandby()
	w.reconnect()
	w.change("UPDATE notes SET id = id + 10")
	w.mirrors("notes", "id, n, body")
	server.FailOver()
	w.reconnect()
	w.refuses("FLUSH notes", plugin.AcceptCommand)
	w.check(w.connectors.AcceptRollback(t.Context(), w.connector("shop")))
	w.mirrors("notes", "id, n, body")
}
