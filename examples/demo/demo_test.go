package main

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// patience bounds each wait; a test that runs into it has failed.
const patience = 2 * time.Minute

// facts are what a visitor must find. Each pattern matches the response of a path, in which
// keys are sorted and quotes are removed.
var facts = []struct{ what, path, pattern string }{
	{"orders in Kafka", "/v1/topics/orders", `end:[1-9]`},
	{"a group that keeps up", "/v1/groups/warehouse", `committed:[1-9]`},
	{"a group that commits and lags", "/v1/groups/analytics", `kind:\w+,lag:([3-9]|\d\d+),.*client:analytics.*committed:[1-9]`},
	{"two versions of a schema", "/v1/registry/subjects/stock-value/versions", `^\[1,2\]$`},
	{"the results of a filter", "/v1/topics/large-orders", `end:[1-9]`},
	{"the results of a window", "/v1/topics/revenue", `end:[1-9]`},
	{"an AMQP consumer", "/v1/queues/payments", `acknowledged:[1-9].*consumers:1,`},
	{"AMQP dead letters", "/v1/queues/payments.failed", `ready:[1-9]`},
	{"shovelled messages that an AMQP 1.0 consumer has accepted", "/v1/queues/ledger?tenant=accounting", `settled:[1-9]`},
	{"a federation link", "/v1/management/federation-links", `status:running`},
	{"SNS messages that an SQS consumer has deleted", "/v1/queues/emails", `acknowledged:[1-9]`},
	{"SQS dead letters", "/v1/queues/emails-failed", `ready:[1-9]`},
	{"Kinesis records", "/v1/streams/clicks", `entries:[1-9].*type:kinesis`},
	{"a query over them", "/v1/topics/page-views", `end:[1-9]`},
	{"a Redis group", "/v1/groups/packers?stream=shipments", `committed:[1-9].*pending:0`},
	{"an MQTT device's readings", "/v1/streams/readings", `entries:[1-9]`},
	{"webhooks", "/v1/topics/deliveries", `end:[1-9]`},
	{"a policy", "/v1/policies", `name:retries`},
	{"a user", "/v1/users", `name:grafana`},
	{"an ACL", "/v1/rules", `principal:reports`},
	{"a token", "/v1/tokens", `user:grafana`},
	{"a quota", "/v1/quotas", `client-id:analytics`},
	{"a deleted topic", "/v1/trash", `name:wishlists`},
	{"a backup", "/v1/backup", `enabled:true,encrypted:true`},
}

func TestDemo(t *testing.T) {
	binary := serverBinary(t)
	t.Setenv("POLYLOG_CONFIG", "the demo must ignore the user's settings")
	t.Run("shop", func(t *testing.T) { testShop(t, binary) })
	t.Run("port is taken", func(t *testing.T) { testTakenPort(t, binary) })
}

func testShop(t *testing.T, binary string) {
	defer watchTemporaryFolder(t)()
	ctx, interrupt := context.WithCancel(t.Context())
	printed, ended, listeners := make(output, 1), make(chan error, 1), freePorts(t)
	go func() {
		ended <- run(ctx, binary, listeners, printed)
		close(printed)
	}()
	defer func() {
		interrupt()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	text := <-printed
	console := regexp.MustCompile(`(?m)^  http://(\S+)$`).FindStringSubmatch(text)
	if console == nil {
		t.Fatalf("the console's address is missing: %q", text)
	}
	s := &server{at: addresses{"http": console[1]}}
	for _, fact := range facts {
		await(t, s, fact.what, fact.path, regexp.MustCompile(fact.pattern))
	}

	// The suggested commands must work as they are printed.
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	script := text[strings.Index(text, "  export "):strings.Index(text, "Ctrl-C")]
	shell := exec.CommandContext(ctx, "sh", "-e", "-c", script)
	shell.Env, shell.WaitDelay = []string{"HOME=" + t.TempDir()}, time.Second
	out, err := shell.CombinedOutput()
	for _, want := range []string{`"email":"`, `"order":"A-1001"`, `"last_order":"A-1`, "VIEWS", "moved from queue payments.failed"} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("%s\nended with %v, and must print %s:\n%s", script, err, want, out)
		}
	}
}

func testTakenPort(t *testing.T, binary string) {
	defer watchTemporaryFolder(t)()
	other, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer other.Close()
	listeners := freePorts(t)
	listeners["redis"] = other.Addr().String()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := run(ctx, binary, listeners, io.Discard); err == nil || !strings.Contains(err.Error(), "make demo PORTS=") {
		t.Errorf("the error does not say how to choose other ports: %v", err)
	}

	// Connections are accepted in order, so the first is the test's own unless the demo has connected.
	own, err := net.Dial("tcp", other.Addr().String())
	check(t, err)
	defer own.Close()
	first, err := other.Accept()
	check(t, err)
	defer first.Close()
	if first.RemoteAddr().String() != own.LocalAddr().String() {
		t.Error("the demo has connected to a server that it did not start")
	}
}

func TestPorts(t *testing.T) {
	listeners := defaultListeners()
	check(t, listeners.moveTo("65528"))
	if listeners["amqp"] != "127.0.0.1:65528" || listeners["sql"] != "127.0.0.1:65535" {
		t.Error(listeners)
	}
	for _, first := range []string{"", "x", "-1", "65529"} {
		if listeners.moveTo(first) == nil {
			t.Errorf("%q was accepted", first)
		}
	}
}

// await repeats a request until its response matches.
func await(t *testing.T, s *server, what, path string, want *regexp.Regexp) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		var value any
		body, err := s.call(t.Context(), http.MethodGet, path, nil, nil)
		if err == nil {
			err = json.Unmarshal(body, &value)
		}
		got := strings.ReplaceAll(string(toJSON(value)), `"`, "")
		if err == nil && want.MatchString(got) {
			return
		}
		if !pause(ctx, 100*time.Millisecond) {
			t.Fatalf("the demo lacks %s: %s does not match %s (%v):\n%s", what, path, want, err, got)
		}
	}
}

// watchTemporaryFolder gives the demo a folder of its own, and returns a check that it is empty.
func watchTemporaryFolder(t *testing.T) func() {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	return func() {
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("the demo has left %v: %v", left, err)
		}
	}
}

// serverBinary returns POLYLOG_BINARY, or builds the server.
func serverBinary(t *testing.T) string {
	if path := os.Getenv("POLYLOG_BINARY"); path != "" {
		return path
	}
	path := filepath.Join(t.TempDir(), "polylog")
	if out, err := exec.Command("go", "-C", "../..", "build", "-ldflags=-s -w", "-o", path, "./cmd/polylog").CombinedOutput(); err != nil {
		t.Fatalf("building the server: %v\n%s", err, out)
	}
	return path
}

func freePorts(t *testing.T) addresses {
	listeners := defaultListeners()
	check(t, listeners.moveTo("0"))
	return listeners
}

// output passes on what is written to it.
type output chan string

func (o output) Write(text []byte) (int, error) {
	o <- string(text)
	return len(text), nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
