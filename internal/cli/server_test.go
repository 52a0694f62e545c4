package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// served runs command lines against a server in this process.
type served struct {
	t       *testing.T
	brokers string
	server  *server.Server
}

func serve(t *testing.T) *served {
	t.Helper()
	c := config.Default()
	c.Data.Dir, c.Data.Shards, c.Kafka.Listen, c.AMQP.Listen, c.HTTP.Listen = "data", 2, "127.0.0.1:0", "", ""
	c.AWS.Listen, c.Redis.Listen, c.Registry.Listen, c.SQL.Listen = "", "", "", ""
	s, err := server.Start(t.Context(), server.Options{Config: c, FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return &served{t, s.Address("kafka", false), s}
}

func (s *served) run(stdin string, args ...string) (out, errs string, code int) {
	s.t.Helper()
	var o, e bytes.Buffer
	app := &App{Version: "test", In: strings.NewReader(stdin), Out: &o, Err: &e, Environ: []string{"POLYLOG_BROKERS=" + s.brokers}}
	code = app.Run(context.Background(), args)
	return o.String(), e.String(), code
}

// ok runs a command that must succeed with nothing on stderr.
func (s *served) ok(stdin string, args ...string) string {
	s.t.Helper()
	out, errs, code := s.run(stdin, args...)
	if code != 0 || errs != "" {
		s.t.Fatalf("polylog %s: exit %d, %s", strings.Join(args, " "), code, errs)
	}
	return out
}

func TestTopics(t *testing.T) {
	s := serve(t)
	if out := s.ok("", "topic", "list", "-o", "json"); out != "[]\n" {
		t.Errorf("no topics: %q", out)
	}
	s.ok("", "topic", "create", "a", "b", "-p", "3", "-c", "retention.ms=1000")
	if out := s.ok("", "topic", "list"); !strings.Contains(out, "a      3            1\n") {
		t.Errorf("list:\n%s", out)
	}
	out := s.ok("", "topic", "describe", "a")
	if !strings.Contains(out, "retention.ms   1000") || !strings.Contains(out, "2           1        0       0     0") {
		t.Errorf("describe:\n%s", out)
	}
	wide := s.ok("", "topic", "describe", "a", "-o", "wide")
	if !strings.Contains(wide, "cleanup.policy") || strings.Contains(out, "cleanup.policy") {
		t.Errorf("defaults belong into the wide form alone:\n%s\n%s", out, wide)
	}
	var d struct {
		Name       string
		Partitions []any
	}
	err := json.Unmarshal([]byte(s.ok("", "topic", "describe", "a", "-o", "json")), &d)
	if err != nil || d.Name != "a" || len(d.Partitions) != 3 {
		t.Errorf("as JSON: %+v, %v", d, err)
	}
	s.ok("", "topic", "delete", "a", "--permanent")
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"topic", "describe", "a"}, command.ExitNotFound, "polylog topic list"},
		{[]string{"topic", "create", "b"}, command.ExitRefused, "--if-not-exists"},
		{[]string{"topic", "create", "c", "-c", "no.such.setting=1"}, command.ExitRefused, "INVALID_CONFIG"},
		{[]string{"consume", "a", "-e"}, command.ExitNotFound, "topic a: "},
		{[]string{"group", "describe", "g"}, command.ExitNotFound, "polylog group list"},
		{[]string{"produce", "b", "-p", "7"}, command.ExitFailed, "topic b: it has no partition 7"},
		{[]string{"produce", "b", "-p", "-2"}, command.ExitUsage, "--partition -2"},
		{[]string{"produce", "new", "-p", "7"}, command.ExitNotFound, "would be created without partition 7"},
		{[]string{"topic", "describe", "new"}, command.ExitNotFound, "polylog topic list"},
		{[]string{"consume", "b", "-p", "7"}, command.ExitFailed, "there is no partition 7"},
	} {
		out, errs, code := s.run("x\n", c.args...)
		if code != c.code || !strings.Contains(errs, c.want) || out != "" {
			t.Errorf("polylog %s: exit %d, %q, want %d and %q", strings.Join(c.args, " "), code, errs, c.code, c.want)
		}
	}
}

