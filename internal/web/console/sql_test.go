package console_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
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
	w.sql("SELECT 1 / (id - 1) FROM orders", "An expression failed: 1 row.")
	w.sql("PRINT orders FROM BEGINNING LIMIT 1; DESCRIBE orders; DESCRIBE FUNCTION abs; SHOW TOPICS", "0/0", "A stream over orders", "ABS(", "messages?name=orders")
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
	w.see("sql-query?name="+id, "could not be decoded", "Last errors", "<h2>Plan</h2>", "Source partitions")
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
