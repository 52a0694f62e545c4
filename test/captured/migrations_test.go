package captured

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

const replaceNotes = "CREATE OR REPLACE TABLE notes FROM CONNECTOR shop TABLE 'public.notes'"

// TestAdvice follows the advice of errors and warnings about migrations and missing rows.
func TestAdvice(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, harness.Reserve(t))
	for name, run := range map[string]func(*world){
		"unused columns": unusedColumnsChange, "used column": usedColumnChanges, "stale rows": staleRows, "NULL groups": nullGroups,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, server, "CREATE TABLE notes (id int PRIMARY KEY, n int, size int, kind int); INSERT INTO notes VALUES (1, 1, 1, 1), (2, 2, 2, 2)")
			w.startSource()
			w.run(declareViews + replaceNotes)
			run(w)
		})
	}
	t.Run("wider decimal", func(t *testing.T) {
		t.Parallel()
		widerDecimal(newSite(newJudge(t, server, "CREATE TABLE notes (id int PRIMARY KEY, price numeric(10, 2), n int); INSERT INTO notes VALUES (1, 1.25, 1)")))
	})
}

// warningsOf returns the warnings with which a query starts.
func (w *world) warningsOf(query string) []string {
	w.Helper()
	session := w.engine.NewSession(access.Principal{}, "")
	statement, err := session.Parse(query)
	w.check(err)
	rows, err := session.Query(w.Context(), statement)
	w.check(err)
	defer rows.Close()
	return rows.Warnings
}

func unusedColumnsChange(w *world) {
	w.run("CREATE TABLE copy AS SELECT * FROM notes")
	tables := map[string]string{"seen": "notes", "copied": "copy", "nested": "(SELECT * FROM notes WHERE n > 0)"}
	for stream, table := range tables {
		w.run(fmt.Sprintf("CREATE STREAM %s AS "+selectSeen+"; FLUSH %[1]s", stream, table))
	}
	var want []string
	for i, migration := range []string{"DROP size", "ALTER kind TYPE text USING 'text'"} {
		w.change("ALTER TABLE notes " + migration)
		w.refuses("FLUSH notes", "CREATE OR REPLACE")
		want = append(want, w.commitAndView(10+i), "1|1")
		w.run("INSERT INTO views VALUES (1);" + replaceNotes)
		for stream := range tables {
			w.awaitJoined(stream, want...)
		}
	}
}

func usedColumnChanges(w *world) {
	const rename = "ALTER TABLE notes RENAME n TO m"
	w.run(fmt.Sprintf("CREATE STREAM seen AS "+selectSeen+"; INSERT INTO views VALUES (1); FLUSH seen", "notes"))
	w.change(rename)
	w.refuses("FLUSH notes", "CREATE OR REPLACE")
	waiting, terminate := w.commitAndView(3), "TERMINATE "+w.queryOf("seen").ID
	w.refuses(replaceNotes, "restore the columns", "stop the producers", "FLUSH SEEN, "+terminate)

	w.change("ALTER TABLE notes RENAME m TO n")
	w.run("RESUME " + w.queryOf("notes").ID + "; FLUSH seen;" + terminate)
	w.change(rename)
	replaced := w.run(replaceNotes + "; CREATE OR REPLACE STREAM seen AS SELECT v.note, t.m AS n FROM views v LEFT JOIN notes t ON v.note = t.id")
	w.contains("the warnings", fmt.Sprint(replaced.Warnings), "skips any records")
	w.awaitJoined("seen", "1|1", waiting, w.commitAndView(4))
}

func staleRows(w *world) {
	w.run("CREATE TABLE copy AS SELECT id, n FROM notes; FLUSH copy")
	queries := []string{"SELECT * FROM notes", "SELECT * FROM copy WHERE id = 1", "SELECT COUNT(*) FROM copy"}
	w.change("ALTER TABLE notes DROP size")
	w.refuses("FLUSH notes", "has failed")
	for _, query := range queries {
		w.contains(query, fmt.Sprint(w.warningsOf(query)), "out of date", "no column SIZE")
	}
	w.run(replaceNotes + "; FLUSH copy")
	for _, query := range queries {
		w.equal(query, w.warningsOf(query), nil)
	}
	w.run("PAUSE " + w.queryOf("copy").ID)
	w.setState("shop", rest.Paused)
	w.contains("the warnings", fmt.Sprint(w.warningsOf("SELECT * FROM copy")), "is paused", `"shop" has the state PAUSED`)
}

func nullGroups(w *world) {
	const group = "CREATE OR REPLACE TABLE kinds AS SELECT n, %s AS kind, COUNT(*) AS c FROM notes GROUP BY n, %[1]s;"
	w.run(fmt.Sprintf(group, "kind") + "CREATE TABLE sums AS SELECT n, SUM(c) AS c FROM kinds GROUP BY n")
	check := func(change string, missing int) {
		w.Helper()
		w.change(change)
		for _, got := range [][]string{
			w.run("FLUSH sums").Warnings,
			w.warningsOf("SELECT * FROM kinds"),
			w.warningsOf("SELECT MAX(c) FROM sums"),
		} {
			if missing == 0 {
				w.equal(change, got, nil)
			} else {
				w.contains(change, fmt.Sprint(got), fmt.Sprintf("KINDS leaves out %d of", missing), "COALESCE")
			}
		}
	}
	check("UPDATE notes SET kind = NULL", 2)
	check("UPDATE notes SET size = 7", 2)
	check("DELETE FROM notes WHERE id = 1", 1)
	check("UPDATE notes SET kind = 1", 0)
	check("UPDATE notes SET kind = NULL", 1)
	w.run(fmt.Sprintf(group, "COALESCE(kind, 0)"))
	check("INSERT INTO notes VALUES (3, 2)", 0)
	w.equal("the groups", w.rows("SELECT * FROM kinds WHERE c > 0"), []string{"2|0|2"})
}

func widerDecimal(s *site) {
	const allow = "schema config %s-value --compatibility NONE"
	s.request("PUT "+connectorsPath+"shop/config", s.sourceConfig(), nil)
	s.run(declareViews + "CREATE TABLE notes WITH (FORMAT='AVRO') FROM CONNECTOR shop TABLE 'public.notes';" +
		fmt.Sprintf("CREATE TABLE prices AS SELECT id, price FROM notes; CREATE STREAM seen AS "+selectSeen+"; FLUSH prices", "notes"))
	s.change("ALTER TABLE notes ALTER price TYPE numeric(12, 3); UPDATE notes SET price = 1.234, n = 7")
	_, err := s.try("INSERT INTO views VALUES (1);" + replaceNotes)
	s.contains("the error", fmt.Sprint(err), fmt.Sprintf(allow, "NOTES"))
	s.command(fmt.Sprintf(allow, "NOTES"))
	s.contains("the warnings", fmt.Sprint(s.run(replaceNotes).Warnings), fmt.Sprintf(allow, "PRICES"), "REFRESH PRICES")
	s.command(fmt.Sprintf(allow, "PRICES"))
	s.run("REFRESH prices; FLUSH prices; FLUSH seen")
	s.equal("the table", s.rows("SELECT * FROM prices"), []string{"1|1.234"})
	s.equal("the stream", s.rows("SELECT * FROM seen"), []string{"1|7"})
}
