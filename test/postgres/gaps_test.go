package postgres

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"
)

// whilePaused runs each statement as a transaction while the source is paused. The source looks at the catalog
// when it resumes, so it sees only the end state.
func (w *world) whilePaused(statements ...string) {
	w.Helper()
	w.must("PUT", "/source/pause", nil)
	w.awaitRows("shop", "SELECT count(*) FROM pg_replication_slots WHERE active", "0")
	for _, sql := range statements {
		w.sql("shop", sql)
	}
	w.must("PUT", "/source/resume", nil)
}

// awaitCopies waits until the copies of tables have the rows that the source has.
func (w *world) awaitCopies(tables ...string) {
	w.Helper()
	for _, table := range tables {
		query := "TABLE " + table + " ORDER BY id"
		w.awaitRows("copy", query, w.sql("shop", query))
	}
}

func (w *world) startSinkOfAll() { w.startSinkOfAllWith(nil) }

func (w *world) startSinkOfAllWith(more settings) {
	config := w.sink("", settings{"topics.regex": `shop\.public\..*`, "schema.evolution": "basic"})
	maps.Copy(config, more)
	w.must("PUT", "/sink/config", config)
}

// acknowledge ends the source's warning about losses, which must have exactly the given number.
func (w *world) acknowledge(count int) {
	w.Helper()
	w.awaitStatus("source", fmt.Sprintf(`"unacknowledged_losses","number":%d,`, count))
	code := regexp.MustCompile(`losses\.acknowledged=(\d+)`).FindStringSubmatch(w.call("GET", "/source/status", nil))
	w.must("PATCH", "/source/config", settings{"losses.acknowledged": code[1]})
	w.awaitStatus("source", `"unacknowledged_losses","number":0`)
	w.awaitStatus("source", `"healthy":true`)
}

func (w *world) createTables(names ...string) {
	for _, name := range names {
		w.sql("shop", fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, v int); INSERT INTO %[1]s VALUES (1, 0)", name))
	}
}

func TestGapsInAListedPublication(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	tables := []string{"removed", "renamed", "replaced", "unlisted", "calm"}
	w.createTables(tables...)
	w.must("PUT", "/source/config", w.source("shop", settings{"table.include.list": "public.(removed|renamed|replaced|unlisted|calm)"}))
	w.awaitEvents("shop.public.unlisted", 1)
	w.startSinkOfAll()
	w.awaitCopies(tables...)

	// The stream has v = 1, which must not overwrite the snapshot's v = 2.
	w.whilePaused("UPDATE removed SET v = 1", "ALTER PUBLICATION shop DROP TABLE removed",
		"UPDATE removed SET v = 2", "ALTER PUBLICATION shop ADD TABLE removed",
		"UPDATE replaced SET v = 1", "DROP TABLE replaced; CREATE TABLE replaced (id int PRIMARY KEY, v int); INSERT INTO replaced VALUES (1, 2)",
		"ALTER TABLE renamed RENAME TO away", "UPDATE away SET v = 2", "ALTER TABLE away RENAME TO renamed")
	w.awaitCopies(tables...)
	if last := w.awaitEvents("shop.public.removed", 3)[2]; !strings.Contains(string(last.Value), `"op":"r"`) {
		t.Errorf("the last event is %s", last.Value)
	}
	w.whilePaused()
	w.awaitStatus("source", "deletes in the gap are not recovered")
	w.awaitEvents("shop.public.calm", 1)
	w.acknowledge(3)

	w.must("PATCH", "/source/config", settings{"table.include.list": "public.(removed|renamed|replaced|calm)"})
	w.awaitStatus("source", `"captured_tables","number":4`)
	w.sql("shop", "UPDATE unlisted SET v = 3; UPDATE calm SET v = 3")
	w.awaitCopies("calm")
	w.must("PATCH", "/source/config", settings{"table.include.list": "public.*"})
	w.awaitCopies("unlisted")
	w.acknowledge(1)

	w.whilePaused("ALTER PUBLICATION shop SET (publish = 'insert')", "UPDATE calm SET v = 4",
		"ALTER PUBLICATION shop SET (publish = 'insert, update, delete, truncate')")
	w.awaitCopies("calm")
	w.acknowledge(len(tables))

	w.whilePaused("UPDATE calm SET v = 5", "SELECT pg_drop_replication_slot('shop')")
	w.awaitStatus("source", "snapshot.mode=when_needed")
	w.must("PATCH", "/source/config", settings{"snapshot.mode": "when_needed"})
	w.awaitCopies("calm")
	w.whilePaused("UPDATE calm SET v = 6", "SELECT pg_replication_slot_advance('shop', pg_current_wal_lsn())")
	w.awaitCopies("calm")

	// The snapshot after a reset lacks the deletes too, so the warning stays.
	w.awaitStatus("source", `"unacknowledged_losses","number":2,`)
	w.must("PUT", "/source/stop", nil)
	w.must("DELETE", "/source/offsets", nil)
	if offsets := w.call("GET", "/source/offsets", nil); !strings.Contains(offsets, `"offsets":[]`) {
		t.Errorf("after a reset: %s", offsets)
	}
	w.sql("copy", "DELETE FROM removed")
	w.must("PUT", "/source/resume", nil)
	w.awaitCopies("removed")
	w.acknowledge(2)
}

