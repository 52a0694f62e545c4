package postgres

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

func TestOutboxRowWithAnImpossibleTopic(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", "CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb)")
	source := w.source("outbox", settings{"transforms": "route", "transforms.route.type": "io.debezium.transforms.outbox.EventRouter"})
	w.must("PUT", "/outbox/config", source)
	w.sql("shop", "INSERT INTO outbox VALUES (0, 'order', 'k', '{}')")
	w.awaitEvents("outbox.event.order", 1)
	w.awaitStatus("outbox", "streaming")

	w.sql("shop", "INSERT INTO outbox SELECT n, CASE n WHEN 6 THEN 'order item' ELSE 'order' END, 'k', '{}' FROM generate_series(1, 7) n")
	w.awaitStatus("outbox", "set errors.tolerance to all")
	w.awaitEvents("outbox.event.order", 6)

	source["errors.tolerance"] = "all"
	w.must("PUT", "/outbox/config", source)
	w.awaitStatus("outbox", `"rejected":1`)
	if last := w.awaitEvents("outbox.event.order", 7)[6]; string(last.Headers[len(last.Headers)-1].Value) != "7" {
		t.Errorf("the last event has the headers %q", last.Headers)
	}
}

func TestOutboxRowIsRoutedOnce(t *testing.T) {
	t.Parallel()
	const columns = " (id int PRIMARY KEY, aggregatetype text DEFAULT 'order', aggregateid text, payload text)"
	w := newWorld(t)
	published := "TABLES IN SCHEMA public"
	if w.sql("shop", "SELECT current_setting('server_version_num')::int < 150000") == "t" {
		published = "ALL TABLES"
	}
	w.sql("shop", "CREATE TABLE outbox"+columns+
		" PARTITION BY RANGE (id); CREATE PUBLICATION shop FOR "+published+" WITH (publish_via_partition_root)")
	w.must("PUT", "/source/config", w.source("shop", settings{
		"publication.autocreate.mode": "disabled",
		"errors.tolerance":            "all",
		"transforms":                  "o",
		"transforms.o.type":           "io.debezium.transforms.outbox.EventRouter",
	}))
	w.awaitStatus("source", "streaming")
	w.whilePaused("CREATE TABLE first PARTITION OF outbox FOR VALUES FROM (0) TO (10)",
		"INSERT INTO outbox VALUES (1)", "CREATE TABLE other"+columns, "INSERT INTO other VALUES (2)")
	w.awaitEvents("outbox.event.order", 2)
	w.awaitStatus("source", `"unacknowledged_losses","number":0`)

	// A snapshot of an attached partition, or after a gap, cannot tell which rows are in the stream.
	w.whilePaused("CREATE SCHEMA away; CREATE TABLE away.second" + columns +
		"; INSERT INTO away.second VALUES (11); ALTER TABLE outbox ATTACH PARTITION away.second FOR VALUES FROM (10) TO (20)")
	w.awaitStatus("source", `the outbox \"public.outbox\" may have become messages twice`)
	w.acknowledge(1)
	w.sql("shop", "INSERT INTO other VALUES (3)")
	var ids []string
	for _, r := range w.awaitEvents("outbox.event.order", 4) {
		ids = append(ids, string(r.Headers[len(r.Headers)-1].Value))
	}
	if got := strings.Join(ids, " "); got != "1 2 11 3" {
		t.Errorf("the messages have the ids %s", got)
	}
}

func TestFirstSnapshotOfAnOutboxWarnsOnlyOfAnOverlap(t *testing.T) {
	t.Parallel()
	const columns = " (id int PRIMARY KEY, aggregatetype text DEFAULT 'order', aggregateid text, payload text);"
	w := newWorld(t)
	w.sql("shop", "CREATE TABLE first"+columns+"INSERT INTO first VALUES (1); CREATE TABLE wider"+columns+"INSERT INTO wider VALUES (2)")
	w.must("PUT", "/source/config", w.source("shop", settings{
		"publication.autocreate.mode": "all_tables",
		"table.include.list":          "public.first",
		"transforms":                  "o",
		"transforms.o.type":           "io.debezium.transforms.outbox.EventRouter",
	}))
	w.awaitEvents("outbox.event.order", 1)
	w.sql("shop", "CREATE TABLE busy"+columns)
	w.whilePaused()
	w.awaitStatus("source", "streaming")

	// Only the row of busy is both in the snapshot and in the rest of the stream.
	w.must("PUT", "/source/pause", nil)
	w.awaitRows("shop", "SELECT count(*) FROM pg_replication_slots WHERE active", "0")
	w.sql("shop", "INSERT INTO busy VALUES (3)")
	w.must("PATCH", "/source/config", settings{"table.include.list": "public.first,public.wider,public.busy"})
	w.must("PUT", "/source/resume", nil)
	w.awaitEvents("outbox.event.order", 4)
	w.sql("shop", "INSERT INTO wider VALUES (4)")
	w.awaitEvents("outbox.event.order", 5)
	w.awaitStatus("source", `the outbox \"public.busy\" may have become messages twice`)
	w.acknowledge(1)
}

func TestForgottenSinkCopiesNumbersExactlyAgain(t *testing.T) {
	t.Parallel()
	const number, document = "12345678901234567890.123456789", `{"a": 12345678901234567890123}`
	w := newWorld(t)
	w.sql("copy", "CREATE TABLE amounts (id int PRIMARY KEY, n numeric, j jsonb)")
	for _, args := range [][]string{{"topic", "create", "amounts"}, {"produce", "amounts"}} {
		if _, errs, code := w.server.CLI(`{"id":1.0,"n":`+number+`,"j":`+document+"}\n", args...); code != 0 {
			t.Fatal(errs)
		}
	}
	sink := w.sink("amounts", settings{
		"value.converter.schemas.enable": "false",
		"table.name.format":              "amounts",
		"primary.key.mode":               "record_value",
		"primary.key.fields":             "id",
		"delete.enabled":                 "false",
	})
	for range 2 {
		if answer := w.call("PUT", "/amounts/config", sink); !strings.HasPrefix(answer, "201") || strings.Contains(answer, "warnings") {
			t.Fatal(answer)
		}
		w.awaitRows("copy", "SELECT n || ' ' || j FROM amounts", number+" "+document)
		w.must("DELETE", "/amounts?forget=true", nil)
		w.sql("copy", "DELETE FROM amounts")
	}
}

func TestOmittedFieldsOfAStoredEntry(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	client := redis.NewClient(&redis.Options{Addr: w.server.Address("redis")})
	defer client.Close()
	add := func() {
		w.check(client.XAdd(t.Context(), &redis.XAddArgs{Stream: "events", Values: []string{"body", `{"n":1}`, "trace", "a"}}).Err())
	}
	add()
	w.sql("copy", "CREATE TABLE events (n int)")
	w.must("PUT", "/sink/config", w.sink("events", settings{
		"insert.mode": "insert", "primary.key.mode": "none", "delete.enabled": "false", "table.name.format": "events",
		"value.converter.schemas.enable": "false", "stream.format": "stored",
	}))
	w.awaitStatus("sink", `without their field \"trace\"`)
	w.awaitNumbers("1")
	w.must("PATCH", "/sink/config", settings{"transforms": "drop", "transforms.drop.type": "DropHeaders", "transforms.drop.headers": "trace"})
	w.awaitStatus("sink", `"healthy":true`)
	add()
	w.awaitStatus("sink", `"records":2,`)
	w.awaitStatus("sink", `"healthy":true`)
}
