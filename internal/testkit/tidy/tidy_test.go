package tidy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// TestProjectRules checks the whole repository against the rules, including the test and
// benchmark modules.
func TestProjectRules(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	var paths []string
	for _, sub := range []string{"", "test", "bench"} {
		if _, err := os.Stat(filepath.Join(root, sub, "go.mod")); err != nil {
			continue
		}
		pkgs, err := load(root, sub)
		if err != nil {
			t.Fatal(err)
		}
		if len(pkgs) == 0 {
			t.Fatalf("module %q has no packages: the rules looked at nothing", sub)
		}
		for _, b := range check(pkgs) {
			t.Error(b)
		}
		for _, p := range pkgs {
			paths = append(paths, p.path)
		}
	}
	for _, folder := range vacant(paths) {
		t.Errorf("internal/testkit/tidy: a rule names %s, where no package is", folder)
	}
}

// TestLayoutOutsideTheLayers checks the modules to which the other rules do not apply.
func TestLayoutOutsideTheLayers(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	in := &inspector{}
	for _, sub := range []string{"examples", "packaging"} {
		pkgs, err := load(root, sub)
		if err != nil || len(pkgs) == 0 {
			t.Fatalf("module %q has no packages: %v", sub, err)
		}
		for _, p := range pkgs {
			for _, f := range p.files {
				in.layout(f)
			}
		}
	}
	for _, b := range in.found {
		t.Error(b)
	}
}

// TestArchitectureShowsTheLayers compares the folders of internal/, the table of layers and
// the table in ARCHITECTURE.md, which lists the highest layer first.
func TestArchitectureShowsTheLayers(t *testing.T) {
	page, err := os.ReadFile("../../../ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	var shown, enforced []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z]+)/` ").FindAllSubmatch(page, -1) {
		shown = append(shown, string(row[1]))
	}
	for _, l := range slices.Backward(layers) {
		if name, ok := strings.CutPrefix(l.folder, "internal/"); ok {
			enforced = append(enforced, name)
		}
	}
	if !slices.Equal(shown, enforced) {
		t.Errorf("ARCHITECTURE.md shows %v, layers.go enforces %v", shown, enforced)
	}
	if len(enforced) > maxInternalFolders {
		t.Errorf("internal/ has %d folders; the limit is %d", len(enforced), maxInternalFolders)
	}
}

// TestVacant checks the function vacant on a package list from which one package is removed
// while its sub-package stays.
func TestVacant(t *testing.T) {
	var all []string
	for _, folder := range vacant(nil) {
		if folder != "internal/lib/page" && folder != "internal/state" {
			all = append(all, folder)
		}
	}
	if got := fmt.Sprint(vacant(append(all, "internal/state/route", "internal/pages"))); got != "[internal/lib/page]" {
		t.Errorf("without a package are %s", got)
	}
}

// TestLinks follows the links of every page, and the paths in comments, messages and templates.
func TestLinks(t *testing.T) { checkLinks(t, "../../..") }

// TestPackagedLinks follows the links in the tree that the archives, the deb and the rpm ship.
func TestPackagedLinks(t *testing.T) {
	folder := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "bash", "../../../packaging/manual", folder).CombinedOutput(); err != nil {
		t.Fatalf("packaging/manual: %v\n%s", err, out)
	}
	if _, err := os.Stat(filepath.Join(folder, "README.md")); err != nil {
		t.Fatal(err)
	}
	checkLinks(t, folder)
}

func checkLinks(t *testing.T, folder string) {
	t.Helper()
	dead, err := deadLinks(os.DirFS(folder))
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range dead {
		if b.file != "internal/testkit/tidy/tidy_test.go" { // TestDeadLinks names missing pages on purpose
			t.Error(b)
		}
	}
}

