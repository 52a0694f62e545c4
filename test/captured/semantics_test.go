package captured

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/access"
)

const (
	ordersTable = `CREATE TYPE mood AS ENUM ('sad', 'happy');
CREATE TABLE orders (id int PRIMARY KEY, customer int, status text, total numeric(5, 2), code char(3), mood mood, placed timestamp);
INSERT INTO orders VALUES (1, 1, 'paid', 999.99, 'a', 'sad', '2024-01-01 00:00:00.0005'), (2, 1, NULL, 10.75, 'ab', 'happy', NULL),
  (3, 2, 'Open', NULL, NULL, NULL, NULL), (4, NULL, 'open', 5, 'a', 'sad', NULL);
CREATE TABLE names (id int PRIMARY KEY, name text COLLATE "en-x-icu", price numeric, doc jsonb);
CREATE TABLE zeros (id int PRIMARY KEY, x float8);
INSERT INTO zeros VALUES (1, '-0'), (2, 1.5)`
	captureOrders = "CREATE OR REPLACE TABLE orders FROM CONNECTOR shop TABLE 'public.orders'"
	withPostgres  = " WITH (SEMANTICS='postgres', FORMAT='AVRO')"
	spent         = "SELECT customer, SUM(total) AS total FROM orders GROUP BY customer"
)

// TestSemantics has the cases that the generated queries do not reach.
func TestSemantics(t *testing.T) {
	t.Parallel()
	server := startOracle(t)
	for name, run := range map[string]func(*world){
		"standard": standardWarns, "remaining": postgresWarns, "stored": storedSemantics, "zeros": signOfZero,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, server, ordersTable)
			w.startSource()
			run(w)
		})
	}
}

// warnsOf checks that each query warns of a difference with the given words, or of none if they are empty.
func (w *world) warnsOf(cases map[string]string) {
	w.Helper()
	for query, words := range cases {
		_, warnings, err := w.ours(query)
		w.check(err)
		if warns(warnings) != (words != "") || !strings.Contains(fmt.Sprint(warnings), words) {
			w.Errorf("%s: got the warnings %q instead of %q", query, warnings, words)
		}
	}
}

// answersAs compares a query with one of PostgreSQL, and requires that it does not warn.
func (w *world) answersAs(query, theirs string) {
	w.Helper()
	w.warnsOf(map[string]string{query: ""})
	got, _, err := w.ours(query)
	w.check(err)
	want, err := w.theirs(theirs)
	w.check(err)
	w.same(query, got, want, false)
}

func standardWarns(w *world) {
	w.run(captureOrders + "; FLUSH orders")
	const notPaid = "SELECT id FROM orders WHERE status NOT IN ('paid')"
	w.warnsOf(map[string]string{
		notPaid:                            "a comparison with NULL is false instead of NULL. For PostgreSQL's rules, declare the captured tables WITH (SEMANTICS='postgres')",
		"SELECT 'a' || status FROM orders": "|| skips NULL",
		"SELECT CAST(10.75 AS INTEGER) FROM orders":                                                      "a CAST of a number",
		"SELECT AVG(total) FROM orders":                                                                  "SUM and AVG of no values",
		"SELECT id FROM orders ORDER BY total DESC":                                                      "DESC sorts NULL last",
		"SELECT LOG(id) FROM orders":                                                                     "LOG is not known",
		"SELECT LCASE(status), COUNT(*) FILTER (WHERE id > 1) FROM orders GROUP BY id + 1, 1":            "a group stays",
		"SELECT id + 1, LCASE(status), id = 1 IS TRUE FROM orders WHERE status IN ('paid') OR total > 5": "",
	})
	w.equal("the standard answer", w.rows(notPaid), []string{"2", "3", "4"})
	w.contains("CREATE", fmt.Sprint(w.run("CREATE TABLE spent AS "+spent).Warnings), "GROUP BY leaves out", "a group stays")
	w.contains("SET", w.run("SET 'polylog.semantics'='postgres'; EXPLAIN "+notPaid).Answer.(*sql.Query).PlanText, "with postgres semantics")

	w.run(captureOrders + " WITH (SEMANTICS='postgres'); FLUSH orders")
	w.answersAs(notPaid, notPaid)
	w.refuses("CREATE OR REPLACE TABLE spent AS "+spent, "drop the table")
	w.refuses("CREATE OR REPLACE TABLE spent WITH (SEMANTICS='postgres', REBUILD=false) AS "+spent, "cannot change the semantics")
}

