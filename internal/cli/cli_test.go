package cli

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

// run executes a command line that needs no server.
func run(t *testing.T, environ []string, args ...string) (out, errs string, code int) {
	t.Helper()
	var o, e bytes.Buffer
	app := &App{Version: "v1.2.3", In: strings.NewReader(""), Out: &o, Err: &e, Environ: environ}
	code = app.Run(context.Background(), args)
	return o.String(), e.String(), code
}

func TestUsage(t *testing.T) {
	for _, c := range []struct {
		args []string
		code int
		want string // in stdout, or in stderr if the code is not 0
	}{
		{nil, 0, "polylog serve"},
		{[]string{"--help"}, 0, "One durable log."},
		{[]string{"version"}, 0, "polylog v1.2.3 (go"},
		{[]string{"--version"}, 0, "polylog v1.2.3 (go"},
		{[]string{"version", "--format", "json"}, 0, `"version": "v1.2.3"`},
		{[]string{"version", "-f", "json"}, 0, `"version": "v1.2.3"`},
		{[]string{"version", "--output=json"}, 0, `"version": "v1.2.3"`},
		{[]string{"produce", "x", "-o", "%k%v"}, command.ExitUsage, "cannot be told apart"},
		{[]string{"consume", "x", "--output", "%q"}, command.ExitUsage, "%q is not known"},
		{[]string{"topic", "ls", "orders"}, command.ExitUsage, "takes no arguments"},
		{[]string{"version", "-o", "yaml"}, 0, "version: v1.2.3"},
		{[]string{"version", "-o", "xml"}, command.ExitUsage, `there is no format "xml"`},
		{[]string{"version", "now"}, command.ExitUsage, "see 'polylog version --help'"},
		{[]string{"topics"}, command.ExitUsage, "there is no 'polylog topics'; did you mean 'polylog topic'?"},
		{[]string{"topic"}, 0, "create"},
		{[]string{"topic", "make"}, command.ExitUsage, "there is no 'polylog topic make'"},
		{[]string{"topic", "create"}, command.ExitUsage, "NAME..."},
		{[]string{"topic", "list", "orders"}, command.ExitUsage, "takes no arguments"},
		{[]string{"topic", "create", "x", "-c", "novalue"}, command.ExitUsage, "not name=value"},
		{[]string{"produce", "x", "-z", "rar"}, command.ExitUsage, `--compress "rar"`},
		{[]string{"produce", "x", "--acks", "2"}, command.ExitUsage, `--acks "2"`},
		{[]string{"produce", "x", "-f", "%k%v"}, command.ExitUsage, "cannot be told apart"},
		{[]string{"produce", "x", "-f", "%v", "-k", ":"}, command.ExitUsage, "exclude each other"},
		{[]string{"consume", "x", "-o", "noon"}, command.ExitUsage, `--offset "noon"`},
		{[]string{"consume", "x", "-f", "%q"}, command.ExitUsage, "%q is not known"},
		{[]string{"serve", "--kafka-lisen", "x"}, command.ExitUsage, "did you mean --kafka-listen?"},
		{[]string{"serve", "--kafka-listen", "127.0.0.1"}, command.ExitUsage, "is not an address"},
		{[]string{"topic", "trim", "x"}, command.ExitUsage, `required flag(s) "before" not set`},
		{[]string{"queue", "create", "x", "--dead-letter-queue", "a", "--dead-letter-exchange", "b"}, command.ExitUsage, "none of the others can be"},
		{[]string{"consume", "x", "-p", "one"}, command.ExitUsage, `--partition "one" is not a valid number`},
		{[]string{"topic", "delete", ""}, command.ExitUsage, "the first argument is empty"},
		{[]string{"completion", "tcsh"}, command.ExitUsage, "there is no 'polylog completion tcsh'"},
		{[]string{"completion", "bash"}, 0, "bash completion"},
		{[]string{"help", "topic", "nope"}, command.ExitUsage, "there is no 'polylog topic nope'"},
		{[]string{"help", "topic", "list"}, 0, "List all topics"},
		{[]string{"topic", "list", "-b", ""}, command.ExitUsage, "no server is named"},
		{[]string{"topic", "list", "-b", "http://127.0.0.1:1"}, command.ExitUsage, "is not the address of a server"},
		{[]string{"topic", "list", "-b", "127.0.0.1:0"}, command.ExitUsage, "is not the address of a server"},
		{[]string{"topic", "list", "--timeout", "0s"}, command.ExitUsage, "--timeout is 0s"},
		{[]string{"topic", "list", "-b", ",127.0.0.1:1", "--timeout", "1s"}, command.ExitUnreachable, "cannot reach the server at 127.0.0.1:1"},
		{[]string{"topic", "list", "-b", "127.0.0.1:1", "--timeout", "1s"}, command.ExitUnreachable, "'polylog serve' starts a server"},
		{[]string{"debug", "wal", "dump", "/nowhere.wal"}, command.ExitFailed, "/nowhere.wal"},
		{[]string{"debug", "wal", "dump", t.TempDir()}, command.ExitUsage, "name the files in it: "},
	} {
		out, errs, code := run(t, nil, c.args...)
		got := out
		if c.code != 0 {
			got = errs
		}
		if code != c.code || !strings.Contains(got, c.want) {
			t.Errorf("polylog %s: exit %d, want %d with %q\nstdout: %s\nstderr: %s", strings.Join(c.args, " "), code, c.code, c.want, out, errs)
		}
		if code != 0 && out != "" {
			t.Errorf("polylog %s: an error leaves %q on stdout", strings.Join(c.args, " "), out)
		}
	}
}