func TestDeadLinks(t *testing.T) {
	repo := fstest.MapFS{
		"a.md":          {Data: []byte("# A\n[b](docs/b.md) [c](docs/b.md#it-is-here) [a](#a) [x](https://x.org/y) [d](docs)\n```\n[no](link)\n```\n")},
		"docs/b.md":     {Data: []byte("## It is `here`!\n[a](../a.md)\n[c](c.md)\n[d](#nowhere) [e](../a.md#b)\n")},
		"s.go":          {Data: []byte("// See docs/b.md#it-is-here.\nconst hint = `see docs/c.md`\n")},
		"u.go":          {Data: []byte("'polylog manual x/c#c'\n'polylog manual x/d'\n\"manual/x/c.html#d\"\n'polylog manual adr/e'")},
		"docs/x/c.md":   {Data: []byte("# C\n")},
		"docs/adr/e.md": {Data: []byte("# E\n")},
		"t.html":        {Data: []byte("<p>See docs/b.md#gone.</p>")},
	}
	dead, err := deadLinks(repo)
	if err != nil {
		t.Fatal(err)
	}
	want := "[docs/b.md:3: a link to docs/c.md, which does not exist " +
		"docs/b.md:4: a link to #nowhere of docs/b.md, which has no such headline " +
		"docs/b.md:4: a link to #b of a.md, which has no such headline " +
		"s.go:2: a link to docs/c.md, which does not exist " +
		"t.html:1: a link to #gone of docs/b.md, which has no such headline " +
		"u.go:2: a link to docs/x/d.md, which does not exist " +
		"u.go:3: a link to #d of docs/x/c.md, which has no such headline " +
		"u.go:4: the manual in the binary lacks docs/adr/e.md]"
	if got := fmt.Sprint(dead); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func lines(n int) string { return strings.Repeat("\n", n) }

const doc = "// Package p is planted.\n"

// The table planted holds a deliberate violation of every rule, with the expected message. An
// empty message means that the code is valid.
var planted = []struct {
	name, file, src, want string
}{
	{"downward is fine", "internal/broker/b.go", doc + `package p; import _ "` + module + `/internal/store"`, ""},
	{"own sub-package", "internal/protocol/kafka/k.go", doc + `package p; import _ "` + module + `/internal/protocol/kafka/wire"`, ""},
	{"external test", "internal/store/x_test.go", doc + `package p_test; import _ "` + module + `/internal/store"`, ""},
	{"upward", "internal/store/s.go", doc + `package p; import _ "` + module + `/internal/broker"`, "internal/store imports internal/broker: imports go only downward"},
	{"upward in a test", "internal/store/s_test.go", doc + `package p; import _ "` + module + `/internal/replica"`, "only downward"},
	{"child of the store upward", "internal/store/wal/s.go", doc + `package p; import _ "` + module + `/internal/store"`, "only downward"},
	{"siblings in state", "internal/state/group/g.go", doc + `package p; import _ "` + module + `/internal/state/topic"`, "siblings never import each other"},
	{"siblings in protocol", "internal/protocol/amqp/a.go", doc + `package p; import _ "` + module + `/internal/protocol/kafka/wire"`, "siblings never import each other"},
	{"what protocols share", "internal/protocol/sqs/a.go", doc + `package p; import _ "` + module + `/internal/protocol/listen"`, ""},
	{"parts of the broker", "internal/broker/queues/d.go", doc + `package p; import _ "` + module + `/internal/broker/metadata"`, "siblings never import each other"},
	{"shard imports a part", "internal/broker/shard/s.go", doc + `package p; import _ "` + module + `/internal/broker/queues"`, "only downward"},
	{"a part imports the broker", "internal/broker/queues/d.go", doc + `package p; import _ "` + module + `/internal/broker"`, "only downward"},
	{"a part imports shard", "internal/broker/queues/d.go", doc + `package p; import _ "` + module + `/internal/broker/shard"`, ""},
	{"child imports parent", "internal/protocol/kafka/wire/w.go", doc + `package p; import _ "` + module + `/internal/protocol/kafka"`, "sub-package never imports"},
	{"test-only package imported", "cmd/polylog/m.go", doc + `package p; import _ "` + module + `/internal/testkit/sim"`, "which serves tests"},
	{"private layer imported", "test/kafka/k.go", doc + `package p; import _ "` + module + `/cmd/polylog"`, "nothing imports cmd"},
	{"web imports server", "internal/web/api/a.go", doc + `package p; import _ "` + module + `/internal/server"`, "only downward"},
	{"a test of web starts a server", "internal/web/api/a_test.go", doc + `package p_test; import _ "` + module + `/internal/server"`, ""},
	{"no layer", "internal/util/u.go", doc + `package p`, "is in no layer"},
	{"import of no layer", "internal/server/u.go", doc + `package p; import _ "` + module + `/internal/util"`, "is in no layer"},
	{"config below server", "internal/broker/c.go", doc + `package p; import _ "` + module + `/internal/server/config"`, "only downward"},
	{"config outside server and cli", "internal/web/api/c.go", doc + `package p; import _ "` + module + `/internal/server/config"`, "only the code that starts a server may read the configuration"},

	{"state imports store", "internal/state/topic/t.go", doc + `package p; import _ "` + module + `/internal/store"`, "state is pure"},
	{"state imports a module", "internal/state/topic/t.go", doc + `package p; import _ "github.com/google/uuid"`, "state is pure"},
	{"state imports the clock", "internal/state/topic/t.go", doc + `package p; import _ "time"`, "state is pure"},
	{"state runs programs", "internal/state/topic/t.go", doc + `package p; import _ "os/exec"`, "state is pure"},
	{"state imports os", "internal/state/topic/t.go", doc + `package p; import _ "os"`, "state is pure"},
	{"state starts a goroutine", "internal/state/topic/t.go", doc + "package p\nfunc f() { go f() }", "starts a goroutine"},
	{"state's own things", "internal/state/topic/t.go", doc + `package p; import (_ "` + module + `/internal/record"; _ "` + module + `/internal/lib/page"; _ "slices")`, ""},
	{"a test of state may use rapid", "internal/state/topic/t_test.go", doc + `package p; import _ "pgregory.net/rapid"`, ""},

	{"time.Now in state", "internal/state/topic/t.go", doc + `package p; import "time"; var _ = time.Now`, "time.Now: use log time"},
	{"time.Now in a codec", "internal/record/t.go", doc + `package p; import clk "time"; var _ = clk.Now()`, "time.Now"},
	{"time.Now in a session", "internal/protocol/kafka/session.go", doc + `package p; import "time"; var _ = time.Since`, "time.Since"},
	{"time.Now in the connection", "internal/protocol/kafka/conn.go", doc + `package p; import "time"; var _ = time.Now()`, ""},
	{"a deadline in membership", "internal/cluster/membership/t.go", doc + `package p; import "context"; var _ = context.WithTimeout`, "use the Environment"},
	{"sleep in a test", "internal/server/s_test.go", doc + `package p; import "time"; func f() { time.Sleep(1) }`, "a test that sleeps"},
	{"sleep in the test module", "test/crash/s_test.go", doc + `package p; import "time"; func f() { time.Sleep(1) }`, "a test that sleeps"},
	{"files past the seam", "internal/store/s.go", doc + `package p; import "os"; var _ = os.Open`, "through pebble's vfs"},
	{"a walk past the seam", "internal/store/s.go", doc + `package p; import "path/filepath"; var _ = filepath.WalkDir`, "through pebble's vfs"},
	{"a socket in the broker", "internal/broker/b.go", doc + `package p; import _ "net"`, "may use sockets"},
	{"HTTP in the broker", "internal/broker/b.go", doc + `package p; import _ "net/http"`, "may use sockets"},
	{"a connection in a codec", "internal/protocol/kafka/wire/w.go", doc + `package p; import "net"; var _ net.Conn`, "only conn.go"},
	{"a connection in an operation", "internal/protocol/amqp/basic_get.go", doc + `package p; import "net"; var _ = net.Dial`, "only conn.go"},
	{"a connection in the connection", "internal/protocol/amqp/conn.go", doc + `package p; import "net"; var _ net.Conn`, ""},
	{"buffers in a codec", "internal/protocol/kafka/wire/w.go", doc + `package p; import "net"; var _ net.Buffers`, ""},
	{"a test's package shipped", "internal/store/s.go", doc + `package p; import _ "` + module + `/internal/testkit/crashfs"`, "which serves tests"},
	{"testing shipped", "internal/server/s.go", doc + `package p; import _ "testing"`, "which serves tests"},
	{"what serves tests in a test", "internal/store/s_test.go", doc + `package p; import (_ "testing"; _ "` + module + `/internal/testkit/crashfs")`, ""},
	{"what serves tests among its like", "internal/testkit/brokertest/b.go", doc + `package p; import _ "` + module + `/internal/testkit/crashfs"`, ""},
	{"a dot", "internal/server/s.go", doc + `package p; import . "strings"; var _ = ToLower`, "by a dot"},
	{"a name that says nothing", "internal/server/util.go", doc + "package p", "says nothing"},
	{"a name that says something", "internal/server/utilization.go", doc + "package p", ""},
	{"Go's own routes", "internal/server/s.go", doc + `package p; import _ "net/http/pprof"`, "serves the command line"},
	{"a label", "internal/server/s.go", doc + `package p; import "runtime/pprof"; var _ = pprof.Do`, "labels would carry"},
	{"an annotation", "internal/server/s.go", doc + `package p; import "runtime/trace"; var _ = trace.Log`, "annotations would carry"},
	{"the old rand", "internal/server/s.go", doc + `package p; import _ "math/rand"`, "math/rand/v2"},
	{"the shared random source", "internal/replica/r.go", doc + `package p; import "math/rand/v2"; var _ = rand.IntN`, "replayed from a seed"},
	{"standard log", "internal/server/s.go", doc + `package p; import _ "log"`, "log/slog"},
	{"printing", "internal/server/s.go", doc + `package p; import "fmt"; var _ = fmt.Println`, "only the command line prints"},
	{"testify", "internal/server/s_test.go", doc + `package p; import _ "github.com/stretchr/testify/require"`, "plain comparisons"},
	{"client SDK", "internal/server/c.go", doc + `package p; import _ "github.com/twmb/franz-go/pkg/kgo"`, "client libraries"},
	{"client SDK in a test", "internal/cli/c_test.go", doc + `package p; import _ "github.com/IBM/sarama"`, "client libraries"},
	{"client SDK where it belongs", "test/kafka/c_test.go", doc + `package p; import _ "github.com/twmb/franz-go/pkg/kgo"`, ""},

	{"no package comment", "internal/store/s.go", "package p", "no package comment"},
	{"long function", "internal/store/s.go", doc + "package p\nfunc f() {" + lines(maxFuncLines) + "}", "function f has 81 lines"},
	{"function at the limit", "internal/store/s.go", doc + "package p\nfunc f() {" + lines(maxFuncLines-1) + "}", ""},
	{"long method in a test", "internal/store/s_test.go", doc + "package p\ntype T int\nfunc (T) f() {" + lines(maxFuncLines) + "}", "function f has 81 lines"},
	{"long literal", "internal/store/s.go", doc + "package p\nvar f = func() {" + lines(maxFuncLines) + "}", "function literal has 81 lines"},
	{"long file", "internal/store/s.go", doc + "package p" + lines(maxFileLines), "the limit is 600"},
	{"file at the limit", "internal/store/s.go", doc + "package p" + lines(maxFileLines-2), ""},
	{"long test file", "internal/store/s_test.go", doc + "package p" + lines(maxTestFileLines), "the limit is 1000"},
	{"longer test file", "internal/store/s_test.go", doc + "package p" + lines(maxFileLines), ""},
	{"web proposes", "internal/web/api/a.go", doc + "package p\nfunc f() { q.b.Metadata.PutUser() }", "Metadata.PutUser proposes"},
	{"web proposes by an alias", "internal/web/api/a.go", doc + "package p\nfunc f() { m := b.Metadata; m.Bind() }", "Metadata.Bind proposes"},
	{"web reads", "internal/web/api/a.go", doc + "package p\nfunc f() { b.Metadata.Bindings(); b.Metadata.SettingWarnings() }", ""},
	{"the console imports the broker", "internal/web/console/a.go", doc + "package p\nimport _ \"" + module + "/internal/broker/shard\"", "only through operations"},
	{"the console takes the broker", "internal/web/console/a.go", doc + "package p\nfunc f() { q.c.node.Broker().Health() }", "only through operations"},
	{"a test of the console takes the broker", "internal/web/console/a_test.go", doc + "package p\nfunc f() { s.Broker() }", ""},
	{"a POSIX error", "internal/store/s.go", doc + "package p\nvar full = errors.Is(err, syscall.ENOSPC)", "syserr.Is"},
	{"a page's path in a message", "internal/store/s.go", doc + `package p; const m = "see docs/operate/damage.md"`, "names a page by its path"},
	{"the server imports the pages", "internal/server/s.go", doc + `package p; import _ "` + module + `/docs"`, "only downward"},
	{"init", "internal/store/s.go", doc + "package p\nfunc init() {}", "func init"},
	{"a method named init", "internal/store/s.go", doc + "package p\ntype T int\nfunc (T) init() {}", ""},
	{"leftover", "internal/store/s.go", doc + "package p\n// TODO: later", "TODO in a comment"},
}

// TestPlanted shows that every rule reports its violation, and nothing else.
func TestPlanted(t *testing.T) {
	for _, c := range planted {
		t.Run(c.name, func(t *testing.T) {
			found := checkSources(t, map[string]string{c.file: c.src})
			switch {
			case c.want == "" && len(found) > 0:
				t.Errorf("code in order is refused: %v", found)
			case c.want != "" && len(found) == 0:
				t.Errorf("the breach goes unseen")
			case c.want != "" && !strings.Contains(fmt.Sprint(found), c.want):
				t.Errorf("found %v, want a mention of %q", found, c.want)
			}
		})
	}
}

func TestSecondPackageComment(t *testing.T) {
	found := checkSources(t, map[string]string{
		"internal/store/a.go": doc + "package p",
		"internal/store/b.go": doc + "package p",
	})
	if len(found) != 1 || !strings.Contains(found[0].what, "more than one package comment") {
		t.Errorf("found %v", found)
	}
}

// TestEveryBanIsPlanted fails if the table planted has no violation of some ban.
func TestEveryBanIsPlanted(t *testing.T) {
	for _, b := range bans {
		hit := false
		for _, c := range planted {
			hit = hit || c.want != "" && strings.Contains(c.src, strings.TrimSuffix(b.path, "/"))
		}
		if !hit && !strings.HasPrefix(b.because, "client libraries") {
			t.Errorf("no planted breach of the ban on %s", b.path)
		}
	}
}

// checkSources checks files that are all of one package.
func checkSources(t *testing.T, sources map[string]string) []violation {
	t.Helper()
	var p pkg
	for name, src := range sources {
		f, err := parse(name, []byte(src))
		if err != nil {
			t.Fatal(err)
		}
		p.path = name[:strings.LastIndex(name, "/")]
		p.files = append(p.files, f)
	}
	return check([]pkg{p})
}
