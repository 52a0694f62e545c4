package postgres

import (
	"flag"
	"fmt"
	"strings"
	"testing"
)

var rounds = flag.Int("rounds", 400, "the number of transactions in each phase of TestCopiesFollowTheSourcesOrder")

var linkedTables = []string{"customer", "purchase", "line", "category"}

// linked is a schema with the tables of testdata/linked.sql, its source, and its sink.
type linked struct {
	*world
	name     string
	cascades bool
	marks    int
}

// newLinked starts the source, whose snapshot has children before their parents.
func newLinked(w *world, name, actions string) *linked {
	l := &linked{world: w, name: name, cascades: strings.Contains(actions, "CASCADE")}
	w.both("CREATE SCHEMA " + name + "; SET search_path = " + name +
		"; " + strings.ReplaceAll(w.file("testdata/linked.sql"), "ACTIONS", actions))
	l.run(w.file("testdata/linked_changes.sql"))
	l.run(`INSERT INTO customer VALUES (1, 'first'); INSERT INTO purchase SELECT n, 1 FROM generate_series(1, 40) n;
		INSERT INTO line SELECT n, n / 3 FROM generate_series(3, 120) n; INSERT INTO category SELECT n, nullif(n + 1, 41) FROM generate_series(1, 40) n`)
	config := w.source(name, settings{"schema.include.list": name, "topic.creation.default.partitions": "3"})
	w.must("PUT", "/"+name+"/config", config)
	w.awaitStatus(name, "streaming")
	return l
}

func (l *linked) run(sql string) {
	l.Helper()
	l.sql("shop", "SET search_path = "+l.name+"; "+sql)
}

func (l *linked) play(seed int) {
	l.Helper()
	conn, err := l.db.Connect(l.Context(), "shop")
	l.check(err)
	defer conn.Close()
	for _, sql := range []string{"SET search_path = " + l.name, fmt.Sprintf("CALL play(0.%d, %d, %t)", seed, *rounds, l.cascades)} {
		l.check(conn.Run(l.Context(), sql))
	}
}

// awaitCaptured waits until the topics have all changes, or are about to.
func (l *linked) awaitCaptured() {
	l.Helper()
	l.marks++
	l.run(fmt.Sprintf("INSERT INTO done VALUES (%d)", l.marks))
	l.awaitEvents("^"+l.name+`\..*\.done$`, l.marks)
}

func (l *linked) startSink(batchSize string) {
	l.must("PUT", "/"+l.name+"sink/config", l.sink("", settings{
		"topics.regex": l.name + `\..*`, "table.name.format": l.name + ".${topic}", "batch.size": batchSize, "transforms": "table",
		"transforms.table.type": "RegexRouter", "transforms.table.regex": `.*\.(.*)`, "transforms.table.replacement": "$1",
	}))
}

func (l *linked) awaitEqual() {
	l.Helper()
	l.awaitCaptured()
	l.awaitStatus(l.name+"sink", `"lag":0`)
	for _, table := range linkedTables {
		l.awaitCopies(l.name + "." + table)
	}
	l.awaitStatus(l.name+"sink", `"healthy":true`)
}

// The topics have several partitions in several shards, and the backlogs are far longer than a batch.
func TestCopiesFollowTheSourcesOrder(t *testing.T) {
	t.Parallel()
	shared := newWorld(t, "--data-shards", "3")
	for name, actions := range map[string]string{"plain": "", "cascading": "ON DELETE CASCADE ON UPDATE CASCADE"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLinked(&world{t, shared.server, shared.db}, name, actions)
			l.play(3 * *firstSeed)
			l.awaitCaptured()
			l.startSink("20")
			l.awaitEqual()

			l.play(3**firstSeed + 1) // while the sink runs
			l.awaitEqual()

			// One transaction, which exceeds a batch, replaces all rows.
			l.must("PUT", "/"+name+"sink/stop", nil)
			if !l.cascades {
				l.run("DELETE FROM line; DELETE FROM purchase")
			}
			l.run(`DELETE FROM customer; DELETE FROM category; INSERT INTO customer VALUES (1, 'first'); INSERT INTO purchase SELECT n, 1 FROM generate_series(1, 60) n;
				INSERT INTO line SELECT n, n / 3 FROM generate_series(3, 180) n`)
			l.play(3**firstSeed + 2)
			l.awaitCaptured()
			l.must("PUT", "/"+name+"sink/resume", nil)
			l.awaitEqual()
		})
	}
}