func TestBrokersFromTheEnvironment(t *testing.T) {
	_, errs, code := run(t, []string{"POLYLOG_BROKERS=127.0.0.1:2"}, "topic", "list", "--timeout", "1s")
	if code != command.ExitUnreachable || !strings.Contains(errs, "127.0.0.1:2") {
		t.Errorf("exit %d: %s", code, errs)
	}
}

func TestConfigCommands(t *testing.T) {
	environ := []string{"POLYLOG_KAFKA_LISTEN=127.0.0.1:19092"}
	out, _, code := run(t, environ, "config", "print", "--log-level", "debug")
	for _, want := range []string{"127.0.0.1:19092", "env POLYLOG_KAFKA_LISTEN", "flag --log-level", "default"} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("config print: exit %d, no mention of %q in\n%s", code, want, out)
		}
	}
	t.Chdir(t.TempDir()) // the check may create ./polylog-data
	environ = []string{"POLYLOG_KAFKA_LISTEN=127.0.0.1:0", "POLYLOG_AMQP_LISTEN=", "POLYLOG_HTTP_LISTEN="}
	out, errs, code := run(t, environ, "config", "check")
	if code != 0 || out != "the settings are good\n" {
		t.Errorf("config check: exit %d, %s%s", code, out, errs)
	}
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	taken := busy.Addr().String()
	for _, c := range []struct {
		flags []string
		code  int
		says  string
	}{
		{nil, 0, "warning: kafka.listen: another program listens on " + taken},
		{[]string{"--definitions", "none.json"}, command.ExitFailed, "none.json"},
		{[]string{"--log-audit-file", "none/audit.log"}, command.ExitFailed, "log.audit-file"},
		{[]string{"--strict"}, command.ExitFailed, "another program listens on " + taken},
		{[]string{"--amqp-listen", taken}, command.ExitFailed, "kafka.listen has the address " + taken + " too"},
		{[]string{"--http-tls-listen", "127.0.0.1:0", "--http-tls-cert", "none.pem", "--http-tls-key", "none.pem"}, command.ExitFailed, "none.pem"},
	} {
		_, errs, code := run(t, environ, append([]string{"config", "check", "--kafka-listen", taken}, c.flags...)...)
		if code != c.code || !strings.Contains(errs, c.says) {
			t.Errorf("config check %v of a busy port: exit %d, %s", c.flags, code, errs)
		}
	}
	if err := os.WriteFile("polylog-data", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, errs, code = run(t, environ, "config", "check", "--strict", "--kafka-listen", taken)
	for _, want := range []string{"another program listens on " + busy.Addr().String(), "--kafka-listen ''", "no folder can be made there"} {
		if code != command.ExitFailed || !strings.Contains(errs, want) {
			t.Errorf("config check of what serve refuses: exit %d, no mention of %q in\n%s", code, want, errs)
		}
	}
	_, errs, code = run(t, []string{"POLYLOG_LOG_LEVEL=loud", "POLYLOG_DATA_SHARDS=0"}, "config", "check")
	for _, want := range []string{"POLYLOG_LOG_LEVEL", "POLYLOG_DATA_SHARDS", "config print"} {
		if code != command.ExitUsage || !strings.Contains(errs, want) {
			t.Errorf("config check: exit %d, no mention of %q in\n%s", code, want, errs)
		}
	}
}

// The YAML that config print writes loads as the same settings.
func TestPrintedConfigIsAFile(t *testing.T) {
	printed, _, code := run(t, []string{"POLYLOG_KAFKA_LISTEN=127.0.0.1:19092", "POLYLOG_DISK_WARN_FREE=3GiB"},
		"config", "print", "-o", "yaml")
	if code != 0 {
		t.Fatalf("exit %d", code)
	}
	path := filepath.Join(t.TempDir(), "polylog.yaml")
	if err := os.WriteFile(path, []byte(printed), 0o600); err != nil {
		t.Fatal(err)
	}
	again, errs, code := run(t, nil, "config", "print", "--config", path)
	if code != 0 {
		t.Fatalf("exit %d: %s", code, errs)
	}
	if named, _, _ := run(t, nil, "config", "print", path); named != again {
		t.Errorf("by its name alone:\n%s\nwith --config:\n%s", named, again)
	}
	for _, want := range []string{"127.0.0.1:19092", "3GiB", "file " + path} {
		if !strings.Contains(again, want) {
			t.Errorf("no mention of %q in\n%s", want, again)
		}
	}
}

func TestErrorsAreEscaped(t *testing.T) {
	var errs strings.Builder
	(&App{Out: &errs, Err: &errs}).Run(t.Context(), []string{"\x1b]0;title\a"})
	if !strings.Contains(errs.String(), `\u001b]0;title\u0007`) {
		t.Errorf("got %q", errs.String())
	}
}

// A response with progress has the status 200 even if the work fails, so only its last line tells.
func TestLastLineDecidesTheOutcome(t *testing.T) {
	for _, c := range []struct {
		last, want string
		code       int
	}{
		{`{"result":{"timeline":"ab","sequence":7,"time":"2030-01-02T03:04:05.6Z"}}`, "cut 7 of timeline ab is in the bucket: 2030-01-02T03:04:05.600Z", command.ExitOK},
		{`{"error":"access is denied"}`, "access is denied", command.ExitRefused},
		{"", "ended without a result", command.ExitFailed},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "%s\n%s\n", `{"progress":{"bytes":5}}`, c.last)
		}))
		var out bytes.Buffer
		code := (&App{Out: &out, Err: &out}).Run(t.Context(), []string{"backup", "now", "--http", server.URL})
		server.Close()
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("after %s: exit %d, %s", c.last, code, &out)
		}
	}
}
