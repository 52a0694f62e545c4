package postgres

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (w *world) both(sql string) {
	w.Helper()
	w.sql("copy", sql)
	w.sql("shop", sql)
}

func TestColumnsChange(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", "CREATE TABLE t (id int PRIMARY KEY, day date, ratio real, code text NOT NULL, size int NOT NULL DEFAULT 1); INSERT INTO t VALUES (1, '2020-01-02', 0.1, 'a')")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.startSinkOfAll()
	w.awaitCopies("t")
	w.both("ALTER TABLE t ALTER id TYPE bigint, ALTER ratio TYPE float8")
	w.sql("shop", `ALTER TABLE t ADD land text NOT NULL DEFAULT 'N''O', ADD open bool DEFAULT true, ADD due date DEFAULT '2030-01-01';
		INSERT INTO t VALUES (1::bigint << 40, '2020-01-03', 1.0 / 3, 'b')`)
	w.awaitCopies("t")
	w.sql("shop", "ALTER TABLE t ALTER size DROP NOT NULL, ALTER size DROP DEFAULT; UPDATE t SET size = NULL WHERE id = 1")
	w.awaitCopies("t")
	w.sql("shop", "ALTER TABLE t DROP code; INSERT INTO t VALUES (2)")
	w.awaitRows("copy", "SELECT id, code FROM t WHERE id < 3 ORDER BY id", "1|a\n2|")
	w.sql("copy", "ALTER TABLE t DROP code")

	// A copy that is migrated late loses nothing.
	w.sql("shop", "ALTER TABLE t ALTER day TYPE timestamp; INSERT INTO t VALUES (3, '2020-01-04 05:06')")
	w.awaitStatus("sink", `the column \"day\" of the type date would round the value`)
	w.awaitStatus("sink", "FAILED")
	w.sql("copy", "ALTER TABLE t ALTER day TYPE timestamp")
	w.must("POST", "/sink/restart", nil)
	w.awaitCopies("t")
	w.awaitStatus("source", `"healthy":true`)

	// No event tells these values of old rows.
	w.sql("shop", `ALTER TABLE t ADD kind text NOT NULL DEFAULT 'old', ADD seen timestamptz DEFAULT now(), ADD level int;
		ALTER TABLE t ALTER kind DROP DEFAULT, ALTER level SET DEFAULT 5; ALTER TABLE t RENAME ratio TO share; UPDATE t SET land = 'SE' WHERE id = 1`)
	for _, want := range []string{`\"kind\" was added`, `\"seen\" was added`, `\"level\" was added`, "was renamed"} {
		w.awaitStatus("source", want)
	}
	w.connector("snapshot", "source", "public.t")
	const query = "SELECT to_jsonb(t) - 'ratio' FROM t ORDER BY id"
	w.awaitRows("copy", query, w.sql("shop", query))
	w.acknowledge(4)
}

// Each of these migrations leaves a copy's old rows with another value than the source's.
func TestHiddenValuesOfNewColumns(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("plain", "rewritten", "replaced", "harmless")
	w.must("PUT", "/source/config", w.source("shop", settings{"value.converter": "ProtobufConverter"}))
	w.awaitEvents("shop.public.rewritten", 1)
	w.startSinkOfAllWith(settings{"value.converter": "ProtobufConverter"})
	w.sql("shop", "ALTER TABLE replaced DROP v; INSERT INTO replaced VALUES (2)")
	w.awaitRows("copy", "TABLE replaced ORDER BY id", "1|0\n2|")
	w.whilePaused(`ALTER TABLE harmless ADD more int, ALTER v TYPE bigint; ALTER TABLE plain ADD more int DEFAULT 7; ALTER TABLE replaced ADD v int;
		ALTER TABLE rewritten ADD more float8 DEFAULT random(); ALTER TABLE rewritten ALTER more DROP DEFAULT;
		INSERT INTO harmless VALUES (3); INSERT INTO plain VALUES (3); INSERT INTO replaced VALUES (3); INSERT INTO rewritten VALUES (3)`)
	for _, table := range []string{"plain", "rewritten", "replaced"} {
		w.awaitStatus("source", `was added to \"public.`+table)
		w.connector("snapshot", "source", "public."+table)
		w.awaitCopies(table)
	}
	w.acknowledge(3)
}