func TestNewTablesInAListedPublication(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("old")
	w.sql("shop", "INSERT INTO old VALUES (2); DELETE FROM old WHERE id = 2")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitEvents("shop.public.old", 1)
	w.must("PUT", "/source/pause", nil)
	w.awaitRows("shop", "SELECT count(*) FROM pg_replication_slots WHERE active", "0")
	w.createTables("kept", "emptied")
	w.sql("shop", `CREATE TABLE listed (id int PRIMARY KEY); ALTER PUBLICATION shop ADD TABLE listed; CREATE TABLE unused (id int PRIMARY KEY)`)
	w.sql("shop", "INSERT INTO listed VALUES (1); DELETE FROM listed; DELETE FROM emptied")
	// The statistics count this delete like the others.
	w.sql("shop", "BEGIN; DELETE FROM kept; ROLLBACK")
	w.awaitRows("shop", "SELECT sum(n_tup_del) FROM pg_stat_user_tables", "4")
	w.must("PUT", "/source/resume", nil)
	w.awaitEvents("shop.public.kept", 1)
	w.whilePaused()
	w.awaitStatus("source", `"written_before_publication","text":"\"public.emptied\", \"public.kept\": `)
	w.awaitStatus("source", `"unacknowledged_losses","number":0`)
	w.awaitStatus("source", `"healthy":true`)
}

