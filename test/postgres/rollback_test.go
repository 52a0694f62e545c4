package postgres

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

func (w *world) cli(stdin, command string) {
	w.Helper()
	if _, errs, code := w.server.CLI(stdin, strings.Fields(command)...); code != 0 {
		w.Fatalf("%s: %s", command, errs)
	}
}

// produce writes the rows from first to last to the topic "events".
func (w *world) produce(first, last int) {
	var lines string
	for n := first; n <= last; n++ {
		lines += fmt.Sprintf("{\"n\":%d}\n", n)
	}
	w.cli(lines, "produce events")
}

// newEventsWorld has a topic and a table for startEventSink. The table has no key, which would hide repeats.
func newEventsWorld(t *testing.T) *world {
	w := newWorldAt(t, harness.StartIn(t, t.TempDir()))
	w.cli("", "topic create events --partitions 1")
	w.sql("copy", "CREATE TABLE events (n int)")
	return w
}

func (w *world) startEventSink(user string) {
	w.must("PUT", "/sink/config", w.sink("events", settings{
		"insert.mode": "insert", "primary.key.mode": "none", "delete.enabled": "false", "table.name.format": "events",
		"value.converter.schemas.enable": "false", "connection.username": user,
	}))
}

func (w *world) awaitNumbers(want string) {
	w.Helper()
	w.awaitRows("copy", "SELECT string_agg(n::text, ' ' ORDER BY n) FROM events", want)
}

func TestSinkAfterARollback(t *testing.T) {
	t.Parallel()
	w := newEventsWorld(t)
	w.startEventSink("postgres")
	w.produce(1, 3)
	w.awaitNumbers("1 2 3")
	w.must("PUT", "/sink/pause", nil)
	rollBack := w.server.Snapshot()
	w.must("PUT", "/sink/resume", nil)
	w.produce(4, 8)
	w.awaitNumbers("1 2 3 4 5 6 7 8")

	rollBack()
	w.produce(11, 17)
	w.must("PUT", "/sink/resume", nil)
	w.awaitStatus("sink", "written up to offset 8, but agrees with the partition only below offset 3")
	w.awaitStatus("sink", `"lag":7`)
	w.awaitNumbers("1 2 3 4 5 6 7 8")
	w.cli("", "connector resume sink --accept-rollback")
	w.awaitNumbers("1 2 3 4 5 6 7 8 11 12 13 14 15 16 17")
	w.awaitStatus("sink", `"healthy":true`)

	// The acceptance does not cover another rollback, which the sink meets when it connects again.
	w.sql("copy", "UPDATE polylog_offsets SET fingerprint = regexp_replace(fingerprint, '[^:]*$', '1')")
	w.produce(18, 18)
	w.awaitStatus("sink", `"state":"FAILED"`)
}

// atMirror returns the same database with a second site that mirrors the first.
func (w *world) atMirror() *world {
	site := &world{T: w.T, db: w.db, server: harness.StartIn(w.T, w.TempDir())}
	site.cli("", "mirror create main --interval 200ms --topics events --from "+w.server.HTTP())
	return site
}

func TestSinkOnAMirror(t *testing.T) {
	t.Parallel()
	w := newEventsWorld(t)
	w.startEventSink("postgres")
	w.produce(1, 3)
	behind, current := w.atMirror(), w.atMirror()
	behind.awaitEvents("^events$", 3)
	behind.cli("", "mirror failover main")
	w.produce(4, 5)
	w.awaitNumbers("1 2 3 4 5")
	current.awaitEvents("^events$", 5)
	current.cli("", "mirror failover main")

	behind.produce(21, 24)
	behind.startEventSink("postgres")
	behind.awaitStatus("sink", "written up to offset 5, but agrees with the partition only below offset 3")

	current.produce(11, 12)
	current.startEventSink("postgres")
	w.awaitNumbers("1 2 3 4 5 11 12")

	// The first site still runs, and the shared row fences it.
	w.produce(6, 8)
	w.awaitStatus("sink", "written up to offset 7, but agrees with the partition only below offset 5")
	w.awaitNumbers("1 2 3 4 5 11 12")
	w.awaitRows("copy", "SELECT count(*) FROM polylog_offsets", "1")
}

