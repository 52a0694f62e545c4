package captured

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

const (
	declareViews = "CREATE STREAM views (note INT) WITH (KAFKA_TOPIC='views', VALUE_FORMAT='JSON', PARTITIONS=1, RETENTION_MS=-1);"
	selectSeen   = "SELECT v.note, t.n FROM views v LEFT JOIN %s t ON v.note = t.id"
)

// TestJoinsWaitForTheSource never flushes before it compares, because that would wait in place of the join.
func TestJoinsWaitForTheSource(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, harness.Reserve(t))
	for name, run := range map[string]func(*world){
		"after commits": eventsAfterCommits, "stopped source": stoppedSource, "snapshot": waitForSnapshot, "push query": waitingPushQuery,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, server, notesTable)
			w.startSource()
			w.run(declareViews + "CREATE TABLE notes WITH (PARTITIONS=2) FROM CONNECTOR shop TABLE 'public.notes'")
			if s := w.broker.Metadata.TopicOf("", "NOTES").Settings; s.Delete || !s.Compact {
				t.Error("retention would remove the rows that do not change")
			}
			run(w)
		})
	}
}

// commitAndView inserts a note, and sends an event from a client whose clock is behind. It returns the joined row.
func (w *world) commitAndView(id int) string {
	w.change(fmt.Sprintf("INSERT INTO notes VALUES (%d, %[1]d)", id))
	w.run(fmt.Sprintf("INSERT INTO views (ROWTIME, note) VALUES (UNIX_TIMESTAMP() - 60000, %d)", id))
	return fmt.Sprintf("%d|%[1]d", id)
}

func (w *world) awaitJoined(stream string, want ...string) {
	w.Helper()
	w.awaitWritten(strings.ToUpper(stream), record.Offset(len(want)))
	w.equal(stream, w.rows("SELECT * FROM "+stream), slices.Sorted(slices.Values(want)))
}

// awaitReason waits until the warning or the hold that health receives for the query of seen has a text.
func (w *world) awaitReason(text string) {
	w.Helper()
	harness.Eventually(w, func() error {
		for _, q := range w.engine.PersistentQueries(w.Context()) {
			if got := fmt.Sprint(q.Warning, q.Hold); q.Sink == "SEEN" && !strings.Contains(got, text) {
				return fmt.Errorf("the query reports %q, want %q", got, text)
			}
		}
		return nil
	})
}

func eventsAfterCommits(w *world) {
	const grouped = "SELECT id, MAX(n) AS n FROM notes GROUP BY id"
	w.run("CREATE TABLE highest AS " + grouped)
	tables := map[string]string{"seen": "notes", "computed": "highest", "nested": "(" + grouped + ")", "loaded": "notes"}
	for stream, table := range tables {
		w.run(fmt.Sprintf("SET 'polylog.join.table.first'='%t'; CREATE STREAM %s AS "+selectSeen, stream == "loaded", stream, table))
	}
	var want []string
	check := func() {
		for stream := range tables {
			w.awaitJoined(stream, want...)
		}
	}
	for id := 3; id < 9; id++ {
		w.change(fmt.Sprint("SET synchronous_commit = ", id%2 == 0)) // without it, the source gets the commit late
		want = append(want, w.commitAndView(id))
		check()
	}
	w.change("TRUNCATE notes")
	w.run("INSERT INTO views VALUES (1)")
	want = append(want, "1|null")
	check()
}

func stoppedSource(w *world) {
	w.run(fmt.Sprintf("CREATE STREAM seen AS "+selectSeen+"; FLUSH seen", "notes"))
	query := w.queryOf("notes").ID
	allow := func(connections bool) {
		_, err := w.server.Query(w.Context(), "postgres", fmt.Sprint("ALTER DATABASE ", w.name, " ALLOW_CONNECTIONS ", connections))
		w.check(err)
	}
	cutOff := func() {
		allow(false)
		w.change("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
	}
	var want []string
	for i, c := range []struct {
		reason       string
		stop, resume func()
	}{
		{`connector "shop" has the state PAUSED`, func() { w.setState("shop", rest.Paused) }, func() { w.setState("shop", rest.Running) }},
		{query + " is paused: RESUME it", func() { w.run("PAUSE " + query) }, func() { w.run("RESUME " + query) }},
		{"cannot follow its database", cutOff, func() { allow(true); w.restart() }},
	} {
		c.stop()
		want = append(want, w.commitAndView(10+i))
		w.awaitReason(c.reason)
		if i == 0 {
			w.refuses("FLUSH", "a join waits for the captured table NOTES", c.reason)
		}
		c.resume()
		w.awaitJoined("seen", want...)
	}

	// A second table over the topic is not captured, nor is a table without its query.
	w.setState("shop", rest.Paused)
	w.run("CREATE TABLE plain (id INT PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='NOTES', FORMAT='JSON')")
	w.run(fmt.Sprintf("CREATE STREAM prompt AS "+selectSeen+"; INSERT INTO views VALUES (1)", "plain"))
	w.awaitJoined("prompt", "1|1")
	w.awaitReason("PAUSED")
	w.run("TERMINATE " + query)
	w.awaitJoined("seen", append(want, "1|1")...)
}

// A snapshot waits for the transactions that write to its table.
func waitForSnapshot(w *world) {
	w.run(fmt.Sprintf("CREATE STREAM seen AS "+selectSeen+"; FLUSH seen", "notes"))
	w.change("BEGIN; UPDATE notes SET n = 7 WHERE id = 2")
	w.run("REFRESH notes; INSERT INTO views VALUES (2)")
	w.awaitReason("takes a snapshot")
	w.change("COMMIT")
	w.awaitJoined("seen", "2|7")
}

func waitingPushQuery(w *world) {
	w.run("FLUSH notes")
	w.setState("shop", rest.Paused)
	session := w.engine.NewSession(access.Principal{}, "")
	statement, err := session.Parse(fmt.Sprintf(selectSeen+" EMIT CHANGES LIMIT 1", "notes"))
	w.check(err)
	rows, err := session.Query(w.Context(), statement)
	w.check(err)
	defer rows.Close()
	w.contains("the warnings", fmt.Sprint(rows.Warnings), "a join waits for the captured table NOTES")
	w.commitAndView(3)
	w.setState("shop", rest.Running)
	if !rows.Next() || rows.Batch()[0].Values[1].Int != 3 {
		w.Errorf("got %v and the error %v, want the new note", rows.Batch(), rows.Err())
	}
}
