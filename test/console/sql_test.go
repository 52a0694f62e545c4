package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/test/harness"
)

// createSQLObjects creates a stream, a table, a running query that has dropped a record, and a paused query.
func createSQLObjects(t *testing.T, s *harness.Server) {
	stream, column := syntax.FormatName(longName+awkward), syntax.FormatName(awkward)
	body, err := json.Marshal(map[string]string{"ksql": fmt.Sprintf(`
		CREATE STREAM %[1]s (id STRING KEY, %[2]s STRUCT<%[2]s ARRAY<STRING>>, n INT) WITH (KAFKA_TOPIC='sql.orders', VALUE_FORMAT='JSON', PARTITIONS=2);
		CREATE TABLE totals AS SELECT id, SUM(n) AS n FROM %[1]s GROUP BY id;
		INSERT INTO %[1]s (id, n) VALUES ('a', 1);
		INSERT INTO %[1]s (n) VALUES (2);
		FLUSH;
		PAUSE ALL;
		CREATE STREAM %[3]s WITH (KAFKA_TOPIC='sql.copy') AS SELECT * FROM %[1]s;`, stream, column, syntax.FormatName(awkward+longName))})
	check(t, err)
	if status, answer := post(t, s.HTTP()+"/v1/sql/ksql", string(body)); status != http.StatusOK {
		t.Fatal(answer)
	}
}

func TestSQLEditor(t *testing.T) {
	s := harness.Start(t)
	b := open(t, s.Address("http"))
	const editor = "#editor textarea"
	run := func(script string) {
		b.fill(editor, script)
		b.until(`!document.querySelector("` + editor + `").dispatchEvent(new KeyboardEvent("keydown", { key: "Enter", ctrlKey: true, bubbles: true, cancelable: true }))`)
	}
	b.to("sql", "None yet")
	run("CREATE STREAM clicks (page STRING, n INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON', PARTITIONS=1);")
	b.until(`document.querySelector("#relations").innerText.includes("CLICKS")`)

	run("SELECT page,\n  nn FROM clicks;")
	b.see("Line 2, column 3")
	b.until(`(x => x.value.slice(x.selectionStart, x.selectionEnd) === "nn")(document.querySelector("` + editor + `"))`)
	b.shoot("sql-error")

	run("SELECT page, EXPLODE(GENERATE_SERIES(1, n)) AS i FROM clicks EMIT CHANGES;")
	b.see("Waiting for rows")
	c, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()))
	check(t, err)
	defer c.Close()
	produce := func(value string) {
		check(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "clicks", Value: []byte(value)}).FirstErr())
	}
	produce(`{"page":"<b>home</b>\r\n\nevent: done\n\n","n":1}`)
	b.see("<b>home</b>")
	produce(`{"page":"cart","n":700}`)
	b.see("701 rows, of which the newest 500 are shown")
	b.until(`(rows => rows.length === 500 && rows[0].cells[1].innerText === "700")(document.querySelector(".cells tbody").rows)`)
	b.shoot("sql-live")
	check(t, chromedp.Do(b.ctx, chromedp.EmulateViewport(390, 900)))
	for _, fault := range inPage[[]string](b, "faults") {
		t.Error(fault)
	}
	b.shoot("sql-live-phone")

	b.press("#stop")
	b.see("Stopped.")

	// A push query reports its problems although no row comes.
	run("SELECT page FROM clicks WHERE 1 / n > 0 EMIT CHANGES;")
	b.see("Waiting for rows")
	produce(`{"page":"zero","n":0}`)
	produce(`{"page":"cut off`)
	b.see("0 rows. An expression failed, and was NULL as a whole: 1 row. The key or the value could not be decoded: 1 row.")
	b.see(`The latest problem: topic "clicks", partition 0, offset 3`)
	b.press("#stop")
	b.see("Stopped.")

	run("SELECT * FROM 'clicks';")
	b.see("4 rows. The record did not fit the columns: 1 row.")
	b.see(`{"page":"cut off`)
	b.until(`location.search.includes("clicks")`)
	b.shoot("sql-undeclared")

	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer endpoint.Close()
	run("CREATE SINK CONNECTOR hook WITH ('header.Authorization'='hunter22', 'connector.class'='HttpSink', topics='clicks', url='" + endpoint.URL + "');" +
		"SHOW CONNECTORS; DESCRIBE CONNECTOR hook; DROP CONNECTOR hook;")
	b.see("Connector HOOK dropped.")
	b.see("A sink of the class")
	b.until(`document.querySelector("#results td a").innerText === "HOOK"`)
	b.until(`!(location.href + document.querySelector("#results").innerHTML).includes("hunter22")`)
	b.shoot("sql-connectors")
	b.reach("sql-queries", "No queries yet")
	b.quiet()
}