// The source stops at the first event that the registry refuses, and its error's advice loses nothing.
func TestWiderNumericWithAvro(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	avro := settings{"value.converter": "AvroConverter"}
	w.both("CREATE TABLE t (id int PRIMARY KEY, price numeric(6, 2))")
	w.sql("shop", "INSERT INTO t VALUES (1, 1.25)")
	w.must("PUT", "/source/config", w.source("shop", avro))
	w.startSinkOfAllWith(avro)
	w.awaitCopies("t")
	w.both("ALTER TABLE t ALTER price TYPE numeric(12, 4)")
	w.sql("shop", "INSERT INTO t VALUES (2, 12345678.1234); DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (3, 1)")
	const advice = "schema config shop.public.t-value --compatibility NONE"
	w.awaitStatus("source", "polylog "+advice)
	w.cli("", advice)
	w.connector("restart", "source")
	w.awaitCopies("t")
	w.cli("", strings.Replace(advice, "NONE", "BACKWARD", 1))
	w.whilePaused("INSERT INTO t VALUES (4, 0.0001)")
	w.awaitCopies("t")
	w.awaitEvents("shop.public.t", 6)
}

func TestForeignKeysOfTheCopy(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.both(`CREATE TABLE tree (id int PRIMARY KEY, up int REFERENCES tree ON DELETE CASCADE ON UPDATE CASCADE);
		CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE child (id int PRIMARY KEY, up int REFERENCES parent ON DELETE CASCADE);
		CREATE TABLE grandchild (id int PRIMARY KEY, up int REFERENCES child ON DELETE CASCADE)`)
	w.sql("shop", `INSERT INTO tree VALUES (1, NULL), (2, NULL), (3, 1), (4, 3);
		INSERT INTO parent VALUES (1), (2); INSERT INTO child VALUES (1, 1); INSERT INTO grandchild VALUES (1, 1)`)
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitEvents("shop.public.tree", 4)
	tables := []string{"tree", "parent", "child", "grandchild"}

	// The sink does not read the parents yet.
	w.must("PUT", "/sink/config", w.sink("shop.public.tree,shop.public.child,shop.public.grandchild", nil))
	w.awaitStatus("sink", `of \"shop.public.child\" waits for rows of other topics`)
	w.awaitCopies("tree")
	w.startSinkOfAll()
	w.awaitCopies(tables...)

	// One batch has the move and the delete. The parent 3 may be gone before its child arrives.
	w.must("PUT", "/sink/stop", nil)
	w.sql("shop", `UPDATE tree SET up = 2 WHERE id = 3; DELETE FROM tree WHERE id = 1; UPDATE tree SET id = 20 WHERE id = 2;
		INSERT INTO parent VALUES (3); INSERT INTO child VALUES (2, 3); DELETE FROM parent WHERE id = 3;
		UPDATE child SET up = 2; DELETE FROM parent WHERE id = 1`)
	w.awaitEvents("shop.public.parent", 7)
	w.awaitEvents("shop.public.child", 5)
	w.must("PUT", "/sink/resume", nil)
	w.awaitCopies(tables...)
	w.awaitStatus("sink", `"healthy":true`)

	// A delete waits for the rows that refer to it, here for one that the source never had.
	w.sql("copy", "INSERT INTO child VALUES (9, 2)")
	w.sql("shop", "DELETE FROM parent")
	w.awaitRows("copy", "SELECT id FROM child", "9")
	w.sql("copy", "DELETE FROM child")
	w.awaitCopies(tables...)
}

func TestSnapshotsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("outbox", "other")
	w.sql("shop", "CREATE TABLE signals (id text PRIMARY KEY, type text, data text)")
	w.must("PUT", "/source/config", w.source("shop", settings{
		"snapshot.mode":               "never",
		"publication.autocreate.mode": "all_tables",
		"table.include.list":          "public.o.*",
		"signal.data.collection":      "public.signals",
	}))
	w.awaitStatus("source", "streaming")
	operations := func(table, want string) {
		t.Helper()
		got := ""
		for _, r := range w.awaitEvents("shop.public."+table, len(want)) {
			_, op, _ := strings.Cut(string(r.Value), `"op":"`)
			got += op[:1]
		}
		if got != want {
			t.Fatalf("%s has the operations %s, want %s", table, got, want)
		}
	}
	w.whilePaused("INSERT INTO outbox VALUES (2)", "ALTER TABLE outbox ALTER id TYPE bigint")
	w.awaitStatus("source", "snapshot.mode allows no snapshot")
	w.sql("shop", "DELETE FROM other; INSERT INTO outbox VALUES (3)")
	operations("outbox", "cc")
	w.acknowledge(1)

	if answer := w.call("POST", "/source/snapshot", settings{"table": "public.nosuch"}); !strings.Contains(answer, "400 ") ||
		!strings.Contains(answer, "captures no table") {
		t.Errorf("for an unknown table: %s", answer)
	}
	w.must("PUT", "/source/pause", nil)
	w.must("POST", "/source/snapshot", settings{"table": "public.outbox"})
	w.must("PUT", "/source/resume", nil)
	operations("outbox", "ccrrr")
	w.whilePaused("UPDATE outbox SET v = 1 WHERE id = 1") // a restart does not repeat the request
	operations("outbox", "ccrrru")

	answer, err := http.PostForm(w.server.HTTP()+"/snapshot-connector", url.Values{"name": {"source"}, "table": {"public.outbox"}})
	w.check(err)
	answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		t.Fatalf("the console answers %s", answer.Status)
	}
	operations("outbox", "ccrrrurrr")

	w.sql("shop", `INSERT INTO signals VALUES ('a', 'execute-snapshot', '{"data-collections": ["public.out.*"], "type": "incremental"}'),
		('b', 'execute-snapshot', '{"data-collections": ["public.nosuch"]}')`)
	operations("outbox", "ccrrrurrrrrr")
	w.awaitStatus("source", `the signal \"b\" has started no snapshot`)
	w.awaitEvents("shop.public.other", 2) // only the delete and its tombstone
}

func TestGeneratedColumns(t *testing.T) {
	t.Parallel()
	w := newWorldOn18(t)
	const stored = "CREATE TABLE %s (id int PRIMARY KEY, v int, twice int GENERATED ALWAYS AS (2 * v) STORED); ALTER TABLE %[1]s REPLICA IDENTITY FULL; INSERT INTO %[1]s VALUES (1, 1)"
	w.sql("shop", fmt.Sprintf(stored, "t")+";"+fmt.Sprintf(stored, "uncaptured"))
	config := w.source("shop", settings{"publication.autocreate.mode": "all_tables", "table.include.list": "public.t"})
	w.must("PUT", "/source/config", config)
	w.startSinkOfAll()
	w.awaitCopies("t")
	w.sql("shop", "UPDATE uncaptured SET v = 2; UPDATE t SET v = 2")
	w.awaitCopies("t")
	w.awaitStatus("source", `"healthy":true`)

	// No publication can have a virtual column.
	w.sql("shop", strings.Replace(fmt.Sprintf(stored, "virtual"), "STORED", "VIRTUAL", 1))
	w.whilePaused()
	w.awaitStatus("source", `\"virtual\" has a generated column that the publication lacks`)
	w.must("DELETE", "/source?forget=true", nil)
	w.sql("shop", "DROP PUBLICATION shop; CREATE PUBLICATION own")
	w.refuses("other", w.source("other", nil), `\"virtual\" has a generated column`)
	w.refuses("other", w.source("own", settings{"table.include.list": "public.t"}), "publish_generated_columns = stored")
	w.must("PUT", "/other/config", w.source("other", settings{"publication.autocreate.mode": "all_tables", "table.include.list": "public.t"}))
	w.awaitStatus("other", "streaming")
	w.sql("shop", "UPDATE virtual SET v = 2; UPDATE t SET v = 3")
}

