package postgres

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

var (
	firstSeed = flag.Int("seed", 1, "the first seed of TestRandomMigrations")
	seeds     = flag.Int("seeds", 4, "the number of seeds of TestRandomMigrations")
	sinkJars  = flag.String("debezium-sink", "", "a folder with the jars of testdata/sink/pom.xml; see make debezium-sink")
)

// Random changes and migrations run through the source and the sink. The tables end equal, or a connector has
// named the cause, and they end equal once the test has followed its advice.
func TestRandomMigrations(t *testing.T) {
	t.Parallel()
	for version, open := range map[string]func(*testing.T) *world{
		"installed": func(t *testing.T) *world { return newWorld(t) },
		"18":        newWorldOn18,
	} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			w := open(t)
			for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
				h := newHistory(w, seed, "copy")
				h.start()
				h.play()
				h.finish()
				w.must("DELETE", "/"+h.name+"?forget=true", nil)
				w.must("DELETE", "/"+h.name+"sink?forget=true", nil)
				w.awaitRows("shop", "SELECT count(pg_drop_replication_slot('"+h.name+"'))", "1")
			}
		})
	}
}

// Wherever Debezium's sink ends equal, ours does so without help.
func TestMigrationsBesideTheirSink(t *testing.T) {
	if *sinkJars == "" {
		t.Skip("make debezium-sink runs this test")
	}
	w := newWorld(t)
	w.sql("postgres", "CREATE DATABASE theirs")
	var histories []*history
	configs := map[string]settings{}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		h := newHistory(w, seed, "copy", "theirs")
		h.start()
		histories, configs[h.name] = append(histories, h), h.sinkOf("theirs")
		configs[h.name]["value.converter.replace.null.with.default"] = "false"
		configs[h.name]["value.converter"] = "org.apache.kafka.connect.json.JsonConverter"
	}
	worker := w.startWorker(w.server, *sinkJars, configs)
	matched := 0
	for _, h := range histories {
		theirStatus := func() string { return request("GET", worker+"/connectors/"+h.name+"/status", nil) }
		h.awaitFirstRow("theirs", theirStatus)
		h.play()
		status := h.awaitEnd("theirs", theirStatus)
		theirs := status == "" && h.difference("theirs") == ""
		ours := h.finish()
		t.Logf("seed %d: Debezium's copy is equal: %t, ours without help: %t; %.300s", h.seed, theirs, ours, status)
		if theirs && !ours {
			t.Errorf("only Debezium's copy is equal after:\n%s", h)
		} else if theirs {
			matched++
		}
	}
	if matched == 0 {
		t.Error("Debezium's sink has ended equal for no seed, so nothing was compared")
	}
}

// history is one seed's tables, in a schema of their own, and what happens to them.
type history struct {
	*world
	seed   int
	name   string
	random *rand.Rand
	// copies are the databases that the sinks write.
	copies  []string
	columns []*column
	lastID  int
	log     []string
	// late has the migrations that the copies still lack. hidden says that old rows got a value without events.
	late   []string
	hidden bool
}

// column is a column of the table item. The values are SQL for a number n.
type column struct{ name, value, widerType, widerValue string }

var historyTables = []string{"item", "line", "node"}

func newHistory(w *world, seed int, copies ...string) *history {
	return &history{
		world:  w,
		seed:   seed,
		name:   fmt.Sprint("seed", seed),
		random: rand.New(rand.NewPCG(uint64(seed), 0)),
		copies: copies,
		columns: []*column{
			{"day", "date '2020-01-01' + n", "timestamp", "timestamp '2020-01-01' + n * interval '61 minutes 1 second'"},
			{"ratio", "n / 7.0", "float8", "n / 7.0"},
			{"amount", "n", "bigint", "n::bigint << 33"},
			{"price", "n / 7.0", "numeric(14, 5)", "n + 1 / 7.0"},
			{"seen", "timestamp '2020-01-01' + n * interval '1 ms'", "timestamp(6)", "timestamp '2020-01-01 00:00:00.000001' + n * interval '1 ms'"},
			{"label", "n::text", "text", "repeat(n::text, 9)"},
		},
	}
}

func (h *history) String() string { return strings.Join(h.log, ";\n") }

func (h *history) run(database, format string, args ...any) {
	h.Helper()
	sql := fmt.Sprintf(format, args...)
	h.log = append(h.log, "/* "+database+" */ "+sql)
	h.sql(database, "SET search_path = "+h.name+";"+sql)
}

func (h *history) sinkOf(database string) settings {
	return h.sink(h.name+"."+h.name+"."+strings.Join(historyTables, ","+h.name+"."+h.name+"."), settings{
		"connection.url": fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/%s", h.db.Port, database), "table.name.format": h.name + ".${source.table}",
		"schema.evolution": "basic", "batch.size": fmt.Sprint([]int{7, 500, 3000}[h.seed%3]),
	})
}