func TestPublicationForAllTables(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("unlogged", "vacuumed", "truncated", "loaded")
	w.sql("shop", "CREATE TABLE keyless (n int)")
	config := w.source("shop", settings{"publication.autocreate.mode": "all_tables", "table.exclude.list": "public.(keyless|staging)"})
	w.warns(config, "the publication will list its tables", "public.keyless")
	w.sql("shop", "DROP TABLE keyless")
	w.warns(config, "will be FOR ALL TABLES")
	w.must("PUT", "/source/config", config)
	w.awaitStatus("source", "streaming")

	w.whilePaused("CREATE TABLE brief (id serial PRIMARY KEY, note text); INSERT INTO brief VALUES (1)",
		"DELETE FROM brief", "INSERT INTO brief VALUES (2)",
		"CREATE TABLE staging (id int PRIMARY KEY); INSERT INTO staging VALUES (1); ALTER TABLE staging RENAME TO swapped",
		"VACUUM FULL vacuumed", "TRUNCATE truncated; INSERT INTO truncated VALUES (1, 1)",
		"TRUNCATE loaded; ALTER TABLE loaded SET UNLOGGED; INSERT INTO loaded VALUES (2); ALTER TABLE loaded SET LOGGED",
		"ALTER TABLE unlogged SET UNLOGGED", "UPDATE unlogged SET v = 1", "ALTER TABLE unlogged SET LOGGED")
	w.awaitEvents("shop.public.unlogged", 2)
	w.awaitEvents("shop.public.swapped", 1)
	w.awaitEvents("shop.public.brief", 4) // c, d, a tombstone and c
	w.awaitEvents("shop.public.loaded", 2)
	w.awaitStatus("source", "SET UNLOGGED")
	w.awaitStatus("source", "was truncated, and its topic has no event")
	w.acknowledge(4) // two gaps and two truncates

	w.whilePaused("ALTER TABLE unlogged SET UNLOGGED", "CREATE TABLE keyless (n int)")
	w.awaitStatus("source", "is no longer captured")
	w.awaitStatus("source", "public.keyless has no replica identity")
	w.whilePaused("CREATE TABLE moves (id int PRIMARY KEY DEFERRABLE); ALTER TABLE moves REPLICA IDENTITY FULL")
	w.awaitStatus("source", "the changes of all tables wait, because the key")
	w.awaitStatus("source", "waiting to try again")
}

// The publishing has the earlier transaction id, and ends first. The stream still lacks the row.
func TestTableFilledWhileItsSchemaIsPublished(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	widen := "ALTER PUBLICATION shop ADD TABLES IN SCHEMA late"
	if w.sql("shop", "SELECT current_setting('server_version_num')::int < 150000") == "t" {
		widen = "DROP PUBLICATION shop; CREATE PUBLICATION shop FOR ALL TABLES"
	}
	w.sql("shop", "CREATE SCHEMA late; CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION shop FOR TABLE t")
	w.must("PUT", "/source/config", w.source("shop", settings{"publication.autocreate.mode": "disabled", "snapshot.mode": "no_data"}))
	w.awaitStatus("source", "streaming")
	begin := func(sql string) (commit func()) {
		conn, err := w.db.Connect(context.Background(), "shop")
		w.check(err)
		t.Cleanup(func() { conn.Close() })
		w.check(conn.Run(context.Background(), "BEGIN;"+sql))
		return func() { w.check(conn.Run(context.Background(), "COMMIT")) }
	}
	commitPublishing := begin(widen)
	commitTable := begin("CREATE TABLE late.filled (id int PRIMARY KEY); INSERT INTO late.filled VALUES (1)")
	commitPublishing()
	w.whilePaused()
	w.awaitStatus("source", "streaming")
	commitTable()
	w.whilePaused("CREATE TABLE late.later (id int PRIMARY KEY); INSERT INTO late.later VALUES (1)")
	for table, op := range map[string]string{"filled": `"op":"r"`, "later": `"op":"c"`} {
		if event := string(w.awaitEvents("shop.late."+table, 1)[0].Value); !strings.Contains(event, op) {
			t.Errorf("the event of %s lacks %s: %s", table, op, event)
		}
	}
}

