// Package tooling tests the scripts that run the checks.
package tooling

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// releaseMakefile has three steps that record their runs. The second fails until bin/fixed exists.
const releaseMakefile = `##@ Before a release
first: ## passes
	echo first >>bin/ran
second: ## fails at first
	echo second >>bin/ran; test -e bin/fixed
third: ## passes
	echo third >>bin/ran
##@ Benchmarks
`

// TestReleaseCheckResumes runs .ci/release-check in a small repository of its own.
func TestReleaseCheckResumes(t *testing.T) {
	script, err := os.ReadFile("../../.ci/release-check")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, content := range map[string]string{
		".ci/release-check": string(script), ".ci/postgres-18": "", "Makefile": releaseMakefile, ".gitignore": "bin\n",
	} {
		os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	const commit = "git add . && git -c user.name=test -c user.email=test@example.com commit -qm change"
	for _, c := range []struct {
		before, ran, says string
		passes            bool
	}{
		{"git init -q && " + commit, "first second third", "2 passed, 1 failed", false},
		{"touch bin/fixed", "second", "3 passed, 0 failed", true},
		{"touch new", "", "commit or remove your changes", false},
		{commit, "first second third", "3 passed, 0 failed", true},
	} {
		cmd := exec.Command("bash", "-c", c.before+" && rm -f bin/ran && .ci/release-check first second third")
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir}
		out, err := cmd.CombinedOutput()
		ran, _ := os.ReadFile(filepath.Join(dir, "bin/ran"))
		if got := strings.Join(strings.Fields(string(ran)), " "); got != c.ran || (err == nil) != c.passes || !strings.Contains(string(out), c.says) {
			t.Fatalf("after %q: ran %q, want %q; error %v; output:\n%s", c.before, got, c.ran, err, out)
		}
	}
}