// start creates the tables and the connectors. Only the copies of odd seeds have a foreign key between two tables.
func (h *history) start() {
	for _, database := range append([]string{"shop"}, h.copies...) {
		h.run(database, `CREATE SCHEMA %s; CREATE TABLE item (id int PRIMARY KEY, day date, ratio real, amount int NOT NULL, price numeric(8, 2), seen timestamp(3), label varchar(8) NOT NULL);
			CREATE TABLE line (id int PRIMARY KEY, up int); CREATE TABLE node (id int PRIMARY KEY, up int REFERENCES node ON DELETE CASCADE)`, h.name)
		if database == "shop" || h.seed%2 == 1 {
			h.run(database, "ALTER TABLE line ADD FOREIGN KEY (up) REFERENCES item ON DELETE CASCADE")
		}
	}
	h.insertItem(h.nextID())
	h.run("shop", "INSERT INTO line VALUES (0); INSERT INTO node VALUES (0)")
	h.must("PUT", "/"+h.name+"/config", h.source(h.name, settings{"schema.include.list": h.name}))
	h.awaitStatus(h.name, "streaming")
	h.must("PUT", "/"+h.name+"sink/config", h.sinkOf("copy"))
}

func (h *history) nextID() int {
	h.lastID++
	return h.lastID
}

func (h *history) insertItem(id int) {
	names, values := "id", fmt.Sprint(id)
	for _, c := range h.columns {
		names, values = names+", "+c.name, values+", "+c.value
	}
	h.run("shop", "INSERT INTO item (%s) SELECT %s FROM (VALUES (%d)) v (n)", names, values, 1+7*h.random.IntN(999))
}

// pick returns SQL for the id of one of a table's rows, or NULL. Rows with ids below 1 stay as they are.
func (h *history) pick(table string) string {
	return fmt.Sprintf("(SELECT id FROM %s WHERE id > 0 ORDER BY md5(id || ' %d') LIMIT 1)", table, h.random.Uint32())
}

// play ends with the row -1000 in every table.
func (h *history) play() {
	for range 8 {
		var changes []string
		for range 2 {
			h.insertItem(h.nextID())
		}
		for range 1 + h.random.IntN(12) {
			changes = append(changes, h.change())
		}
		h.run("shop", "%s", strings.Join(changes, "; "))
		h.migrate()
	}
	h.insertItem(-1000)
	h.run("shop", "INSERT INTO line VALUES (-1000); INSERT INTO node VALUES (-1000)")
}

func (h *history) change() string {
	switch c := h.columns[h.random.IntN(len(h.columns))]; h.random.IntN(10) {
	case 0:
		return fmt.Sprintf("UPDATE item SET %s = %s FROM (VALUES (%d)) v (n) WHERE id = %s", c.name, c.value, h.random.IntN(999), h.pick("item"))
	case 1:
		return "DELETE FROM item WHERE id = " + h.pick("item")
	case 2, 3:
		return fmt.Sprintf("INSERT INTO line VALUES (%d, %s)", h.nextID(), h.pick("item"))
	case 4:
		return fmt.Sprintf("UPDATE line SET up = %s WHERE id = %s", h.pick("item"), h.pick("line"))
	case 5: // the children of a node are moved, and the node is deleted
		return fmt.Sprintf("UPDATE node SET up = 0 WHERE up = %s; DELETE FROM node WHERE id = %[1]s", h.pick("node"))
	case 6:
		return "DELETE FROM node WHERE id = " + h.pick("node")
	}
	return fmt.Sprintf("INSERT INTO node VALUES (%d, %s), (%d, %[1]d), (%[4]d, %[3]d)", h.nextID(), h.pick("node"), h.nextID(), h.nextID())
}