// The first site has confirmed a delete to the slot, and the mirror has not copied it.
func TestSourceAfterASiteFailover(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("t")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitEvents("shop.public.t", 1)
	site := &world{T: t, db: w.db, server: harness.StartIn(t, t.TempDir())}
	site.cli("", "mirror create main --interval 200ms --from "+w.server.HTTP())
	site.awaitEvents("shop.public.t", 1)
	harness.Eventually(t, func() error {
		if status := request("GET", site.server.HTTP()+"/v1/mirrors/main", nil); !strings.Contains(status, `"kind": "source"`) {
			return fmt.Errorf("the mirror lacks the connector: %s", status)
		}
		return nil
	})
	site.cli("", "mirror failover main")
	w.sql("shop", "DELETE FROM t")
	w.awaitEvents("shop.public.t", 3)
	w.server.Kill()
	w.awaitRows("shop", "SELECT active FROM pg_replication_slots", "f")
	w.sql("shop", "INSERT INTO t VALUES (2)")

	site.cli("", "mirror start-jobs main")
	site.awaitStatus("source", "lacks the changes that the mirror had not copied")
	site.awaitStatus("source", `"healthy":false`)
	site.acknowledge(1)
}

func TestOffsetsTableOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	w := newEventsWorld(t)
	w.sql("copy", `CREATE TABLE polylog_offsets (connector text, topic_id uuid, partition integer, topic text NOT NULL, next_offset bigint NOT NULL,
		PRIMARY KEY (connector, topic_id, partition)); CREATE ROLE loader LOGIN PASSWORD 'secret'; GRANT ALL ON events, polylog_offsets TO loader`)
	w.produce(1, 2)
	w.startEventSink("loader")
	w.awaitNumbers("1 2")
	w.awaitStatus("sink", "ADD COLUMN IF NOT EXISTS fingerprint")
	w.startEventSink("postgres")
	w.awaitRows("copy", "SELECT fingerprint LIKE '2:1:%' FROM polylog_offsets", "t")
	w.awaitStatus("sink", `"healthy":true`)

	// An earlier release moves the offset and leaves the fingerprint.
	w.must("PUT", "/sink/pause", nil)
	w.produce(3, 4)
	w.sql("copy", "INSERT INTO events VALUES (3); UPDATE polylog_offsets SET next_offset = 3")
	w.must("PUT", "/sink/resume", nil)
	w.awaitNumbers("1 2 3 4")

	// A topic that is created again is a new one.
	w.cli("", "topic delete events")
	w.cli("", "topic create events --partitions 1")
	w.produce(5, 5)
	w.awaitNumbers("1 2 3 4 5")
}

