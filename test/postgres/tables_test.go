package postgres

import (
	"regexp"
	"strings"
	"testing"
)

// refuses checks why a connector is not created.
func (w *world) refuses(name string, config settings, reason string) {
	w.Helper()
	if answer := w.call("PUT", "/"+name+"/config", config); answer[0] != '4' || !strings.Contains(answer, reason) {
		w.Errorf("want %q, got %s", reason, answer)
	}
}

// warns checks the validation of a source.
func (w *world) warns(config settings, parts ...string) {
	w.Helper()
	answer := request("PUT", w.server.HTTP()+"/v1/connect/connector-plugins/PostgresConnector/config/validate", config)
	for _, part := range parts {
		if !strings.Contains(answer, part) {
			w.Errorf("the validation lacks %q: %s", part, regexp.MustCompile(`"(errors|warnings)":\["[^]]*`).FindAllString(answer, -1))
		}
	}
}

func TestTablesThatCannotBeCaptured(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", `CREATE TABLE "заказ" (id int PRIMARY KEY); CREATE TABLE "товар" (id int PRIMARY KEY); CREATE UNLOGGED TABLE scratch (id int PRIMARY KEY);
		CREATE TABLE moves (id int PRIMARY KEY DEFERRABLE); ALTER TABLE moves REPLICA IDENTITY FULL; CREATE PUBLICATION everything FOR ALL TABLES`)
	config := w.source("shop", settings{
		"schema.include.list": "public",
		"column.exclude.list": "public.moves.nosuch",
		"message.key.columns": "public.moves:nosuch",
	})
	w.refuses("source", config, "would share the topic")
	w.refuses("source", config, "is deferrable")
	w.refuses("source", w.source("shop", settings{"table.include.list": "public.moves"}), "is deferrable")
	w.sql("shop", `CREATE SCHEMA a; CREATE SCHEMA a_b; CREATE TABLE a.b_c (id int PRIMARY KEY); CREATE TABLE a_b.c (id int PRIMARY KEY);
		CREATE TABLE a.list (id int PRIMARY KEY, place int NOT NULL UNIQUE DEFERRABLE, v int); CREATE TABLE a.pair (x int, y int, PRIMARY KEY (x, y) DEFERRABLE);
		CREATE TABLE a.tree (id int) PARTITION BY RANGE (id); CREATE TABLE a.leaf PARTITION OF a.tree (PRIMARY KEY (id) DEFERRABLE) DEFAULT`)
	w.refuses("source", w.source("shop", settings{"table.include.list": "a.b.c"}), "differs only in '.' and '_'")
	for table, key := range map[string]string{"a.list": "place", "a.pair": "x", "a.tree": "id"} {
		w.refuses("source", w.source("shop", settings{
			"table.include.list":         table,
			"message.key.columns":        table + ":" + key,
			"publish.via.partition.root": "true",
		}), "is deferrable")
	}
	w.warns(w.source("shop", settings{"table.include.list": "a.list", "message.key.columns": "a.list:v"}), "no unique index")
	w.sql("shop", "DROP SCHEMA a, a_b CASCADE")
	w.refuses("sink", w.sink("True,true", nil), "differ only in case")
	w.sql("shop", "ALTER TABLE moves ADD code int NOT NULL UNIQUE; ALTER TABLE moves REPLICA IDENTITY USING INDEX moves_code_key")
	w.warns(config, "is unlogged", "item 1 matches no column", "names a column that")

	w.sql("shop", `ALTER TABLE "товар" RENAME TO goods`)
	w.must("PUT", "/source/config", config)
	w.awaitStatus("source", "is unlogged")
	w.must("PUT", "/all/config", w.source("everything", nil))
	w.awaitStatus("all", "streaming")
	w.must("PUT", "/source/pause", nil)
	w.refuses("other", w.source("shop", nil), `belongs to the connector \"source\"`)
	w.must("PUT", "/all/pause", nil)
	w.sql("shop", `CREATE TABLE "склад" (id int PRIMARY KEY); INSERT INTO "склад" VALUES (1); INSERT INTO "заказ" VALUES (2)`)
	for _, connector := range []string{"source", "all"} {
		w.must("PUT", "/"+connector+"/resume", nil)
		w.awaitStatus(connector, "would share the topic")
	}
	if value := string(w.awaitEvents(`^shop\.public\._+$`, 1)[0].Value); !strings.Contains(value, `"after":{"id":2}`) {
		t.Errorf("the topic has %s", value)
	}
}