// migrate alters item. The seeds that 3 or 4 divides also have migrations that need a user's help.
func (h *history) migrate() {
	i := h.random.IntN(len(h.columns))
	c, added := h.columns[i], fmt.Sprint("added", h.nextID())
	switch choice := h.random.IntN(6); {
	case choice < 3 && c.widerType != "":
		widen := fmt.Sprintf("ALTER TABLE item ALTER %s TYPE %s", c.name, c.widerType)
		if h.seed%3 == 0 && choice < 2 {
			h.late = append(h.late, widen)
		} else {
			for _, database := range h.copies {
				h.run(database, "%s", widen)
			}
		}
		h.run("shop", "%s", widen)
		c.value, c.widerType = c.widerValue, ""
		h.insertItem(-h.nextID())
	case choice == 3 && len(h.columns) > 3:
		h.run("shop", "ALTER TABLE item DROP %s", c.name)
		h.columns = slices.Delete(h.columns, i, i+1)
	case choice == 4 && h.seed%4 == 0:
		h.run("shop", "ALTER TABLE item ADD %s int NOT NULL DEFAULT 3; ALTER TABLE item ALTER %[1]s DROP DEFAULT", added)
		h.columns, h.hidden = append(h.columns, &column{name: added, value: "n"}), true
		h.insertItem(h.nextID())
		h.awaitStatus(h.name, `\"`+added+`\" was added`)
	default:
		kind := [][2]string{
			{"text NOT NULL DEFAULT 'NO'", "n::text"},
			{"int NOT NULL DEFAULT 7", "n"},
			{"bool NOT NULL DEFAULT true", "n > 500"},
			{"int", "n"},
		}[h.random.IntN(4)]
		h.run("shop", "ALTER TABLE item ADD %s %s", added, kind[0])
		h.columns = append(h.columns, &column{name: added, value: kind[1]})
	}
}

// awaitFirstRow waits longer than harness.Eventually, because a worker can take minutes to start on a busy machine.
func (h *history) awaitFirstRow(database string, status func() string) {
	limit, tick := time.After(10*time.Minute), time.Tick(5*time.Second)
	for h.sql(database, "SELECT count(*) FROM "+h.name+".item") == "0" {
		select {
		case <-limit:
			h.Fatalf("seed %d: no row reaches %s: %s", h.seed, database, status())
		case <-tick:
		}
		if now := status(); strings.Contains(now, "FAILED") {
			h.Fatalf("seed %d: %s", h.seed, now)
		}
	}
}

// awaitEnd waits until a copy has the last rows, and returns "", or until its sink has failed, and returns the status.
func (h *history) awaitEnd(database string, status func() string) (failure string) {
	h.Helper()
	query := fmt.Sprintf("SELECT count(*) FROM %s.item, %[1]s.line, %[1]s.node WHERE (item.id, line.id, node.id) = (-1000, -1000, -1000)", h.name)
	harness.Eventually(h, func() error {
		if h.sql(database, query) == "1" {
			return nil
		}
		now := status()
		if !strings.Contains(now, "FAILED") {
			return fmt.Errorf("seed %d: the last rows do not reach %s: %s\n%s", h.seed, database, now, h)
		}
		failure = now
		return nil
	})
	return failure
}

// difference compares a copy with the source, in the source's columns and types.
func (h *history) difference(database string) string {
	for _, table := range historyTables {
		query := "TABLE " + h.name + "." + table + " ORDER BY id"
		if table == "item" {
			names := "id"
			for _, c := range h.columns {
				names += ", " + c.name
			}
			query = "SELECT " + names + " FROM " + h.name + ".item ORDER BY id"
		}
		got, err := h.try(database, query)
		if want := h.sql("shop", query); got != want {
			return fmt.Sprintf("%s gives\n%s (%v)\ninstead of\n%s", query, got, err, want)
		}
	}
	return ""
}

// finish follows the connectors' advice until our copy is equal, and reports whether it needed none.
func (h *history) finish() (unaided bool) {
	sink := "/" + h.name + "sink"
	status := func() string { return h.call("GET", sink+"/status", nil) }
	failure := h.awaitEnd("copy", status)
	if failure != "" &&
		(h.late == nil ||
			!strings.Contains(failure, "would round") && !strings.Contains(failure, "out of range") && !strings.Contains(failure, "too long")) {
		h.Fatalf("seed %d: the sink has failed: %s\n%s", h.seed, failure, h)
	}
	for _, widen := range h.late {
		h.run("copy", "%s", widen)
	}
	if failure != "" {
		h.must("POST", sink+"/restart", nil)
		if again := h.awaitEnd("copy", status); again != "" {
			h.Fatalf("seed %d: the sink has failed again: %s\n%s", h.seed, again, h)
		}
	}
	difference := h.difference("copy")
	if difference != "" && !h.hidden {
		h.Fatalf("seed %d: %s\nafter:\n%s", h.seed, difference, h)
	} else if difference != "" {
		h.must("POST", "/"+h.name+"/snapshot", settings{"table": h.name + ".item"})
		harness.Eventually(h, func() error {
			if now := h.difference("copy"); now != "" {
				return fmt.Errorf("seed %d, after a snapshot: %s\n%s", h.seed, now, status())
			}
			return nil
		})
	}
	h.Logf("seed %d: %d statements; the sink has stopped: %t; a snapshot was needed: %t", h.seed, len(h.log), failure != "", difference != "")
	return failure == "" && difference == ""
}