// The source "busy" has emitted commits that the standby lacks. The source "calm" has only read past them.
func TestSourceAfterAFailover(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for name, database := range map[string]string{"busy": "shop", "calm": "copy"} {
		w.sql(database, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (0)")
		w.must("PUT", "/"+name+"/config", w.source(name, settings{"database.dbname": database}))
		w.awaitEvents(name+".public.t", 1)
	}
	both := func(action string) {
		w.must("PUT", "/busy/"+action, nil)
		w.must("PUT", "/calm/"+action, nil)
	}
	both("pause")
	w.db.CopyToStandby()
	both("resume")
	w.sql("shop", "INSERT INTO t SELECT generate_series(1, 20)")
	w.awaitEvents("busy.public.t", 21)
	both("pause")
	w.db.FailOver()
	for _, database := range []string{"shop", "copy"} {
		w.sql(database, "INSERT INTO t SELECT generate_series(101, 200)")
	}
	both("resume")
	w.awaitEvents("calm.public.t", 101)
	w.awaitStatus("calm", `"healthy":true`)
	w.awaitStatus("busy", "it left timeline 1 at")
	w.awaitEvents("busy.public.t", 21)

	w.cli("", "connector resume busy --accept-rollback")
	w.awaitEvents("busy.public.t", 21+101+100) // the snapshot, and the new timeline's changes
	w.awaitStatus("busy", `"unacknowledged_losses","number":1,`)
	w.must("POST", "/busy/restart", nil)
	w.sql("shop", "INSERT INTO t VALUES (201)")
	w.awaitEvents("busy.public.t", 223)
}

// A snapshot of the disk keeps the timeline, and the new log outgrows the positions. The source "busy" has emitted
// commits that are lost, and the source "calm" has only read past them.
func TestSourceAfterADiskRollback(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for name, database := range map[string]string{"busy": "shop", "calm": "copy"} {
		w.sql(database, "CREATE TABLE t (id int PRIMARY KEY)")
		w.must("PUT", "/"+name+"/config", w.source(name, settings{"database.dbname": database}))
		w.awaitStatus(name, "streaming")
		w.sql(database, "INSERT INTO t VALUES (0)")
		w.awaitEvents(name+".public.t", 1)
	}
	both := func(action string) {
		w.must("PUT", "/busy/"+action, nil)
		w.must("PUT", "/calm/"+action, nil)
	}
	both("pause")
	w.db.CopyToStandby()
	both("resume")
	w.sql("shop", "INSERT INTO t SELECT generate_series(1, 20); SELECT pg_switch_wal()")
	w.awaitEvents("busy.public.t", 21)
	w.awaitStatus("calm", "streaming")
	w.db.Stop() // which waits until both have confirmed the whole log
	both("pause")
	w.db.RollBack()
	w.sql("copy", "INSERT INTO t VALUES (1)") // below the position of calm
	w.sql("shop", "INSERT INTO t SELECT generate_series(101, 150); SELECT pg_switch_wal(); INSERT INTO t SELECT generate_series(151, 200); SELECT pg_switch_wal()")
	both("resume")
	w.awaitEvents("calm.public.t", 2)
	w.awaitStatus("calm", `"healthy":true`)
	w.awaitStatus("busy", "its log lacks the transaction that was committed at")
	w.awaitEvents("busy.public.t", 21)

	w.cli("", "connector resume busy --accept-rollback")
	w.awaitStatus("busy", "streaming")
	w.sql("shop", "INSERT INTO t VALUES (201)")
	read(t, w.server, "busy.public.t", func(topics map[string][]*kgo.Record) error {
		all := topics["busy.public.t"]
		if len(all) < 21+101+100+1 || !bytes.Contains(all[len(all)-1].Value, []byte(`"id":201`)) { // the snapshot, and the new log's changes
			return fmt.Errorf("the topic has %d events", len(all))
		}
		return nil
	})

	// A crash takes the slots back too, and loses nothing.
	w.db.Crash()
	w.db.Restart()
	w.sql("copy", "INSERT INTO t VALUES (2)")
	w.awaitEvents("calm.public.t", 3)
	w.awaitStatus("calm", `"healthy":true`)
	w.must("POST", "/busy/restart", nil)
	w.awaitStatus("busy", "streaming")
	w.awaitStatus("busy", `"unacknowledged_losses","number":1,`)
}

// A row that no event can express stops the source between a table's snapshot and the stream.
func TestSourceAfterARollbackOfASnapshot(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("old", "kept", "lost")
	capture := func(tables string) {
		w.must("PUT", "/source/config", w.source("shop", settings{
			"publication.autocreate.mode": "all_tables",
			"table.include.list":          "public.(" + tables + ")",
		}))
		w.must("PUT", "/source/resume", nil)
	}
	failAfterSnapshot := func(table, tables string) {
		w.sql("shop", fmt.Sprintf(`SET synchronous_commit = off; INSERT INTO %s VALUES (2);
			CREATE TABLE unfit_%[1]s (id int PRIMARY KEY, v int[]); INSERT INTO unfit_%[1]s VALUES (1, '{{1}}')`, table))
		capture(tables + "|unfit_" + table)
		w.awaitEvents("shop.public."+table, 2)
		w.awaitStatus("source", `"state":"FAILED"`)
		w.must("PUT", "/source/pause", nil)
	}
	pause := func() {
		w.must("PUT", "/source/pause", nil)
		w.awaitRows("shop", "SELECT count(*) FROM pg_replication_slots WHERE active", "0")
	}
	capture("old")
	w.awaitEvents("shop.public.old", 1)
	pause()
	failAfterSnapshot("kept", "old|kept")
	w.db.Crash()
	w.db.Restart()
	capture("old|kept")
	w.awaitEvents("shop.public.kept", 3)
	w.awaitStatus("source", `"healthy":true`)

	pause()
	w.db.CopyToStandby()
	failAfterSnapshot("lost", "old|kept|lost")
	w.db.RollBack()
	w.sql("copy", "CREATE TABLE filler (n int); SELECT pg_switch_wal()") // the new log outgrows the lost one
	capture("old|kept|lost")
	w.awaitStatus("source", "its log lacks the transaction that was committed at")
}

// The stream never had the lost rows, and the table's new row in the publication gets the OID of the lost one.
func TestSourceAfterARollbackOfAPublishing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("old")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitEvents("shop.public.old", 1)
	w.must("PUT", "/source/pause", nil)
	w.awaitRows("shop", "SELECT count(*) FROM pg_replication_slots WHERE active", "0")
	w.createTables("t")
	w.db.CopyToStandby()
	w.whilePaused("INSERT INTO t VALUES (2)")
	w.awaitEvents("shop.public.t", 2)
	w.must("PUT", "/source/pause", nil)
	w.db.RollBack()
	w.whilePaused("SELECT pg_current_xact_id(), pg_switch_wal()")
	w.awaitStatus("source", "it was removed from the publication")
	w.awaitEvents("shop.public.t", 3)
}
