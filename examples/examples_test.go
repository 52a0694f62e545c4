// Package examples runs every example as its reader would, against a server of its own.
package examples

import (
	"bufio"
	"bytes"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/polylogtest"
)

func TestOrders(t *testing.T) {
	t.Parallel()
	out := example(t, "orders").node("orders.js")
	for _, want := range []string{
		"order 1: charged 20", "order 3: charged 12", "order 2 was dead-lettered: delivery_limit",
		strings.Repeat("order 2: cannot charge -5\n", 3),
	} {
		if !strings.Contains(sorted(out), sorted(want)) {
			t.Errorf("%q is missing:\n%s", want, out)
		}
	}
}

func TestSmoothing(t *testing.T) {
	t.Parallel()
	if out := example(t, "smoothing").python("smoothing.py"); !strings.HasSuffix(out, "all 100 invoices are printed\n") {
		t.Error(out)
	}
}

func TestFanout(t *testing.T) {
	t.Parallel()
	e := example(t, "fanout")
	out := e.run("go", "run", ".")
	if want := "billing has read 1000 purchases\nemail has read 1000 purchases\nfraud has read 1000 purchases\nreports has read 1000 purchases\n"; out != want {
		t.Errorf("%s\nwant\n%s", out, want)
	}
}

func TestTickets(t *testing.T) {
	t.Parallel()
	out := example(t, "tickets").run("go", "run", ".")
	if sorted(out) != "closed: new address\nclosed: new password\nclosed: refund (approved by Ann)\n" {
		t.Error(out)
	}
}

func TestActivity(t *testing.T) {
	t.Parallel()
	if out := example(t, "activity").node("activity.js"); sorted(out) != sorted("/shoes 3\n/ 2\n/hats 1\n") {
		t.Error(out)
	}
}

func TestChanges(t *testing.T) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil || free.Close() != nil {
		t.Fatal(err)
	}
	e, db := example(t, "changes"), pgtest.Start(t, free.Addr().String())
	e.env = append(append(e.env, db.Environment("postgres")...), "PATH="+db.Bin+":"+os.Getenv("PATH"))
	if out := e.python("changes.py"); out != "customer 1 lives in Oslo\ncustomer 2 lives in Rome\n" {
		t.Error(out)
	}
}

func TestSchemas(t *testing.T) {
	t.Parallel()
	out := example(t, "schemas").python("schemas.py")
	if !strings.HasPrefix(out, "refused: ") || !strings.Contains(out, "customer") || !strings.HasSuffix(out, "\n20 EUR\n35 NOK\n") {
		t.Error(out)
	}
}

func TestSurge(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed here")
	}
	out := example(t, "surge").run("python3", "surge.py")
	if out != "airport: 2.5 times the fare\ncentre: 1.0 times the fare\nharbour: 3.0 times the fare\n" {
		t.Error(out)
	}
}

func TestJobs(t *testing.T) {
	t.Parallel()
	e := example(t, "jobs")
	python := e.installPython()
	worker := e.command(python, "-m", "celery", "-A", "tasks", "worker", "--loglevel", "warning", "--concurrency", "1")
	out, err := worker.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	worker.Stderr = worker.Stdout // Celery logs what tasks print
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	e.run(python, "request.py")
	missing := []string{"cat.jpg", "dog.jpg", "owl.jpg"}
	for lines := bufio.NewScanner(out); len(missing) > 0 && lines.Scan(); {
		missing = slices.DeleteFunc(missing, func(name string) bool { return strings.HasSuffix(lines.Text(), "thumbnail of "+name) })
	}
	if len(missing) > 0 {
		t.Errorf("the worker ended before %s", missing)
	}
	if err := worker.Process.Signal(os.Interrupt); err != nil {
		t.Error(err)
	}
	_ = worker.Wait() // Celery's exit status is not under test
}

// sorted sorts the lines of text, because concurrent workers print in any order.
func sorted(text string) string {
	lines := strings.SplitAfter(text, "\n")
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// program is an example that is run in its folder.
type program struct {
	t   *testing.T
	dir string
	env []string
}

func example(t *testing.T, folder string) *program {
	t.Helper()
	s := polylogtest.Start(t)
	return &program{t: t, dir: folder, env: append(os.Environ(),
		"KAFKA_BOOTSTRAP_SERVERS="+s.Kafka, "SCHEMA_REGISTRY_URL="+s.HTTP+"/v1/registry", "AMQP_URL="+s.AMQP, "AWS_ENDPOINT_URL_SQS="+s.AWS,
		"CONNECT_URL="+s.HTTP+"/v1/connect", "KSQL_URL="+s.SQL, "AWS_ACCESS_KEY_ID=any", "AWS_SECRET_ACCESS_KEY=any",
		"AWS_REGION=us-east-1", "AWS_EC2_METADATA_DISABLED=true",
	)}
}

func (p *program) command(name string, args ...string) *exec.Cmd {
	c := exec.CommandContext(context.WithoutCancel(p.t.Context()), name, args...)
	c.Dir, c.Env = p.dir, p.env
	return c
}

// run returns what a program prints. It must succeed.
func (p *program) run(name string, args ...string) string {
	p.t.Helper()
	c := p.command(name, args...)
	var out, errs bytes.Buffer
	c.Stdout, c.Stderr = &out, &errs
	if err := c.Run(); err != nil {
		p.t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, out.String(), errs.String())
	}
	return out.String()
}

// installed returns the folder in which tool has installed the example's packages. The
// folder is cached between runs.
func (p *program) installed(tool string, install func(dir string)) string {
	p.t.Helper()
	if _, err := exec.LookPath(tool); err != nil {
		p.t.Skipf("%s is not installed here", tool)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		p.t.Fatal(err)
	}
	dir := filepath.Join(cache, "polylog-examples", p.dir)
	if _, err := os.Stat(filepath.Join(dir, "done")); err == nil {
		return dir
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		p.t.Fatal(err)
	}
	install(dir)
	if err := os.WriteFile(filepath.Join(dir, "done"), nil, 0o600); err != nil {
		p.t.Fatal(err)
	}
	return dir
}

// fetch runs a download command, and skips the test if it fails.
func (p *program) fetch(name string, args ...string) {
	p.t.Helper()
	if out, err := p.command(name, args...).CombinedOutput(); err != nil {
		p.t.Skipf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

func (p *program) installPython() (python string) {
	p.t.Helper()
	dir := p.installed("python3", func(dir string) {
		p.fetch("python3", "-m", "venv", dir)
		p.fetch(filepath.Join(dir, "bin", "pip"), "install", "-q", "--disable-pip-version-check", "-r", "requirements.txt")
	})
	return filepath.Join(dir, "bin", "python")
}

func (p *program) python(script string) string {
	p.t.Helper()
	return p.run(p.installPython(), script)
}

func (p *program) node(script string) string {
	p.t.Helper()
	dir := p.installed("npm", func(dir string) {
		text, err := os.ReadFile(filepath.Join(p.dir, "package.json"))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, "package.json"), text, 0o600)
		}
		if err != nil {
			p.t.Fatal(err)
		}
		p.fetch("npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", dir)
	})
	p.env = append(p.env, "NODE_PATH="+filepath.Join(dir, "node_modules"))
	return p.run("node", script)
}
