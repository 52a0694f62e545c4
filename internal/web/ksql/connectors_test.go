package ksql_test

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/server"
)

// hookOf returns the settings of a sink with a secret, and a channel with the secret and the body of its first request.
func hookOf(t *testing.T) (with string, first <-chan string) {
	received := make(chan string, 1)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); len(body) > 0 {
			select {
			case received <- r.Header.Get("Authorization") + " " + string(body):
			default:
			}
		}
	}))
	t.Cleanup(endpoint.Close)
	return ` WITH ("connector.class"='HttpSink', topics='orders', 'tasks.max'=1, 'header.Authorization'='hunter22', url='` + endpoint.URL + "');", received
}

func TestConnectors(t *testing.T) {
	with, received := hookOf(t)
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	c := start(t, func(o *server.Options) {
		o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	web, answers := c.onHTTPPort(""), ""
	c.addUser("app", "secret")
	c.addUser("watcher", "secret")
	web.expect("POST /v1/management/definitions", `{"users":[{"name":"watcher","password":"secret","tags":"monitoring"}]}`, 204)
	ask := func(user, text string, status int, want ...string) {
		t.Helper()
		c.user = user
		answers += c.expect("POST /ksql", statement(text), status, want...)
	}
	ask("", orders+"INSERT INTO orders VALUES (1, 'tea'); CREATE SINK CONNECTOR hook"+with,
		200, `"@type":"connector_info"`, `"header.Authorization":"[hidden]"`)
	select {
	case request := <-received:
		contains(t, request, "hunter22 ", "tea")
	case <-time.After(time.Minute):
		t.Fatal("the sink has sent nothing")
	}
	web.expect("GET /v1/connect/connectors", "", 200, `["HOOK"]`)
	ask("", "CREATE SINK CONNECTOR hook"+with, 400, "already exists")
	ask("", "CREATE SINK CONNECTOR IF NOT EXISTS hook"+with, 200, `"warning_entity"`, "already exists")
	ask("", "CREATE SOURCE CONNECTOR other"+with, 400, "write CREATE SINK CONNECTOR")
	ask("", "CREATE SINK CONNECTOR other WITH ('connector.class'='Nothing', 'password'='hunter22')", 400, "connector.class")
	ask("", "CREATE SINK CONNECTOR other WITH ('password' 'hunter22')", 400, `"column":46`)
	ask("", "EXPLAIN CREATE SINK CONNECTOR other"+with, 400)
	answers += c.expect("POST /query", statement("CREATE SINK CONNECTOR other"+with), 400)
	answers += c.expect("POST /query", statement("EXPLAIN CREATE SINK CONNECTOR other"+with), 400)
	ask("watcher", "SHOW SINK CONNECTORS", 200, `"connectors":[{"name":"HOOK","type":"sink","className":"`)
	ask("watcher", "SHOW SOURCE CONNECTORS; SHOW CONNECTOR PLUGINS", 200, `"connectors":[]`, `HttpSink`)
	ask("watcher", "DESCRIBE CONNECTOR hook", 200, `"connector_description"`, `"topics":["orders"]`,
		`"sources":[{"type":"STREAM","name":"ORDERS"`, `"tasks":[{"id":0,`)
	for _, text := range []string{"DROP CONNECTOR hook", "DROP CONNECTOR IF EXISTS other", "CREATE SINK CONNECTOR IF NOT EXISTS hook" + with} {
		ask("watcher", text, 403)
	}
	for _, text := range []string{"SHOW CONNECTORS", "SHOW CONNECTOR PLUGINS", "DESCRIBE CONNECTOR hook", "DROP CONNECTOR hook"} {
		ask("app", text, 403)
	}
	ask("", "DROP CONNECTOR hook; DROP CONNECTOR IF EXISTS hook; SHOW CONNECTORS",
		200, `"connectorName":"HOOK"`, "does not exist", `"connectors":[]`)
	ask("", "DESCRIBE CONNECTOR hook", 400, `"kind":"not found"`)
	logged, _ := os.ReadFile(log.Name())
	for _, entry := range []string{
		"change.*connector/`HOOK`/create",
		"change.*connector/`OTHER`/create.*400",
		"denied.*watcher.*connector/`HOOK`/drop",
		"change.*connector/`HOOK`/drop",
	} {
		if !regexp.MustCompile(entry).Match(logged) {
			t.Errorf("the audit log lacks %s:\n%s", entry, logged)
		}
	}
	if all := answers + string(logged); strings.Contains(all, "hunter22") {
		t.Errorf("the secret is in %s", all)
	}
}
