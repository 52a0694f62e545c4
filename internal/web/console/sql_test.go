package console_test

import (
	"bufio"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/healthcollector"
)

// sql runs statements as a browser without JavaScript does.
func (w *world) sql(script string, texts ...string) string {
	w.t.Helper()
	return w.do("sql", url.Values{"sql": {script}, "from": {"start"}}, texts...)
}

const createOrders = "CREATE STREAM orders (id INT KEY, name STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=1);\r\n"

func TestSQLEditor(t *testing.T) {
	w := start(t)
	w.sql(createOrders+"INSERT INTO orders VALUES (1, '<b>');", `href="sql-relation?name=ORDERS"`)
	w.sql("SELECT name, CAST(NULL AS INT) FROM orders", "<span>&lt;b&gt;</span>", `<span class="null">`, "1 row.")
	w.sql("SELECT EXPLODE(GENERATE_SERIES(1, 501)) FROM orders", "<span>500</span>", "500 rows. There are more")
	w.sql("SELECT 1 / (id - 1) FROM orders", "An expression failed, and was NULL as a whole: 1 row.")
	w.sql("PRINT orders FROM BEGINNING LIMIT 1; DESCRIBE orders; DESCRIBE FUNCTION abs; SHOW TOPICS",
		"0/0", "A stream over orders", "ABS(", "messages?name=orders")
	w.sql("SELECT * FROM orders EMIT CHANGES", "needs JavaScript")
	w.sql("SHOW TYPES;\r\nSELECT '😀', nick FROM orders; DROP STREAM orders", "Line 2, column 13:", `data-start="25" data-end="29">nick</mark>`)

	link := regexp.MustCompile(`href="([^"]+)">Query with SQL`).FindStringSubmatch(w.see("topic?name=orders"))
	script, err := url.Parse(html.UnescapeString(link[1]))
	if err != nil {
		t.Fatal(err)
	}
	w.sql(script.Query().Get("sql"), "<span>&lt;b&gt;</span>")
	w.see("sql?sql=DROP+STREAM+orders", "DROP STREAM orders</textarea>")
	w.see("sql-relation?name=ORDERS", "1 record in 1 partition") // the link has run nothing
	w.refused(http.MethodGet, "sql-relation?name=orders", nil, http.StatusNotFound, "orders")

	w.logIn("ann", "/", "^other$")
	if page := w.sql("SELECT * FROM orders", `role="alert"`); strings.Contains(page, "&lt;b&gt;") || strings.Contains(page, "sql-relation") {
		t.Errorf("a user without rights sees the stream:\n%s", page)
	}
}

func TestSQLQueries(t *testing.T) {
	w := start(t)
	w.see("sql-queries", "No queries yet")
	w.sql(createOrders + "CREATE STREAM copy AS SELECT * FROM orders; INSERT INTO orders VALUES (1, 'a');")
	w.do("produce", url.Values{"name": {"orders"}, "value": {"not JSON"}})
	w.sql("FLUSH")
	id := regexp.MustCompile(`CSAS_COPY_\d+`).FindString(w.see("sql-queries", `data-l="in">2<`, `data-l="out">1<`, `data-l="dropped">1<`))
	w.see("sql-query?name="+id, "could not be decoded", "Last errors",
		"<h2>Plan</h2>", "Source partitions", `data-l="position">2<`, `data-l="end">2<`)
	w.see("sql-relation?name=ORDERS", "Read by", id)
	w.see("sql-relation?name=COPY", "Written by", id)
	control := func(verb string) url.Values { return url.Values{"name": {id}, "do": {verb}} }
	w.do("control-sql-query", control("pause"), "Paused", "Resume the query")
	w.do("control-sql-query", control("resume"), "Running", "Pause the query")
	w.refused(http.MethodPost, "control-sql-query", control("describe"), http.StatusBadRequest, "paused, resumed or terminated")
	w.refused(http.MethodPost, "control-sql-query", url.Values{"name": {"ALL"}, "do": {"terminate"}}, http.StatusNotFound, "ALL")

	w.logIn("ann", "/", ".*")
	if strings.Contains(w.see("sql-query?name="+id), "Terminate") {
		t.Error("another user is offered to terminate the query")
	}
	w.refused(http.MethodPost, "control-sql-query", control("terminate"), http.StatusForbidden, id)
	w.do("logout", url.Values{})
	w.host = ""
	w.do("control-sql-query", control("terminate"), "No queries yet")
}

func TestOverviewShowsWhatHealthReports(t *testing.T) {
	w := start(t)
	w.do("put-vhost", url.Values{"name": {"empty"}})
	w.sql(createOrders + "CREATE STREAM copy WITH (ON_ERROR='fail') AS SELECT * FROM orders")
	w.see("", "Everything is healthy")
	w.do("produce", url.Values{"name": {"orders"}, "value": {"not JSON"}})
	meta := w.s.Broker().Metadata
	for now := meta.Jobs(); now.Jobs.All()[0].Failure == ""; now = meta.Jobs() {
		<-now.Changed
	}
	const menu, problem = "SQL queries <b>1</b>", `data-code="QUERY_FAILED"`
	page := w.see("", "1 warning.", menu, problem)
	report, err := healthcollector.Run(t.Context(), w.s, healthcollector.Everything())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range report.Report(nil).Checks {
		if !strings.Contains(strings.ToLower(page), "<td>"+strings.ReplaceAll(c.Name, "-", " ")+"</td>") ||
			c.Status != apitypes.StatusOK && !strings.Contains(html.UnescapeString(page), c.Message) {
			t.Errorf("the overview lacks the check %+v", c)
		}
	}
	w.see("?vhost=empty", "1 warning.", problem)

	w.logIn("ann", "/", ".*")
	w.see("", menu, problem)
	w.logIn("bob", "/", "^other$")
	if page := w.see(""); strings.Contains(page, "CSAS_COPY") || strings.Contains(page, "Health checks") {
		t.Errorf("a user without rights sees the query or the checks:\n%s", page)
	}
}

// A browser on the server's machine is trusted without a login, which must not keep a user's query alive.
func TestPushQueryEndsWithTheLogin(t *testing.T) {
	for _, write := range []bool{true, false} {
		w := start(t)
		w.sql(createOrders)
		w.logIn("ann", "/", ".*")
		w.host = ""
		w.do("login", url.Values{"user": {"ann"}, "password": {"pw"}}, "Logged in as ann")
		form := url.Values{"sql": {"SELECT name FROM orders EMIT CHANGES LIMIT 1"}}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, w.base+"sql", strings.NewReader(form.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		r.Header = http.Header{"Accept": {"text/event-stream"}, "Content-Type": {"application/x-www-form-urlencoded"}}
		answer, err := w.http.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		events := bufio.NewReader(answer.Body)
		if first, _ := events.ReadString('\n'); first != "event: result\n" {
			t.Fatalf("the first line is %q", first)
		}
		w.do("logout", url.Values{})
		if write {
			w.sql("INSERT INTO orders VALUES (1, 'later')")
		}
		rest, _ := io.ReadAll(events)
		_ = answer.Body.Close()
		if text := string(rest); strings.Contains(text, "later") || !strings.Contains(text, "no longer valid") {
			t.Errorf("after the logout, the browser receives:\n%s", text)
		}
	}
}
