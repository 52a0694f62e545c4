package ksql_test

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
	"github.com/polylog-mq/polylog/internal/web/ksql"
)

// client sends requests to one base URL of a node.
type client struct {
	t    *testing.T
	node *server.Server
	base string
	http *http.Client
	// The password of every user is "secret".
	user string
}

const orders = "CREATE STREAM orders (id INT KEY, item STRING) WITH (KAFKA_TOPIC='orders', PARTITIONS=1, FORMAT='JSON');"

func start(t *testing.T, changes ...func(*server.Options)) client {
	t.Helper()
	c := config.Default()
	c.Data.Dir, c.Data.Shards = "data", 1
	c.ListenOn("")
	c.HTTP.Listen, c.SQL.Listen = "127.0.0.1:0", "127.0.0.1:0"
	options := server.Options{Config: c, Logger: testlog.New(t), Version: "test", FS: vfs.NewMem(), Embedded: true}
	for _, change := range changes {
		change(&options)
	}
	s, err := server.Start(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return client{t: t, node: s, base: "http://" + s.Address("sql", false)}.speaking(1)
}

// speaking returns a client that uses HTTP/1.1 or cleartext HTTP/2.
func (c client) speaking(major int) client {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(major == 1)
	transport.Protocols.SetUnencryptedHTTP2(major == 2)
	c.t.Cleanup(transport.CloseIdleConnections)
	c.http = &http.Client{Transport: transport, Timeout: time.Minute}
	return c
}

// onHTTPPort returns a client for the paths below a prefix of the HTTP port.
func (c client) onHTTPPort(prefix string) client {
	c.base = "http://" + c.node.Address("http", false) + prefix
	return c
}

// withTimes returns a client of a handler with the given write deadline and watch interval.
func (c client) withTimes(write, watch time.Duration) client {
	h := ksql.New(c.node, "")
	h.SetTimes(write, watch)
	s := httptest.NewUnstartedServer(h)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	c.t.Cleanup(s.Close)
	c.base = s.URL
	return c
}

// response is a response whose body may still be arriving.
type response struct {
	*http.Response
	t     *testing.T
	lines *bufio.Reader
}

// open sends a request such as "POST /ksql". The headers are pairs of name and value.
func (c client) open(route string, body io.Reader, headers ...string) response {
	c.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	r, err := http.NewRequestWithContext(c.t.Context(), method, c.base+path, body)
	if err != nil {
		c.t.Fatal(err)
	}
	if c.user != "" {
		r.SetBasicAuth(c.user, "secret")
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	answer, err := c.http.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = answer.Body.Close() })
	return response{answer, c.t, bufio.NewReader(answer.Body)}
}

// line checks that the next line contains each of the texts.
func (r response) line(want ...string) string {
	r.t.Helper()
	line, _ := r.lines.ReadString('\n')
	contains(r.t, line, want...)
	return line
}

func (r response) rest() string {
	r.t.Helper()
	all, err := io.ReadAll(r.lines)
	if err != nil {
		r.t.Fatal(err)
	}
	return string(all)
}

func contains(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(text, part) {
			t.Errorf("%s is missing in %.1500s", part, text)
		}
	}
}

// expect checks a request's status, and that its response contains each of the texts.
func (c client) expect(route, body string, status int, want ...string) string {
	c.t.Helper()
	r := c.open(route, strings.NewReader(body))
	text := r.rest()
	if r.StatusCode != status {
		c.t.Fatalf("%s %.200s: status %d, want %d: %s", route, body, r.StatusCode, status, text)
	}
	contains(c.t, text, want...)
	return text
}

// statement returns a body that all endpoints for statements accept.
func statement(text string) string {
	body, _ := json.Marshal(map[string]string{"ksql": text, "sql": text})
	return string(body)
}

// run executes statements, which must succeed.
func (c client) run(text string, want ...string) string {
	c.t.Helper()
	return c.expect("POST /ksql", statement(text), http.StatusOK, want...)
}

func (c client) addUser(name, password string) {
	c.t.Helper()
	admin := c.onHTTPPort("/v1/users/" + name)
	admin.user = ""
	for _, r := range []response{
		admin.open("PUT ", strings.NewReader(`{"password":"`+password+`"}`)),
		admin.open("PUT /permission", strings.NewReader(`{"configure":".*","write":".*","read":".*"}`)),
	} {
		if text := r.rest(); r.StatusCode/100 != 2 {
			c.t.Fatal(text)
		}
	}
}

// awaitNoQuery waits until no client's query runs.
func (c client) awaitNoQuery() {
	c.t.Helper()
	often := time.NewTicker(2 * time.Millisecond)
	defer often.Stop()
	for deadline := time.Now().Add(30 * time.Second); c.node.SQL().Totals().Clients > 0; <-often.C {
		if time.Now().After(deadline) {
			c.t.Fatal("the query still runs")
		}
	}
}
