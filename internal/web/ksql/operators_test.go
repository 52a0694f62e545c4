package ksql_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql"
)

func TestMetricsAndHealth(t *testing.T) {
	c := start(t)
	var created []ksqltypes.Entity
	text := c.run(orders + "CREATE TABLE totals AS SELECT item, COUNT(*) AS n FROM orders GROUP BY item")
	if err := json.Unmarshal([]byte(text), &created); err != nil {
		t.Fatal(err)
	}
	c.run("INSERT INTO orders VALUES (1, 'tea'); INSERT INTO orders VALUES (2, NULL); FLUSH; PAUSE ALL; INSERT INTO orders VALUES (3, 'jam')")
	web, query := c.onHTTPPort(""), `{query="`+*created[1].CommandStatus.QueryID+`",vhost="/"`
	web.expect("GET /metrics", "", 200, `polylog_sql_queries{state="paused"} 1`, `polylog_sql_relations{kind="table"} 1`)
	web.expect("GET /metrics/per-object", "", 200,
		"polylog_sql_query_state"+query+`,state="paused"} 1`, "polylog_sql_query_state"+query+`,state="error"} 0`,
		"polylog_sql_query_records_in_total"+query+"} ", "polylog_sql_query_records_out_total"+query+"} 1",
		"polylog_sql_query_dropped_total"+query+`,reason="null-key"} 1`)
	web.expect("GET /healthz?checks=queries", "", 200, "0 running, 1 paused")
}

// What an import of an export creates must export the same way, and a second import must change nothing.
func TestDefinitions(t *testing.T) {
	source, target := start(t), start(t)
	source.addUser("ann", "secret")
	ann := source
	ann.user = "ann"
	ann.run(`CREATE TYPE pair AS STRUCT<a INT, "b c" ARRAY<STRING>>;
		CREATE STREAM z (k STRING KEY, p pair, at STRING, h BYTES HEADER('it''s')) WITH (KAFKA_TOPIC='z', PARTITIONS=2, VALUE_FORMAT='JSON', TIMESTAMP='at', TIMESTAMP_FORMAT='yyyy-MM-dd');
		ALTER STREAM z ADD COLUMN n DECIMAL(5, 2);
		CREATE SOURCE TABLE w (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='w', PARTITIONS=1, FORMAT='JSON', WRAP_SINGLE_VALUE=false);
		CREATE STREAM windows (k INT KEY, v INT) WITH (KAFKA_TOPIC='w', VALUE_FORMAT='DELIMITED', VALUE_DELIMITER='TAB', WINDOW_TYPE='TUMBLING', WINDOW_SIZE='90 SECONDS');
		CREATE STREAM inferred (v INT) WITH (KAFKA_TOPIC='avro', PARTITIONS=1, VALUE_FORMAT='AVRO');
		CREATE STREAM ended AS SELECT k, n FROM z; TERMINATE ALL;
		DEFINE least='7'; SET 'auto.offset.reset'='earliest';
		CREATE STREAM y AS SELECT k, n FROM z WHERE n > ${least}; PAUSE ALL;
		CREATE TABLE a AS SELECT k, COUNT(*) FROM y GROUP BY k;
		INSERT INTO y SELECT * FROM ended;
		CREATE TYPE gone AS INT; CREATE STREAM typed AS SELECT k, CAST(NULL AS gone) AS g FROM ended; DROP TYPE gone;
		ALTER STREAM z ADD COLUMN later INT`)
	export := func(c client) (whole, statements string) {
		whole = c.onHTTPPort("").expect("GET /v1/management/definitions", "", 200)
		var parts map[string]json.RawMessage
		if err := json.Unmarshal([]byte(whole), &parts); err != nil {
			t.Fatal(err)
		}
		return whole, string(parts["sql_statements"])
	}
	whole, want := export(source)
	contains(t, want, `"types":{"GONE":"INTEGER"}`, `"value_columns":{`, `"paused":true`, `"owner":"ann"`,
		`"auto.offset.reset":"earliest"`, "N DECIMAL(5, 2)", "WRAP_SINGLE_VALUE=false", "CREATE STREAM ENDED (")
	for range 2 {
		target.onHTTPPort("").expect("POST /v1/management/definitions", whole, 204)
		if _, got := export(target); got != want {
			t.Errorf("after the import:\n%s\nwant\n%s", got, want)
		}
	}
	target.onHTTPPort("").expect("POST /v1/management/definitions", `{"sql_statements":[{"statement":"DROP TABLE a"}]}`,
		400, "must be a CREATE")
	err := target.node.ImportDefinitions(strings.NewReader(`{"sql_statements":[{"statement":"CREATE STREAM b AS SELECT * FROM y"}]}`))
	if err != nil {
		t.Error(err)
	}
	target.run("SHOW QUERIES", "CSAS_B_", "CTAS_A_")
}