func TestProduceConsume(t *testing.T) {
	s := serve(t)
	s.ok("a\nb\n\n", "produce", "t", "-H", "h=1", "--key", "k")
	for _, c := range []struct{ args, want string }{
		{"-e", "a\nb\n\n"},
		{`-e -f %o:%k=%v%h{,%k:%v};`, "0:k=a,h:1;1:k=b,h:1;2:k=,h:1;"},
		{"-n 2", "a\nb\n"},
		{"-e -o 1", "b\n\n"},
		{"-e -o -1", "\n"},
		{"-e -o +1", "b\n\n"},
		{"-o 0:1", "a\n"},
		{"-o :+2", "a\nb\n"},
		{"-e -o end", ""},
		{"-e -o @-1h", "a\nb\n\n"},
		{"-e -o @2100-01-01", ""},
		{"-e -p 0", "a\nb\n\n"},
		{"-e -o 9", ""},
		{"-o 2:9 -n 1", "\n"},
		{"-o 1:9 -e", "b\n\n"},
		{"-o :9 -e", "a\nb\n\n"},
	} {
		if out := s.ok("", append([]string{"consume", "t"}, strings.Fields(c.args)...)...); out != c.want {
			t.Errorf("consume %s: %q, want %q", c.args, out, c.want)
		}
	}
	s.ok("", "topic", "trim", "t", "--before", "2")
	if _, errs, code := s.run("", "consume", "t", "-e", "-o", "1"); code != command.ExitRefused || !strings.Contains(errs, "(kept: 2 to 3)") {
		t.Errorf("an offset that is gone: exit %d, %s", code, errs)
	}
	out, errs, code := s.run("", "topic", "delete", "t", "--dry-run")
	if code != 0 || !strings.Contains(out, "1 offset in 1 partition") || !strings.Contains(errs, "--http") {
		t.Errorf("dry run: exit %d, %s%s", code, out, errs)
	}
}

