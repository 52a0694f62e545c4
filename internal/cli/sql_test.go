package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// serveSQL starts a server, and returns the environment of its clients.
func serveSQL(t *testing.T) []string {
	t.Helper()
	c := config.Default()
	c.Data.Dir, c.Data.Shards, c.Kafka.Listen, c.AMQP.Listen, c.HTTP.Listen = "data", 2, "127.0.0.1:0", "", "127.0.0.1:0"
	c.AWS.Listen, c.Redis.Listen, c.Registry.Listen, c.SQL.Listen = "", "", "", ""
	s, err := server.Start(t.Context(), server.Options{Config: c, FS: vfs.NewMem(), Embedded: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return []string{command.HTTPEnv + "=" + s.Address("http", false), "HOME=" + t.TempDir()}
}

func writeFiles(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

const createOrders = "CREATE STREAM orders (id INT KEY, name STRING, total DECIMAL(22, 2)) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=1);"

func TestSQLScripts(t *testing.T) {
	environ := serveSQL(t)
	writeFiles(t, map[string]string{
		"app/main.sql": "\uFEFFDEFINE least = '100';\r\nSET 'auto.offset.reset' = 'earliest';\r\nRUN SCRIPT 'orders.sql';\r\n" +
			"CREATE STREAM large AS\r\n  SELECT * FROM orders WHERE total > ${LEAST};\r\nFLUSH;\r\n",
		"app/orders.sql": createOrders + "\nINSERT INTO orders VALUES (1, 'a\x1b[2J\nb', 5); INSERT INTO orders VALUES (2, 'true', 12345678901234567890.10);",
		"wrong.sql":      "-- a comment\nSHOW TYPES;\n\nSHOW TYPES; SELECT\n  totl FROM orders;\nDROP STREAM large;",
		"latin.sql":      "SELECT 'caf\xe9' FROM orders;",
	})
	for _, c := range []struct {
		args []string
		code int
		want string // in stdout, or in stderr if the code is not 0
	}{
		{[]string{"-f", "app/main.sql"}, 0, "LARGE"},
		{[]string{"-e", "SELECT id, name FROM orders"}, 0, "ID   NAME\n1    a\\u001b[2J\\u000ab\n2    true\n"},
		{[]string{"-e", "SELECT * FROM large", "-o", "json"}, 0, `{"ID":2,"NAME":"true","TOTAL":12345678901234567890.10}` + "\n"},
		{[]string{"-e", "SELECT * FROM large", "-o", "yaml"}, 0, "---\nID: 2\nNAME: \"true\"\nTOTAL: 12345678901234567890.10\n"},
		{[]string{"-e", "SELECT id FROM ${s} EMIT CHANGES LIMIT 1", "-d", "s=large", "--set", "auto.offset.reset=earliest", "-o", "wide"}, 0, "ID (INTEGER)\n2\n"},
		{[]string{"-e", "DEFINE a = '1'; DEFINE A = '2'; DEFINE b = '3'; UNDEFINE B", "-e", "SHOW VARIABLES", "-o", "json"}, 0, `"variables":[{"name":"A","value":"2"}]`},
		{[]string{"-e", "PRINT orders FROM BEGINNING LIMIT 1"}, 0, `"TOTAL":5.00`},
		{[]string{"-e", "SHOW STREAMS"}, 0, "ORDERS   orders"},
		{[]string{"-e", "SHOW TOPICS EXTENDED"}, 0, "RECORDS"},
		{[]string{"-e", "DESCRIBE large EXTENDED"}, 0, "WRITTEN BY"},
		{[]string{"-e", "SET 'auto.offset.reset' = 'earliest'; CREATE STREAM broken AS SELECT id, 1 / (id - 1) AS n FROM orders; FLUSH; DESCRIBE broken EXTENDED"}, 0, "expression-failed"},
		{[]string{"-e", "EXPLAIN SELECT id FROM orders"}, 0, "ID       INTEGER"},
		{[]string{"-e", "DESCRIBE FUNCTION abs; SHOW FUNCTIONS; SHOW PROPERTIES; SHOW QUERIES"}, 0, "RUNNING"},
		{[]string{"-f", "wrong.sql"}, command.ExitRefused, "\n  5 |   totl FROM orders;\n    |   ^\n"},
		{[]string{"-e", "SHOW QUERIES EXTENDED"}, 0, "CSAS_LARGE"}, // the statement after the error has not run
		{[]string{"-e", "SHOW QUERIES EXTENDED"}, 0, "IN FLIGHT"},
		{[]string{"-e", "SHOW TYPES; SELECT totl FROM orders"}, command.ExitRefused, "polylog: line 1, column 20: "},
		{[]string{"-e", "SELECT FROM"}, command.ExitRefused, "  1 | SELECT FROM\n    |        ^\n"},
		{[]string{"-e", "DESCRIBE nothing"}, command.ExitNotFound, "NOTHING"},
		{[]string{"-e", "SELECT * FROM nothing"}, command.ExitNotFound, "NOTHING"},
		{[]string{"-e", "SELECT * FROM 'nothing'"}, command.ExitNotFound, "nothing"},
		{[]string{"-e", "DROP STREAM nothing"}, command.ExitNotFound, "NOTHING"},
		{[]string{"-e", "DROP TYPE nothing"}, command.ExitNotFound, "NOTHING"},
		{[]string{"-e", "INSERT INTO nothing VALUES (1)"}, command.ExitNotFound, "NOTHING"},
		{[]string{"-e", "SELECT '${x}', totl FROM orders", "-d", "x=" + strings.Repeat("a", 30)}, command.ExitRefused, "line 1, column 16: "},
		{[]string{"-e", "SHOW TYPES", "--vhost", "none"}, command.ExitNotFound, "none"},
		{[]string{"-e", "SHOW TYPES", "-u", "ann:wrong"}, command.ExitRefused, "log in with --user"},
		{[]string{"-e", "SET 'auto.offset.reset' = 'soon'"}, command.ExitRefused, "auto.offset.reset"},
		{[]string{"-f", "latin.sql"}, command.ExitFailed, "latin.sql: line 1"},
		{[]string{"-f", "json"}, command.ExitFailed, "--format the output format"},
		{[]string{"-e", "DROP STREAM large", "-o", "xml"}, command.ExitUsage, `no format "xml"`},
		{[]string{"-e", ""}, command.ExitUsage, "--execute is empty"},
		{[]string{"-d", "a"}, command.ExitUsage, "not name=value"},
		{[]string{"SHOW TYPES"}, command.ExitUsage, "pass statements with -e"},
	} {
		out, errs, code := run(t, environ, append([]string{"sql"}, c.args...)...)
		if code != c.code || !strings.Contains(map[bool]string{true: out, false: errs}[code == 0], c.want) {
			t.Errorf("polylog sql %q: exit %d, want %d with %q\nstdout: %s\nstderr: %s", c.args, code, c.code, c.want, out, errs)
		}
	}
	var out bytes.Buffer
	utf16 := "\xff\xfe" + strings.Join(strings.Split("SHOW STREAMS", ""), "\x00") + "\x00"
	app := &App{In: strings.NewReader(utf16), Out: &out, Err: &out, Environ: environ}
	if code := app.Run(t.Context(), []string{"sql"}); code != 0 || !strings.Contains(out.String(), "ORDERS") {
		t.Errorf("UTF-16 on standard input: exit %d, %s", code, &out)
	}
}

func TestSQLConnectors(t *testing.T) {
	environ := serveSQL(t)
	endpoint := httptest.NewServer(http.NotFoundHandler())
	defer endpoint.Close()
	create := "CREATE SINK CONNECTOR c WITH ('header.Authorization'='hunter22', 'connector.class'='HttpSink', topics='orders', url='" + endpoint.URL + "')"
	for _, step := range [][2]string{
		{createOrders + create, "Connector C created."},
		{create, "already exists"},
		{"CREATE SINK CONNECTOR d WITH ('password' 'hunter22')", "line 1, column 42"},
		{"SHOW CONNECTORS", "HttpSink"},
		{"SHOW CONNECTOR PLUGINS", "source"},
		{"DESCRIBE CONNECTOR c", "Type:         sink"},
		{"DROP CONNECTOR c", "Connector C dropped."},
	} {
		if out, errs, _ := run(t, environ, "sql", "-e", step[0]); !strings.Contains(out+errs, step[1]) || strings.Contains(out+errs, "hunter") {
			t.Errorf("%s: want %q and no secret in\n%s%s", step[0], step[1], out, errs)
		}
	}
}

func TestSQLTestCommand(t *testing.T) {
	setup := createOrders + "CREATE STREAM copy AS SELECT * FROM orders; INSERT INTO orders (id) VALUES (1);\n"
	writeFiles(t, map[string]string{
		"good/a.sql": setup + "--@test: checked\nASSERT VALUES copy (id) VALUES (1);\n--@test: unchecked\n", "good/notes.txt": "",
		"bad.sql": setup + "ASSERT VALUES copy (id) VALUES (2);", "empty/notes.txt": "",
	})
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"good"}, 0, "ok    good/a.sql: checked\nok    good/a.sql: unchecked\n      records of COPY that no ASSERT checked: 1\n"},
		{[]string{"good", "--strict"}, command.ExitFailed, "FAIL  good/a.sql: unchecked"},
		{[]string{"bad.sql", "good"}, command.ExitFailed, "1 of 3 tests failed"},
		{[]string{"bad.sql", "-o", "json"}, command.ExitFailed, `"passed": false`},
		{[]string{"empty"}, command.ExitFailed, "no *.sql files"},
		{[]string{"none.sql"}, command.ExitFailed, "no such file"},
	} {
		if out, errs, code := run(t, nil, append([]string{"sql", "test"}, c.args...)...); code != c.code || !strings.Contains(out+errs, c.want) {
			t.Errorf("polylog sql test %q: exit %d, want %d with %q\n%s%s", c.args, code, c.code, c.want, out, errs)
		}
	}
}
