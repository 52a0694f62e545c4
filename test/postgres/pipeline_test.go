package postgres

import (
	"fmt"
	"strings"
	"testing"
)

// Values of all common types, unchanged TOAST values and changed keys arrive as they were.
func TestTypesRoundTrip(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	before := w.file("testdata/before.sql")
	w.sql("shop", before)
	w.sql("copy", before[:strings.Index(before, "INSERT INTO")])
	w.must("PUT", "/source/config", w.source("shop", settings{"varbit.handling.mode": "string"}))
	w.awaitStatus("source", "streaming")
	w.change()
	// The columns that are left out lose something in Debezium's mappings: NaN, zones, months or zeros at either end.
	lossy := map[string]string{
		"numbers":  "fixed,free",
		"texts":    "doc",
		"times":    "zoned,span",
		"others":   "composite",
		"arrays":   "frees",
		"toasted":  "",
		"defaults": "",
	}
	var topics []string
	for table := range lossy {
		topics = append(topics, "shop.public."+table)
	}
	w.must("PUT", "/sink/config", w.sink(strings.Join(topics, ","), nil))
	for table, columns := range lossy {
		query := fmt.Sprintf("SELECT to_jsonb(item) - '{%s}'::text[] FROM %s item ORDER BY id", columns, table)
		w.awaitRows("copy", query, w.sql("shop", query))
	}
}

func (w *world) change() {
	for line := range strings.Lines(w.file("testdata/changes.sql")) {
		w.sql("shop", line)
	}
}

func TestGuards(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const name = `"a""; DROP TABLE t; --"`
	w.sql("shop", "CREATE TABLE t (id int PRIMARY KEY, "+name+
		" int); INSERT INTO t VALUES (1, 1), (2, -1), (3, 3); CREATE TABLE "+name+" (n int)")
	for want, more := range map[string]settings{
		"no replica identity": nil, "password authentication failed": {"database.password": "wrong"},
		"would change the data": {"column.mask.with.5.chars": "public.t.id"}, "does not exist": {"publication.autocreate.mode": "disabled"},
	} {
		w.refuses("source", w.source("shop", more), want)
	}
	w.must("PUT", "/source/config", w.source("shop", settings{"table.include.list": "public.t"}))
	w.awaitStatus("source", "streaming")

	// A refused row becomes a dead letter, and its neighbours are written.
	w.sql("copy", "CREATE TABLE t (id int PRIMARY KEY, "+name+" int CHECK ("+name+" > 0))")
	w.must("PUT", "/sink/config", w.sink("shop.public.t", settings{
		"quote.identifiers": "true",
		"schema.evolution":  "basic",
		"errors.tolerance":  "all",
	}))
	w.awaitRows("copy", "TABLE t ORDER BY id", "1|1\n3|3")
	w.sql("shop", "ALTER TABLE t ADD more text; INSERT INTO t VALUES (4, 4, 'new')")
	w.awaitRows("copy", "SELECT more FROM t WHERE id = 4", "new")

	// A table that is added later is published and read.
	w.sql("shop", "ALTER TABLE "+name+" ADD PRIMARY KEY (n); INSERT INTO "+name+" VALUES (7)")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitEvents(`^shop\.public\.a_`, 1)

	// A slot that someone has moved or dropped fails the connector.
	w.must("PUT", "/source/pause", nil)
	w.awaitRows("shop", "SELECT active FROM pg_replication_slots", "f")
	w.sql("shop", "INSERT INTO t VALUES (5, 5)")
	w.sql("shop", "SELECT pg_replication_slot_advance('shop', pg_current_wal_lsn())")
	w.must("PUT", "/source/resume", nil)
	w.awaitStatus("source", "ahead of the connector's position")
	w.sql("shop", "SELECT pg_drop_replication_slot('shop')")
	w.awaitStatus("source", "FAILED")
	w.must("POST", "/source/restart?includeTasks=true", nil)
	w.awaitStatus("source", "no longer exists")
}