func TestProduceFiles(t *testing.T) {
	s := serve(t)
	dir := t.TempDir()
	one, two := filepath.Join(dir, "one"), filepath.Join(dir, "two")
	for path, text := range map[string]string{one: "1\n2\n", two: "3\n4"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.ok("", "produce", "lines", one, two, "-z", "zstd")
	if out := s.ok("", "consume", "lines", "-e"); out != "1\n2\n3\n4\n" {
		t.Errorf("lines: %q", out)
	}
	s.ok("", "produce", "whole", one, two, "--whole", "--acks", "1")
	if out := s.ok("", "consume", "whole", "-e", "-f", "[%v]"); out != "[1\n2\n][3\n4]" {
		t.Errorf("whole: %q", out)
	}
	s.ok("k|\n", "produce", "null", "-k", "|", "-Z")
	if out := s.ok("", "consume", "null", "-e", "-f", "%K %V"); out != "1 -1" {
		t.Errorf("tombstone: %q", out)
	}
	_, errs, code := s.run("", "produce", "lines", filepath.Join(dir, "three"))
	if code != command.ExitFailed || !strings.Contains(errs, "three") {
		t.Errorf("a missing file: exit %d, %s", code, errs)
	}
}

// Byte order marks, UTF-16 and Windows line ends give the same records. Other encodings cause a
// warning or an error.
func TestProduceTextAsPeopleSaveIt(t *testing.T) {
	s := serve(t)
	const lines, object = "1:Grüße\n2:水\n", `{"key":"1","value":"Grüße"}` + "\n" + `{"key":"2","value":"水"}` + "\n"
	wide := func(text string) string {
		b := []byte("\xff\xfe")
		for _, unit := range utf16.Encode([]rune(text)) {
			b = append(b, byte(unit), byte(unit>>8))
		}
		return string(b)
	}
	latin := strings.NewReplacer("ü", "\xfc", "ß", "\xdf", "水", "").Replace
	for i, c := range []struct {
		in, flag, want, said string
		code                 int
	}{
		{lines, "-k:", "1=Grüße|2=水|", "", 0},
		{"\xef\xbb\xbf" + strings.ReplaceAll(lines, "\n", "\r\n") + "\r\n", "-k:", "1=Grüße|2=水|", "", 0},
		{wide(strings.ReplaceAll(lines, "\n", "\r\n")), "-k:", "1=Grüße|2=水|", "", 0},
		{"\xef\xbb\xbf" + strings.ReplaceAll(lines, "\n", "\r\n"), `-f%k:%v\n`, "1=Grüße|2=水|", "", 0},
		{"title\n" + lines, "-k:", "", `line 1: no ":" in "title"`, command.ExitFailed},
		{latin(lines), "-k:", "1=Gr\xfc\xdfe|2=|", "warning: line 1 looks like text in an older encoding", 0},
		{"\xff\x00\r\n", "--whole", "=\xff\x00\r\n|", "", 0},
		{object, "-fjson", "1=Grüße|2=水|", "", 0},
		{"\xef\xbb\xbf" + strings.ReplaceAll(object, "\n", "\r\n"), "-fjson", "1=Grüße|2=水|", "", 0},
		{wide(object), "-fjson", "1=Grüße|2=水|", "", 0},
		{latin(object), "-fjson", "", "line 1 is not UTF-8", command.ExitFailed},
		{`{"value":"x","timestamp":1767225600}`, "-fjson", "=x|", "warning: the timestamp 1767225600 is in 1970", 0},
		{`{"value":{"id":1}}`, "-fjson", "", `line 1: "value" is an object and should be a text in quotes`, command.ExitFailed},
	} {
		topic := fmt.Sprint("saved-", i)
		_, errs, code := s.run(c.in, "produce", topic, c.flag)
		if code != c.code || !strings.Contains(errs, c.said) || c.said == "" && errs != "" {
			t.Errorf("produce %s of %q: exit %d, %s; want %d, %s", c.flag, c.in, code, errs, c.code, c.said)
		}
		if got := s.ok("", "consume", topic, "-e", "-f", "%k=%v|"); got != c.want {
			t.Errorf("produce %s of %q: %q, want %q", c.flag, c.in, got, c.want)
		}
	}
}

func TestJSONLinesAgain(t *testing.T) {
	s := serve(t)
	in := "\x00\xff|\xc3(\nkey|\n|v\n"
	s.ok(in, "produce", "a", "-k", "|", "-H", "name=value")
	lines := s.ok("", "consume", "a", "-e", "-f", "json")
	s.ok(lines, "produce", "b", "-f", "json")
	if out := s.ok("", "consume", "b", "-e", "-f", `%k|%v\n`); out != in {
		t.Errorf("came back as %q, was %q", out, in)
	}
}

// The server, like Kafka, does not normalise passwords, so the client must not either.
func TestPasswordIsNotNormalised(t *testing.T) {
	s := serve(t)
	if err := s.server.CreateFirstUser("ann:m²"); err != nil {
		t.Fatal(err)
	}
	s.ok("", "topic", "list", "-u", "ann:m²")
	_, errs, code := s.run("", "topic", "list", "-u", "ann:m2")
	if code != command.ExitRefused || !strings.Contains(errs, "logging in: wrong user or password") {
		t.Errorf("exit %d, %s", code, errs)
	}
}

func TestTimestampsAreExact(t *testing.T) {
	s := serve(t)
	s.ok("", "topic", "create", "t", "-c", "message.timestamp.after.max.ms=9223372036854775807")
	const in = "0 a\n1767225600123 b\n1767225600123456 c\n1767225600123456789 d\n" // ms, µs and ns
	s.ok(in, "produce", "t", "-f", `%d %v\n`)
	if out := s.ok("", "consume", "t", "-e", "-f", `%d %v\n`); out != in {
		t.Errorf("got %q", out)
	}
}

// TestManyRecords goes through several requests and several batches.
func TestManyRecords(t *testing.T) {
	s := serve(t)
	s.ok("", "topic", "create", "many", "-p", "4")
	const n = 50_000
	in := strings.Repeat(strings.Repeat("x", 99)+"\n", n)
	s.ok(in, "produce", "many", "-z", "lz4")
	if out := s.ok("", "consume", "many", "-e"); len(out) != len(in) {
		t.Errorf("%d bytes came back, want %d", len(out), len(in))
	}
}

func TestDescribeWithoutTheRightToSeeSettings(t *testing.T) {
	s := serve(t)
	s.ok("", "topic", "create", "orders", "--config", "retention.ms=777000")
	s.ok("", "group", "create", "billing", "--topic", "orders")
	users := s.server.Broker().Metadata
	_, err := broker.AwaitValue(func(done func(bool, error)) {
		users.PutUser(nil, &metadata.UserSpec{Name: "ann", Password: "secret"}, done)
	})
	if err == nil {
		err = broker.Await(func(done func(error)) { users.SetPermission(nil, "ann", "/", "^$", "^$", ".*", done) })
	}
	if err != nil {
		t.Fatal(err)
	}
	for noun, name := range map[string]string{"topic": "orders", "group": "billing"} {
		out, errs, code := s.run("", noun, "describe", name, "--user", "ann:secret")
		if code != 0 || !strings.Contains(out, "PARTITION") || !strings.Contains(out, "hidden: you lack") || strings.Contains(out, "777000") {
			t.Errorf("%s describe: exit %d, %s%s", noun, code, out, errs)
		}
	}
}