func postgresWarns(w *world) {
	w.contains("the capture", fmt.Sprint(w.run(captureOrders+withPostgres).Warnings), "The times in PLACED lose")
	w.run("CREATE TABLE names (id INT, name STRING, price DECIMAL(20, 8), doc STRING) FROM CONNECTOR shop TABLE 'public.names'" + withPostgres)
	w.run("CREATE TABLE moods AS SELECT id, mood, 1.0 / id AS share FROM orders; FLUSH moods")
	w.run("CREATE TABLE old WITH (SEMANTICS='standard') AS SELECT id, total FROM orders")
	w.warnsOf(map[string]string{
		"SELECT MAX(name) FROM names":                         "the database's collation",
		"SELECT doc->>0 FROM names":                           "element 0",
		"SELECT upper(name) FROM names":                       "upper and lower case",
		"SELECT price::text FROM names":                       "all the digits",
		"SELECT share / 3 FROM moods":                         "all the digits",
		"SELECT id FROM moods ORDER BY mood":                  "labels of an enum",
		"SELECT id FROM orders WHERE placed > '2024-01-01'":   "below a millisecond",
		"SELECT id FROM orders WHERE code = status":           "padding",
		"SELECT CAST(status AS VARCHAR(2)) FROM orders":       "does not shorten",
		"SELECT INITCAP(status) FROM orders":                  "INITCAP is not known",
		"SELECT id FROM names WHERE name = 'a' AND price > 1": "",
	})
	newer := w.run("CREATE TABLE newer WITH (SEMANTICS='postgres') AS SELECT * FROM old")
	w.contains("a standard source", fmt.Sprint(newer.Warnings), "OLD is computed with other")
	const exact = "SELECT id, code || '.' FROM orders WHERE placed >= '2024-01-01' OR code = 'ab' OR mood = 'sad'"
	w.answersAs(exact, exact)

	_, _, err := w.ours("SELECT 1 / (id - 2) FROM orders")
	w.contains("a one-off query", fmt.Sprint(err), "division by zero")
	w.run("CREATE TABLE ratio AS SELECT SUM(10 / (id - 2)) AS s FROM orders; FLUSH ratio")
	_, warnings, _ := w.ours("SELECT s FROM ratio")
	w.contains("a persistent query", fmt.Sprint(warnings), "1 computations have failed")
	w.change("UPDATE orders SET customer = 0; UPDATE orders SET customer = id")
	w.run("FLUSH orders")
	const afterZero = "SELECT SUM(12 / customer) FROM orders"
	w.answersAs(afterZero, afterZero)
	w.refuses("CREATE TABLE recent AS SELECT id, total FROM orders WHERE placed >= FROM_UNIXTIME(UNIX_TIMESTAMP()) - INTERVAL '30 days'",
		"changes with time", "WINDOW")
	w.refuses("CREATE TABLE spent WITH (KEY_FORMAT='KAFKA') AS "+spent, "can be NULL")
}

// storedSemantics gives each table other semantics than its statement would now inherit.
// signOfZero: a query either prints -0 as PostgreSQL does, or warns. Without a text, the sign does not matter.
func signOfZero(w *world) {
	w.run("CREATE TABLE zeros FROM CONNECTOR shop TABLE 'public.zeros'" + withPostgres + "; FLUSH zeros")
	w.run("CREATE TABLE counts AS SELECT x, COUNT(*) AS n FROM zeros GROUP BY x; FLUSH counts")
	for _, query := range []string{
		"SELECT x::text FROM zeros GROUP BY x",
		"SELECT x::text FROM counts",
		"SELECT '' || x FROM (SELECT DISTINCT x FROM zeros) d",
		"SELECT a.x::text FROM zeros a JOIN (SELECT x FROM zeros) b ON a.x = b.x",
		"SELECT MIN(x)::text FROM zeros",
		"SELECT SUM(x)::text FROM zeros WHERE id = 1",
	} {
		w.warnsOf(map[string]string{query: "-0 becomes 0"})
	}
	for _, query := range []string{
		"SELECT x::text FROM zeros",
		"SELECT x + 1 FROM zeros GROUP BY x",
		"SELECT x::text FROM (SELECT a.x FROM zeros a JOIN (SELECT id FROM zeros) b ON a.id = b.id) j",
		"SELECT COUNT(x)::text FROM zeros",
		"SELECT GREATEST(x, x)::text FROM zeros",
		"SELECT MAX(x) - MIN(x) FROM zeros",
	} {
		w.answersAs(query, query)
	}
}

func storedSemantics(w *world) {
	w.run(captureOrders + " WITH (FORMAT='AVRO'); CREATE TABLE kept AS SELECT id, 'a' || status AS s FROM orders")
	w.run(captureOrders + withPostgres + "; CREATE TABLE spent AS " + spent + "; CREATE TABLE ended AS " + spent)
	const none = "SELECT COUNT(*) AS n, SUM(total) AS total FROM orders WHERE id < 0"
	w.run("CREATE TABLE nothing AS " + none)
	w.run("TERMINATE " + w.queryOf("ended").ID)
	check := func() {
		w.Helper()
		w.run("FLUSH spent; FLUSH kept; FLUSH nothing")
		w.answersAs("SELECT n, total FROM nothing", none)
		w.answersAs("SELECT * FROM spent", spent)
		w.equal("the standard table", w.rows("SELECT s FROM kept WHERE id = 2"), []string{"a"})
		w.warnsOf(map[string]string{"SELECT MAX(mood) FROM orders": "labels of an enum"})
		if ended := w.run("DESCRIBE ended").Answer.(*sql.Relation); ended.Semantics != "postgres" || ended.KeyFormat.Unwrapped {
			w.Errorf("the table without a query is %+v", ended.Relation)
		}
	}
	w.run("REFRESH kept; REFRESH orders; REFRESH spent; REFRESH nothing")
	w.change("DELETE FROM orders WHERE id = 3")
	check()

	exported, err := w.engine.Export("")
	w.check(err)
	w.fs = vfs.NewMem()
	w.restart()
	w.run("CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='ENDED', VALUE_FORMAT='JSON', PARTITIONS=1); DROP STREAM s") // creates the topic
	for _, x := range exported {
		w.check(w.engine.NewSession(access.Principal{}, "").Import(w.Context(), x, access.Principal{}))
	}
	w.startSource()
	check()

	w.run(captureOrders + " WITH (SEMANTICS='standard'); REFRESH spent")
	check()
}