func TestAttachedPartitions(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", `CREATE TABLE t (id int PRIMARY KEY, v text) PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO (10);
		INSERT INTO t VALUES (1, 'a'); CREATE TABLE high (v text, id int PRIMARY KEY); INSERT INTO high VALUES ('b', 11)`)
	w.must("PUT", "/source/config", w.source("shop", settings{"table.include.list": "public.t", "publish.via.partition.root": "true"}))
	w.awaitEvents("shop.public.t", 1)
	const attach = "ALTER TABLE t ATTACH PARTITION high FOR VALUES FROM (10) TO (20)"
	for i, statements := range [][]string{{attach}, {"ALTER TABLE t DETACH PARTITION high", "UPDATE high SET v = 'c'", attach}} {
		w.whilePaused(statements...)
		value := string(w.awaitEvents("shop.public.t", 2+i)[1+i].Value)
		if !strings.Contains(value, fmt.Sprintf(`"after":{"id":11,"v":"%c"}`, 'b'+i)) {
			t.Errorf("the event is %s", value)
		}
	}
	w.whilePaused("DROP TABLE low")
	w.awaitStatus("source", "the partition public.low was detached, dropped")
	w.acknowledge(2)

	// Only the stream shows the first changes of these partitions.
	const back = "ALTER TABLE t ATTACH PARTITION back FOR VALUES FROM (40) TO (50)"
	w.whilePaused("CREATE TABLE brief PARTITION OF t FOR VALUES FROM (20) TO (30)", "INSERT INTO t VALUES (21)", "DROP TABLE brief",
		"CREATE TABLE emptied PARTITION OF t FOR VALUES FROM (30) TO (40)", "INSERT INTO t VALUES (31)", "TRUNCATE emptied",
		"CREATE TABLE back (LIKE t)", back, "INSERT INTO t VALUES (41)", "ALTER TABLE t DETACH PARTITION back", "DELETE FROM back", back,
		"CREATE TABLE calm (LIKE t); INSERT INTO calm VALUES (51); ALTER TABLE t ATTACH PARTITION calm FOR VALUES FROM (50) TO (60)")
	for _, want := range []string{"public.brief was detached", `public.emptied\" may have been missed`, `public.back\" may have been missed`} {
		w.awaitStatus("source", want)
	}
	w.awaitEvents("shop.public.t", 7)
	w.acknowledge(3)
}

func TestKeyThatWasDeferrableForAWhile(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("t", "calm")
	w.sql("shop", "INSERT INTO t VALUES (2, 2)")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitEvents("shop.public.t", 2)
	w.startSinkOfAll()
	w.whilePaused("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id) DEFERRABLE, REPLICA IDENTITY FULL", "UPDATE t SET id = 3 - id",
		"ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id), REPLICA IDENTITY DEFAULT",
		"ALTER TABLE calm DROP CONSTRAINT calm_pkey, ADD PRIMARY KEY (id)", "UPDATE calm SET v = 1")
	w.awaitStatus("source", "its key was replaced")
	w.awaitCopies("t", "calm")
	w.acknowledge(1)

	w.sql("shop", "ALTER TABLE calm DROP CONSTRAINT calm_pkey, ADD PRIMARY KEY (v); INSERT INTO calm VALUES (2, 2)")
	w.awaitStatus("sink", `of \"shop.public.calm\": the table \"calm\" has no primary key or unique index on the record's key (\"v\")`)
}

func TestNewTableWhoseKeyWasDeferrable(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("old")
	w.must("PUT", "/source/config", w.source("shop", settings{"publication.autocreate.mode": "all_tables"}))
	w.awaitEvents("shop.public.old", 1)
	const fill = "; ALTER TABLE %s REPLICA IDENTITY FULL; INSERT INTO %[1]s VALUES (1), (2)"
	w.whilePaused("CREATE TABLE original (id int PRIMARY KEY)"+fmt.Sprintf(fill, "original")+"; UPDATE original SET id = id + 2",
		"CREATE TABLE later (id int)"+fmt.Sprintf(fill, "later"), "ALTER TABLE later ADD PRIMARY KEY (id)", "UPDATE later SET id = id + 2",
		"CREATE TABLE moved (id int PRIMARY KEY DEFERRABLE)"+fmt.Sprintf(fill, "moved"), "UPDATE moved SET id = 3 - id",
		"ALTER TABLE moved DROP CONSTRAINT moved_pkey, ADD PRIMARY KEY (id)")
	w.awaitStatus("source", `rows of \"public.moved\" were deleted or got another key before its present key was added`)
	w.awaitEvents("shop.public.moved", 8)
	w.acknowledge(1)
}