// Without snapshots, a table's old rows are left out, but not the first rows of a table that is created later.
func TestNewTableWithoutSnapshots(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", "CREATE TABLE old (id int PRIMARY KEY); INSERT INTO old VALUES (1); CREATE TABLE added (id int PRIMARY KEY); INSERT INTO added VALUES (1)")
	for _, tables := range []string{"public.old,public.new", "public.*"} {
		w.must("PUT", "/source/config", w.source("shop", settings{"snapshot.mode": "no_data", "table.include.list": tables}))
		w.awaitStatus("source", "streaming")
	}
	w.sql("shop", "CREATE TABLE new (id int PRIMARY KEY); INSERT INTO new VALUES (2); INSERT INTO old VALUES (2); INSERT INTO added VALUES (2)")
	for _, table := range []string{"new", "old", "added"} {
		if value := string(w.awaitEvents(`^shop\.public\.`+table+`$`, 1)[0].Value); !strings.Contains(value, `"after":{"id":2}`) {
			t.Errorf("%s has %s", table, value)
		}
	}
}

func TestPublicationWithLimits(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	if w.sql("shop", "SELECT current_setting('server_version_num')::int < 150000") == "t" {
		t.Skip("row filters need PostgreSQL 15")
	}
	w.sql("shop", `CREATE TABLE t (id int PRIMARY KEY, v text, hidden text); INSERT INTO t VALUES (1, 'a', 'h'), (20, 'b', 'h');
		CREATE PUBLICATION shop FOR TABLE t (id, v) WHERE (id > 10 OR id < 0) WITH (publish = 'insert, update')`)
	config := w.source("shop", settings{"publication.autocreate.mode": "disabled"})
	w.warns(config, "leaves out the operations d ")
	w.must("PUT", "/source/config", config)
	w.awaitStatus("source", "streaming")
	w.awaitStatus("source", "leaves out the operations d ")
	w.sql("shop", "INSERT INTO t VALUES (2, 'c', 'h'), (21, 'd', 'h')")
	w.must("PUT", "/sink/config", w.sink("shop.public.t", settings{"schema.evolution": "basic"}))
	w.awaitRows("copy", "TABLE t ORDER BY id", "20|b\n21|d")

	// Each of these changes is a gap, and its snapshot follows the new limits.
	for _, step := range []struct{ change, cause, rows string }{
		{"ALTER PUBLICATION shop SET TABLE t (id, v) WHERE (id > 1)", "row filter or column list was changed", "2|c\n20|b\n21|d"},
		{"ALTER PUBLICATION shop SET TABLE t (id, v, hidden) WHERE (id > 1)", "row filter or column list was changed", "2|c|h\n20|b|h\n21|d|h"},
		{"DROP PUBLICATION shop; CREATE PUBLICATION shop FOR TABLE t", "created again", "1|a|h\n2|c|h\n20|b|h\n21|d|h"},
	} {
		w.whilePaused(step.change)
		w.awaitRows("copy", "TABLE t ORDER BY id", step.rows)
		w.awaitStatus("source", step.cause)
	}
	w.acknowledge(3)
}

