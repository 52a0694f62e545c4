// Package readme runs the examples of README.md and of the SQL guide in order against the real binary.
//
// An example is a fenced block marked sh or python. A comment "# prints: TEXT" in it
// names text that its output must contain.
package readme

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

// exampleTimeout stops an example that hangs.
const exampleTimeout = 3 * time.Minute

var (
	examplePattern = regexp.MustCompile("(?ms)^```(sh|python)\n(.*?)^```$")
	printsPattern  = regexp.MustCompile(`# prints: (.+)`)
	exportPattern  = regexp.MustCompile(`(?m)^export .*\n`)
	pipPattern     = regexp.MustCompile("`pip install ([^`]+)`")
	addressPattern = regexp.MustCompile(`(127\.0\.0\.1|localhost):\d+`)
	clientPattern  = regexp.MustCompile(`(?m)^(aws|curl|kcat|redis-cli) `)
)

// listeners maps the default addresses, which the README uses, to their protocols.
var listeners = map[string]string{
	"127.0.0.1:9092": "kafka", "127.0.0.1:5672": "amqp", "127.0.0.1:4566": "aws", "127.0.0.1:6379": "redis",
	"localhost:15672": "http",
}

// A reader goes on from the README to the SQL guide with the same server, so their names must not clash.
func TestExamples(t *testing.T) {
	s := harness.Start(t)
	t.Run("README", func(t *testing.T) { runPage(t, s, "../../README.md", "") })
	t.Run("SQL", func(t *testing.T) { runPage(t, s, "../../docs/guide/sql.md", "export PATH=\"$PWD/bin:$PATH\"\n") })
}

// runPage runs a page's examples. exports has the export lines that the page takes for granted.
func runPage(t *testing.T, s *harness.Server, path, exports string) {
	page, err := os.ReadFile(path)
	check(t, err)
	examples := examplePattern.FindAllStringSubmatch(string(page), -1)
	packages := pipPattern.FindStringSubmatch(string(page))
	if len(examples) == 0 || packages == nil && bytes.Contains(page, []byte("```python")) {
		t.Fatal("the page has no examples, or no pip command for them")
	}
	// The examples start where "make run" leaves the reader: a running server, and bin/polylog.
	dir := t.TempDir()
	binary, err := filepath.Abs(harness.Binary(t))
	check(t, err)
	check(t, os.Mkdir(filepath.Join(dir, "bin"), 0o700))
	check(t, os.Symlink(binary, filepath.Join(dir, "bin", "polylog")))

	for i, example := range examples {
		language, code := example[1], example[2]
		t.Run(fmt.Sprintf("%d-%s", i+1, language), func(t *testing.T) {
			redirected := redirect(t, s, code)
			if language == "python" {
				run(t, s, dir, code, python(t, strings.Fields(packages[1])), "-c", redirected)
				return
			}
			for _, client := range clientPattern.FindAllStringSubmatch(code, -1) {
				skipWithout(t, client[1])
			}
			run(t, s, dir, code, "bash", "-e", "-o", "pipefail", "-c", exports+redirected)
		})
		exports += strings.Join(exportPattern.FindAllString(code, -1), "") // as a shell would keep them
	}
}

// redirect replaces the default addresses in code with those of the test's server. A
// default port may belong to another program, so a client must name its address.
func redirect(t *testing.T, s *harness.Server, code string) string {
	t.Helper()
	if !addressPattern.MatchString(code) && (clientPattern.MatchString(code) || !strings.Contains(code, "polylog ")) {
		t.Fatalf("this example does not name the server's address:\n%s", code)
	}
	return addressPattern.ReplaceAllStringFunc(code, func(address string) string {
		protocol, ok := listeners[address]
		if !ok {
			t.Fatalf("%s is not the default address of a listener", address)
		}
		return s.Address(protocol)
	})
}

// run runs a command in dir, and compares its output with the comments in code.
func run(t *testing.T, s *harness.Server, dir, code, name string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), exampleTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "AWS_") || strings.HasPrefix(v, "POLYLOG_")
	})
	cmd.Env = append(cmd.Env, "POLYLOG_BROKERS="+s.Kafka(), "POLYLOG_HTTP="+s.HTTP(), "AWS_EC2_METADATA_DISABLED=true")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\nfailed: %v\n%s%s", code, err, out, &stderr)
	}
	wants := printsPattern.FindAllStringSubmatch(code, -1)
	if len(wants) == 0 {
		t.Errorf("%s\nhas no comment that says what it prints", code)
	}
	for _, want := range wants {
		if !strings.Contains(string(out), want[1]) {
			t.Errorf("%s\ndid not print %q, but:\n%s", code, want[1], out)
		}
	}
}

// python returns an interpreter that has the packages. They are installed once, in the
// user's cache folder; the test is skipped if they cannot be downloaded.
func python(t *testing.T, packages []string) string {
	t.Helper()
	skipWithout(t, "python3")
	cache, err := os.UserCacheDir()
	check(t, err)
	dir := filepath.Join(cache, "polylog-readme", strings.Join(packages, "+"))
	interpreter, done := filepath.Join(dir, "bin", "python"), filepath.Join(dir, "done")
	if _, err := os.Stat(done); err == nil {
		return interpreter
	}
	for _, args := range [][]string{
		{"python3", "-m", "venv", dir},
		append([]string{interpreter, "-m", "pip", "install", "-q", "--no-compile", "--disable-pip-version-check"}, packages...),
	} {
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			harness.Missing(t, "%s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	check(t, os.WriteFile(done, nil, 0o600))
	return interpreter
}

func skipWithout(t *testing.T, program string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		harness.Missing(t, "%s is not installed", program)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