func TestSettingsOfRealConfigurations(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", `CREATE TABLE t (id int PRIMARY KEY, day date, at timestamp, zoned timestamptz); INSERT INTO t VALUES (1, '1970-01-03', '1970-01-01 00:00:01', '2020-07-01 12:00Z');
		CREATE TABLE keyless (n int); CREATE TABLE coded (code int NOT NULL); CREATE UNIQUE INDEX by_code ON coded (code)`)
	w.refuses("source", w.source("shop", settings{"replica.identity.autoset.values": "public.t:NOTHING"}), "would make every UPDATE")
	w.must("PUT", "/source/config", w.source("shop", settings{"replica.identity.autoset.values": "public.coded:INDEX by_code,public.*:FULL"}))
	w.awaitStatus("source", `"captured_tables","number":3`)
	const identities = "SELECT string_agg(relreplident, '' ORDER BY relname) FROM pg_class WHERE relname IN ('coded', 'keyless', 't')"
	w.awaitRows("shop", identities, "iff")

	// The table is as Confluent's sink creates it, but for the last column.
	w.sql("copy", `CREATE TABLE t (id int PRIMARY KEY, day int, at bigint, zoned timestamp) PARTITION BY HASH (id);
		CREATE TABLE part PARTITION OF t FOR VALUES WITH (MODULUS 1, REMAINDER 0)`)
	w.refuses("sink", w.sink("shop.public.t", settings{"db.timezone": "Nowhere"}), "must name a time zone")
	w.must("PUT", "/sink/config", w.sink("shop.public.t", settings{"db.timezone": "Europe/Oslo", "table.types": "PARTITIONED TABLE,VIEW"}))
	w.awaitRows("copy", "TABLE t", "1|2|1000000|2020-07-01 14:00:00")
	answer := w.call("POST", "/sink/snapshot", settings{"table": "public.t"})
	if !strings.Contains(answer, "not a source that takes snapshots") {
		t.Errorf("a snapshot of a sink: %s", answer)
	}

	w.must("PATCH", "/source/config", settings{"replica.identity.autoset.values": "public.keyless:DEFAULT"})
	w.awaitStatus("source", "would make every UPDATE and DELETE on the table fail")
	w.awaitRows("shop", identities, "iff")

	w.refuses("pooled", w.source("pooled", settings{"database.port": startPooler(t), "database.sslmode": "disable"}),
		"those of PostgreSQL itself")
}

func TestMicrosecondsOfAvro(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	schema := `{"type":"record","name":"r","fields":[{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}}]}`
	answer := request("POST", w.server.HTTP()+"/v1/registry/subjects/times-value/versions", settings{"schema": schema})
	if !strings.Contains(answer, `"id":1`) {
		t.Fatal(answer)
	}
	w.sql("copy", "CREATE TABLE times (at timestamptz)")
	client, err := kgo.NewClient(kgo.SeedBrokers(w.server.Kafka()), kgo.AllowAutoTopicCreation())
	w.check(err)
	defer client.Close()
	w.check(client.ProduceSync(t.Context(), &kgo.Record{
		Topic: "times",
		Value: binary.AppendVarint([]byte{0, 0, 0, 0, 1}, 1_700_049_600_000_001),
	}).FirstErr())
	w.must("PUT", "/sink/config", w.sink("times", settings{
		"value.converter":   "AvroConverter",
		"table.name.format": "times",
		"insert.mode":       "insert",
		"primary.key.mode":  "none",
		"delete.enabled":    "false",
	}))
	w.awaitRows("copy", "TABLE times", "2023-11-15 12:00:00.000001+00")
}

// startPooler returns the port of a server that refuses a session's parameters as PgBouncer does.
func startPooler(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			backend := pgproto3.NewBackend(conn, conn)
			backend.ReceiveStartupMessage()
			backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "08P01", Message: "unsupported startup parameter: search_path"})
			backend.Flush()
			conn.Close()
		}
	}()
	return fmt.Sprint(listener.Addr().(*net.TCPAddr).Port)
}
