package cli

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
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
		{[]string{"produce", "x", "-o", "%k%v"}, exitUsage, "cannot be told apart"},
		{[]string{"consume", "x", "--output", "%q"}, exitUsage, "%q is not known"},
		{[]string{"topic", "ls", "orders"}, exitUsage, "takes no arguments"},
		{[]string{"version", "-o", "yaml"}, 0, "version: v1.2.3"},
		{[]string{"version", "-o", "xml"}, exitUsage, `there is no format "xml"`},
		{[]string{"version", "now"}, exitUsage, "see 'polylog version --help'"},
		{[]string{"topics"}, exitUsage, "there is no 'polylog topics'; did you mean 'polylog topic'?"},
		{[]string{"topic"}, 0, "create"},
		{[]string{"topic", "make"}, exitUsage, "there is no 'polylog topic make'"},
		{[]string{"topic", "create"}, exitUsage, "NAME..."},
		{[]string{"topic", "list", "orders"}, exitUsage, "takes no arguments"},
		{[]string{"topic", "create", "x", "-c", "novalue"}, exitUsage, "not name=value"},
		{[]string{"produce", "x", "-z", "rar"}, exitUsage, `--compress "rar"`},
		{[]string{"produce", "x", "--acks", "2"}, exitUsage, `--acks "2"`},
		{[]string{"produce", "x", "-f", "%k%v"}, exitUsage, "cannot be told apart"},
		{[]string{"produce", "x", "-f", "%v", "-k", ":"}, exitUsage, "exclude each other"},
		{[]string{"consume", "x", "-o", "noon"}, exitUsage, `--offset "noon"`},
		{[]string{"consume", "x", "-f", "%q"}, exitUsage, "%q is not known"},
		{[]string{"serve", "--kafka-lisen", "x"}, exitUsage, "did you mean --kafka-listen?"},
		{[]string{"serve", "--kafka-listen", "127.0.0.1"}, exitUsage, "is not an address"},
		{[]string{"topic", "trim", "x"}, exitUsage, `required flag(s) "before" not set`},
		{[]string{"queue", "create", "x", "--dead-letter-queue", "a", "--dead-letter-exchange", "b"}, exitUsage, "none of the others can be"},
		{[]string{"consume", "x", "-p", "one"}, exitUsage, `--partition "one" is not a valid number`},
		{[]string{"topic", "delete", ""}, exitUsage, "the first argument is empty"},
		{[]string{"completion", "tcsh"}, exitUsage, "there is no 'polylog completion tcsh'"},
		{[]string{"completion", "bash"}, 0, "bash completion"},
		{[]string{"help", "topic", "nope"}, exitUsage, "there is no 'polylog topic nope'"},
		{[]string{"help", "topic", "list"}, 0, "List all topics"},
		{[]string{"topic", "list", "-b", ""}, exitUsage, "no server is named"},
		{[]string{"topic", "list", "-b", "http://127.0.0.1:1"}, exitUsage, "is not the address of a server"},
		{[]string{"topic", "list", "-b", "127.0.0.1:0"}, exitUsage, "is not the address of a server"},
		{[]string{"topic", "list", "--timeout", "0s"}, exitUsage, "--timeout is 0s"},
		{[]string{"topic", "list", "-b", ",127.0.0.1:1", "--timeout", "1s"}, exitUnreachable, "cannot reach the server at 127.0.0.1:1"},
		{[]string{"topic", "list", "-b", "127.0.0.1:1", "--timeout", "1s"}, exitUnreachable, "'polylog serve' starts a server"},
		{[]string{"debug", "wal", "dump", "/nowhere.wal"}, exitFailed, "/nowhere.wal"},
		{[]string{"debug", "wal", "dump", t.TempDir()}, exitUsage, "name the files in it: "},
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
	if code != exitUnreachable || !strings.Contains(errs, "127.0.0.1:2") {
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
		{[]string{"--definitions", "none.json"}, exitFailed, "none.json"},
		{[]string{"--log-audit-file", "none/audit.log"}, exitFailed, "log.audit-file"},
		{[]string{"--strict"}, exitFailed, "another program listens on " + taken},
		{[]string{"--amqp-listen", taken}, exitFailed, "kafka.listen has the address " + taken + " too"},
		{[]string{"--http-tls-listen", "127.0.0.1:0", "--http-tls-cert", "none.pem", "--http-tls-key", "none.pem"}, exitFailed, "none.pem"},
	} {
		if _, errs, code := run(t, environ, append([]string{"config", "check", "--kafka-listen", taken}, c.flags...)...); code != c.code || !strings.Contains(errs, c.says) {
			t.Errorf("config check %v of a busy port: exit %d, %s", c.flags, code, errs)
		}
	}
	if err := os.WriteFile("polylog-data", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, errs, code = run(t, environ, "config", "check", "--strict", "--kafka-listen", taken)
	for _, want := range []string{"another program listens on " + busy.Addr().String(), "--kafka-listen ''", "no folder can be made there"} {
		if code != exitFailed || !strings.Contains(errs, want) {
			t.Errorf("config check of what serve refuses: exit %d, no mention of %q in\n%s", code, want, errs)
		}
	}
	_, errs, code = run(t, []string{"POLYLOG_LOG_LEVEL=loud", "POLYLOG_DATA_SHARDS=0"}, "config", "check")
	for _, want := range []string{"POLYLOG_LOG_LEVEL", "POLYLOG_DATA_SHARDS", "config print"} {
		if code != exitUsage || !strings.Contains(errs, want) {
			t.Errorf("config check: exit %d, no mention of %q in\n%s", code, want, errs)
		}
	}
}

// The YAML that config print writes loads as the same settings.
func TestPrintedConfigIsAFile(t *testing.T) {
	printed, _, code := run(t, []string{"POLYLOG_KAFKA_LISTEN=127.0.0.1:19092", "POLYLOG_DISK_WARN_FREE=3GiB"}, "config", "print", "-o", "yaml")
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