// A placeholder never becomes a column's default.
func TestPlaceholderWithoutARow(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", `CREATE TABLE t (id int PRIMARY KEY, v int, big text); ALTER TABLE t ALTER big SET STORAGE EXTERNAL;
		INSERT INTO t SELECT id, 0, repeat('x', 9000) FROM generate_series(1, 3) id`)
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitEvents("shop.public.t", 3)
	w.sql("shop", "UPDATE t SET v = 1")
	w.awaitEvents("shop.public.t", 6)
	// The sink gets each row's snapshot and update in one batch.
	w.must("PUT", "/sink/config", w.sink("shop.public.t", settings{"schema.evolution": "basic"}))
	const query = "SELECT id, v, length(big) FROM t ORDER BY id"
	w.awaitRows("copy", query, "1|1|9000\n2|1|9000\n3|1|9000")

	w.sql("copy", "DELETE FROM t WHERE id = 2")
	w.sql("shop", "UPDATE t SET v = 2 WHERE id = 1; UPDATE t SET v = 2 WHERE id = 2; UPDATE t SET v = 2 WHERE id = 3")
	w.awaitStatus("sink", `has no row with its key, and the event lacks the large value of \"big\"`)
	w.awaitRows("copy", query, "1|2|9000\n3|1|9000")
	w.must("PATCH", "/sink/config", settings{"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "letters"})
	w.awaitRows("copy", query, "1|2|9000\n3|2|9000")
	if value := string(w.awaitEvents("letters", 1)[0].Value); !strings.Contains(value, `"after":{"id":2,"v":2`) {
		t.Errorf("the dead letter is %s", value)
	}

	w.must("PUT", "/journal/config", w.sink("shop.public.t", settings{
		"schema.evolution":  "basic",
		"table.name.format": "journal",
		"insert.mode":       "insert",
		"primary.key.mode":  "none",
		"delete.enabled":    "false",
	}))
	w.awaitStatus("journal", "which insert.mode=insert needs")
	w.awaitRows("copy", "SELECT count(*), count(big) FROM journal", "3|3")
}

// A value that cannot be copied is reported, and the others arrive unchanged, also in Protobuf and Avro.
func TestValuesThatGetLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", `CREATE TABLE t (id int PRIMARY KEY, n numeric, ns numeric[], flags bit(10), more varbit, span interval, big text); ALTER TABLE t ALTER big SET STORAGE EXTERNAL;
		INSERT INTO t VALUES (1, 'NaN', '{NaN}', B'0000000101', B'01', '1 month', repeat('x', 9000));
		CREATE TABLE p (id int PRIMARY KEY, n numeric, at timetz, level int DEFAULT 7, bits varbit(5));
		INSERT INTO p VALUES (1, 12.345, '01:02+00', 0, B'0010'), (2, 1, NULL, NULL, B'')`)
	w.must("PUT", "/source/config", w.source("shop", settings{"table.include.list": "public.t"}))
	for _, want := range []string{`column \"n\"`, `column \"ns\"`, "lose their leading zeros", "have months"} {
		w.awaitStatus("source", want)
	}
	w.must("PUT", "/sink/config", w.sink("shop.public.t", settings{"schema.evolution": "basic"}))
	const query = "SELECT id, flags, length(big) FROM t"
	w.awaitRows("copy", query, "1|0000000101|9000")
	w.sql("shop", "UPDATE t SET id = 10")
	w.awaitRows("copy", query, "10|0000000101|9000")
	w.whilePaused("UPDATE t SET id = 20", "DELETE FROM t")
	w.awaitStatus("sink", "lacks the large value")
	w.awaitStatus("source", "were written as null")

	for name, converter := range map[string]string{
		"proto": "io.confluent.connect.protobuf.ProtobufConverter",
		"avro":  "io.confluent.connect.avro.AvroConverter",
		"json":  "org.apache.kafka.connect.json.JsonConverter",
	} {
		w.must("PUT", "/"+name+"/config", w.source(name, settings{
			"table.include.list":   "public.p",
			"value.converter":      converter,
			"varbit.handling.mode": "string",
		}))
		w.awaitEvents(name+".public.p", 2)
		w.must("PUT", "/"+name+"sink/config", w.sink(name+".public.p", settings{
			"schema.evolution":          "basic",
			"value.converter":           converter,
			"table.name.format":         name,
			"transforms":                "row,fields",
			"transforms.row.type":       "ExtractNewRecordState",
			"transforms.fields.type":    "org.apache.kafka.connect.transforms.ReplaceField$Value",
			"transforms.fields.renames": "at:clock",
		}))
		w.awaitRows("copy", "TABLE "+name+" ORDER BY id", "1|12.345|01:02:00+00|0|0010\n2|1|||")
	}
}

func TestNamesThatDifferInCase(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", `CREATE TABLE t (id int PRIMARY KEY, "Name" text, name text); INSERT INTO t VALUES (1, 'A', 'a')`)
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.startSinkOfAll()
	w.awaitStatus("sink", `two fields go to the column \"name\": set quote.identifiers=true`)
	w.awaitStatus("sink", `"records":0,`)
	w.must("PATCH", "/sink/config", settings{"field.exclude.list": "Name"})
	w.awaitStatus("sink", `"records":1,`)
	w.whilePaused(`CREATE TABLE "T" (id int PRIMARY KEY); INSERT INTO "T" VALUES (1)`)
	w.awaitStatus("sink", "differ only in case")
}
