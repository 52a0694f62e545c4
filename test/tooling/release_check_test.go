// Package tooling tests the scripts that run the checks.
package tooling

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// releaseMakefile has steps that record their runs; ":" stands in for the Go command. The script
// traces the inputs of crash, scale and chaos, and does not know the target new.
const releaseMakefile = `GO := :
export GOGC := 100
##@ Before a release
crash: ## passes
	echo crash >>bin/ran; cd test && $(GO) test ./crash
scale: ## fails while bin/broken exists
	echo scale >>bin/ran; ! test -e bin/broken
	cd test && $(GO) test ./cluster
chaos: ## runs a program
	echo chaos >>bin/ran; $(GO) run ./internal/sim
new: ## passes
	echo new >>bin/ran
##@ Benchmarks
`

const module = "github.com/polylog-mq/polylog"

var releaseFiles = map[string]string{
	"Makefile": releaseMakefile, ".gitignore": "bin\n", ".ci/postgres-18": "",
	"go.mod": "module " + module + "\ngo 1.26\n", "test/go.mod": "",
	"manual/other.md": "", "manual/crash.md": "", "manual/guide/a.md": "",
	"cmd/polylog/main.go":            `import "` + module + `/internal/store"`,
	"internal/store/store.go":        "//go:embed testdata/embedded\nconst name = \"..\"",
	"internal/store/planted.go":      "//go:build planted\nimport \"" + module + `/internal/fault"`,
	"internal/store/store_test.go":   "",
	"internal/store/testdata/golden": "", "internal/store/testdata/embedded": "",
	"internal/fault/fault.go": "", "internal/sim/main.go": "", "internal/sim/sim_test.go": "",
	"test/crash/crash_test.go":     `import "` + module + `/test/harness"; const page = "../../manual/crash.md"`,
	"test/crash/testdata/seed":     "",
	"test/cluster/cluster_test.go": `const pages = "../../manual/guide/*.md"`,
	"test/harness/harness.go":      "", "test/harness/harness_test.go": "",
}

// releaseRepository is a small repository with the real .ci/release-check.
type releaseRepository struct {
	t   *testing.T
	dir string
}

const commit = "git add . && git -c user.name=test -c user.email=test@example.com commit -qm change"

func newReleaseRepository(t *testing.T) releaseRepository {
	r := releaseRepository{t, t.TempDir()}
	for name, content := range releaseFiles {
		os.MkdirAll(filepath.Dir(filepath.Join(r.dir, name)), 0o755)
		if err := os.WriteFile(filepath.Join(r.dir, name), []byte(content+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	script, err := os.ReadFile("../../.ci/release-check")
	if err == nil {
		err = os.WriteFile(filepath.Join(r.dir, ".ci/release-check"), script, 0o755)
	}
	if err == nil {
		err = os.CopyFS(filepath.Join(r.dir, "internal/testkit/stepkey"), os.DirFS("../../internal/testkit/stepkey"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// expect runs a shell command and then the check. says is a pattern for the output.
func (r releaseRepository) expect(before, ran, says string, passes bool) {
	r.t.Helper()
	cache, err := exec.Command("go", "env", "GOCACHE").Output()
	if err != nil {
		r.t.Fatal(err)
	}
	cmd := exec.Command("bash", "-c", before+" && rm -f bin/ran && .ci/release-check crash scale chaos new")
	cmd.Dir = r.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.dir + "/bin", "GOCACHE=" + strings.TrimSpace(string(cache)), "GOFLAGS=-trimpath"}
	out, err := cmd.CombinedOutput()
	record, _ := os.ReadFile(filepath.Join(r.dir, "bin/ran"))
	if got := strings.Join(strings.Fields(string(record)), " "); got != ran || (err == nil) != passes || !regexp.MustCompile("(?s)"+says).Match(out) {
		r.t.Errorf("after %q: ran %q, want %q and the output %q; error %v; output:\n%s", before, got, ran, says, err, out)
	}
}

func TestReleaseCheckResumes(t *testing.T) {
	r := newReleaseRepository(t)
	r.expect("git init -q && mkdir -p bin && touch bin/broken && "+commit, "crash scale chaos new", `3 passed, 1 failed\n.* steps remain: .*scale`, false)
	r.expect("rm bin/broken", "scale", `crash: passed earlier in \d+ s.*scale: passed in \d+ s.*4 passed, 0 failed\n.*remain: [^\n]*\n +lifecycle \(20\), sim`, true)
	r.expect("touch untracked", "", "commit or remove your changes", false)
}

func TestReleaseCheckRepeatsWhatAChangeAffects(t *testing.T) {
	const all = "crash scale chaos new"
	r := newReleaseRepository(t)
	r.expect("git init -q && "+commit, all, "", true)
	for _, c := range []struct{ change, ran string }{
		{"for f in manual/other.md internal/store/{store_test.go,testdata/golden} internal/sim/sim_test.go test/harness/harness_test.go; do echo >>$f; done", "new"},
		{`printf 'other: ## a target\n\ttrue\n' >>Makefile`, "new"},
		{"echo >>internal/store/store.go", all},
		{"echo >>internal/store/testdata/embedded", all},
		{"echo >>internal/fault/fault.go", all},
		{"echo >>go.mod", all},
		{"sed -i s/100/200/ Makefile", all},
		{"echo >>test/go.mod", "crash scale new"},
		{"echo >>test/harness/harness.go", "crash new"},
		{"git rm -q test/crash/testdata/seed", "crash new"},
		{"echo >>manual/crash.md", "crash new"},
		{"touch manual/guide/b.md", "scale new"},
		{"echo >>internal/sim/main.go", "chaos new"},
		{"sed -i 's|test ./cluster|& ./crash|' Makefile", "scale new"},
		{"echo >>test/crash/crash_test.go", "crash scale new"},
		// A script, and a path that is put together, can lead anywhere.
		{`install /dev/null script && sed -i 's|run ./internal/sim|& ./script|' Makefile && echo 'var up = ".."' >>test/cluster/cluster_test.go`, "scale chaos new"},
		{"echo >>manual/other.md", "scale chaos new"},
	} {
		r.expect(c.change+" && "+commit, c.ran, "", true)
	}
}
