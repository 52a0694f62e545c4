package readme

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

// exampleTimeout stops an example that hangs.
const exampleTimeout = 3 * time.Minute

var (
	exportPattern  = regexp.MustCompile(`(?m)^export .*\n`)
	addressPattern = regexp.MustCompile(`\b(\d+\.\d+\.\d+\.\d+|[a-z][a-z0-9.-]*):\d{4,5}\b`)
	hostPattern    = regexp.MustCompile(`://(?:[^\s/@]*@)?(\w[\w.:-]*)`)
	clientPattern  = regexp.MustCompile(`\b(aws|curl|kcat|mosquitto_[ps]ub|redis-cli) .*`)
)

// listeners maps the default addresses, which the pages use, to their protocols.
var listeners = map[string]string{
	"127.0.0.1:9092": "kafka", "127.0.0.1:5672": "amqp", "127.0.0.1:4566": "aws", "127.0.0.1:6379": "redis",
	"localhost:15672": "http", "localhost:8081": "registry", "localhost:8088": "sql", "127.0.0.1:1883": "mqtt",
}

// oldListeners does the same for the broker that a reader moves from. A second Polylog plays it.
var oldListeners = map[string]string{
	"kafka1:9092": "kafka", "rabbitmq:5672": "amqp", "rabbitmq:15672": "http", "old-registry:8081": "registry",
}

// terminal is where a reader pastes one page's examples.
type terminal struct {
	t         *testing.T
	dir       string
	env       []string
	exports   string            // the export lines of earlier examples, as a shell would keep them
	addresses map[string]string // from the page's to the test's
}

// newTerminal starts what the page takes for granted.
func newTerminal(t *testing.T, s *harness.Server, page string) *terminal {
	r := &terminal{t: t, dir: t.TempDir(), addresses: map[string]string{
		"127.0.0.1:9000": harness.Reserve(t), // the reader's own HTTP server
	}}
	if slices.ContainsFunc(addressPattern.FindAllString(page, -1), func(a string) bool { return oldListeners[a] != "" }) {
		s = harness.Start(t) // a move starts with an empty server
		r.route(oldListeners, oldBroker(t))
	}
	if strings.Contains(page, "access-key create") {
		s = harness.Start(t) // once a key exists, the other pages' unsigned requests would fail
	}
	r.route(listeners, s)

	binary, err := filepath.Abs(harness.Binary(t))
	check(t, err)
	bin := filepath.Join(r.dir, "bin")
	check(t, os.Mkdir(bin, 0o700))
	check(t, os.Symlink(binary, filepath.Join(bin, "polylog")))
	if strings.Contains(page, "$PGHOST") {
		db := pgtest.Start(t, harness.Reserve(t))
		r.env, bin = db.Environment("postgres"), bin+":"+db.Bin
	}
	if strings.Contains(page, "$S3_URL") {
		r.env = append(r.env, startS3(t)...)
	}
	// The developer's own profiles and credentials must not reach the examples.
	r.env = append(r.env, "PATH="+bin+":"+os.Getenv("PATH"), "HOME="+r.dir, "TMPDIR="+r.dir,
		"POLYLOG_BROKERS="+s.Kafka(), "POLYLOG_HTTP="+s.HTTP(), "AWS_EC2_METADATA_DISABLED=true")
	return r
}

func (r *terminal) route(protocols map[string]string, s *harness.Server) {
	for address, protocol := range protocols {
		r.addresses[address] = s.Address(protocol)
	}
}

// oldBroker starts a server with the user and the objects that the pages about moving expect.
func oldBroker(t *testing.T) *harness.Server {
	s := harness.Start(t)
	for _, step := range []struct{ stdin, command string }{
		{"secret\n", "user create mover --tag administrator"},
		{"", "permission set mover"},
		{"", "queue create orders"},
		{"", "exchange create orders"},
		{"one espresso\n", "produce orders"},
	} {
		if _, errs, code := s.CLI(step.stdin, strings.Fields(step.command)...); code != 0 {
			t.Fatalf("%s: %s", step.command, errs)
		}
	}
	return s
}

// redirect replaces the addresses in an example with those of the test's servers. A default
// port may belong to another program, so a client must name its address.
func (r *terminal) redirect(e example) string {
	clients := clientPattern.FindAllString(e.code, -1)
	if e.language == "python" {
		clients = []string{e.code}
	}
	for _, client := range clients {
		if !addressPattern.MatchString(client) && !strings.Contains(client, "$S3_URL") {
			r.t.Fatalf("this example does not name the server's address:\n%s", client)
		}
	}
	replacement := func(address string) string {
		if r.addresses[address] == "" {
			r.t.Fatalf("the test has no server for %s:\n%s", address, e.code)
		}
		return r.addresses[address]
	}
	code := printsPattern.ReplaceAllString(e.code, "")
	for _, url := range hostPattern.FindAllStringSubmatch(code, -1) {
		replacement(url[1]) // refuses a URL without a port
	}
	return addressPattern.ReplaceAllStringFunc(code, replacement)
}

func (r *terminal) run(e example) (out, errs string, err error) {
	code := r.redirect(e)
	args := []string{"bash", "-e", "-u", "-o", "pipefail", "-c", r.exports + code}
	if e.language == "python" {
		args = []string{python(r.t), "-c", code}
	}
	for _, client := range clientPattern.FindAllStringSubmatch(code, -1) {
		skipWithout(r.t, client[1])
	}
	r.exports += strings.Join(exportPattern.FindAllString(code, -1), "")

	ctx, cancel := context.WithTimeout(r.t.Context(), exampleTimeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = r.dir, r.env, &stdout, &stderr, 10*time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	check(r.t, cmd.Start())
	if err = cmd.Wait(); err != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the example's background processes, if any
	}
	return stdout.String(), stderr.String(), err
}

var installing sync.Mutex

// python returns an interpreter that has the pages' packages. They are installed once, in the
// user's cache folder; the test is skipped if they cannot be downloaded.
func python(t *testing.T) string {
	t.Helper()
	skipWithout(t, "python3")
	installing.Lock()
	defer installing.Unlock()
	packages := []string{"kafka-python", "pika<2", "boto3", "redis"}
	cache, err := os.UserCacheDir()
	check(t, err)
	dir := filepath.Join(cache, "polylog-readme", strings.ReplaceAll(strings.Join(packages, "+"), "<", "-"))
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