// The CLI imports as guest unless it is given a user, and operators often delete guest later.
func TestGuestDoesNotOwnImportedQueries(t *testing.T) {
	c := start(t)
	c.run("CREATE STREAM s (v INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON')")
	c.onHTTPPort("").expect("POST /v1/management/definitions", `{"users":[{"name":"guest","password":"secret","tags":"administrator"}]}`, 204)
	guest := c.onHTTPPort("")
	guest.user = "guest"
	guest.expect("POST /v1/management/definitions", `{"sql_statements":[{"statement":"CREATE STREAM b AS SELECT * FROM s"}]}`, 204)
	if exported := guest.expect("GET /v1/management/definitions", "", 200); strings.Contains(exported, `"owner":"guest"`) {
		t.Errorf("guest owns the query: %s", exported)
	}
}

// awaitFailure waits until a query has failed, and returns what SHOW QUERIES then answers.
func (c client) awaitFailure() string {
	c.t.Helper()
	for now := c.node.Broker().Metadata.Jobs(); c.node.SQL().Totals().Persistent[sql.Failed] == 0; now = c.node.Broker().Metadata.Jobs() {
		select {
		case <-now.Changed:
		case <-time.After(time.Minute):
			c.t.Fatal("no query has failed")
		}
	}
	return c.run("SHOW QUERIES EXTENDED")
}

func TestImportedQueryWithoutItsOwnerStaysStopped(t *testing.T) {
	source := start(t)
	source.addUser("eve", "secret")
	eve := source
	eve.user = "eve"
	eve.run(orders + "CREATE STREAM copy AS SELECT * FROM orders")
	const definitions = " /v1/management/definitions"
	ofVhost := source.onHTTPPort("").expect("GET"+definitions+"/%2F", "", 200) // has no users
	source.onHTTPPort("").expect("DELETE /v1/users/eve", "", 204)
	deleted := source.onHTTPPort("").expect("GET"+definitions, "", 200)
	source.addUser("eve", "secret")
	recreated := source.onHTTPPort("").expect("GET"+definitions, "", 200)

	for _, step := range [][2]string{{"/%2F", ofVhost}, {"", deleted}, {"", recreated}} {
		target := start(t)
		target.onHTTPPort("").expect("POST"+definitions+step[0], step[1], 204)
		target.addUser("eve", "secret")
		target.run("INSERT INTO orders VALUES (1, 'tea')")
		id := regexp.MustCompile(`CSAS_COPY_\d+`).FindString(target.awaitFailure())
		target.expect("POST /ksql", statement("RESUME "+id), 403, "was deleted")
		namesake := target
		namesake.user = "eve"
		namesake.expect("POST /ksql", statement("DROP STREAM copy"), 403, "only an administrator")
		if rows := target.expect("POST /query-stream", statement("SELECT * FROM copy"), 200); strings.Contains(rows, "tea") {
			t.Errorf("the query has run: %s", rows)
		}
		target.run("ALTER QUERY " + id + " OWNER TO eve; RESUME " + id + "; FLUSH")
		target.expect("POST /query-stream", statement("SELECT * FROM copy"), 200, "tea")
	}
}

func TestImportedQueryWithoutAnOwnerHasTheImportersRights(t *testing.T) {
	const route, copying = "POST /v1/management/definitions", `{"sql_statements":[{"statement":"CREATE STREAM b AS SELECT * FROM orders"}]}`
	c := start(t)
	c.run(orders)
	importer := c.onHTTPPort("")
	mayRead := func(name, pattern string) {
		c.onHTTPPort("").expect(route, fmt.Sprintf(`{"users":[{"name":%q,"password":"secret","tags":"administrator"}],
			"permissions":[{"user":%[1]q,"vhost":"/","configure":".*","write":".*","read":%q}]}`, name, pattern), 204)
	}
	for _, importer.user = range []string{"guest", "ann"} {
		mayRead(importer.user, "^$")
		importer.expect(route, copying, 400, "read access to topic 'orders'")
	}
	mayRead("ann", ".*")
	importer.expect(route, copying, 204)
	mayRead("ann", "^$")
	contains(t, c.awaitFailure(), "read access to topic 'orders'")
	c.onHTTPPort("").expect("DELETE /v1/users/ann", "", 204)
	c.onHTTPPort("").expect("GET /v1/management/definitions", "", 200, `"owner":"ann","owner_deleted":true`)
}

func TestSQLPortNamesTheHTTPPort(t *testing.T) {
	c := start(t)
	_, port, _ := strings.Cut(c.node.Address("http", false), ":")
	c.expect("POST /v1/sql/query", "", 404, "HTTP port "+port)
}
