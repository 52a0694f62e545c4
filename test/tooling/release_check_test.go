// Package tooling tests the scripts that run the checks.
package tooling

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// smallMakefile has targets that record their runs. The script shortens crash and fuzz, and does not know new.
const smallMakefile = `##@ Before a release
crash: ## passes
	echo crash$(ROUNDS)/$(PAUSES) >>bin/ran
scale: ## fails while bin/broken exists
	echo scale >>bin/ran; ! test -e bin/broken
fuzz: ## has a variable with spaces and a shell's operators
	echo 'fuzz$(ONLY)' >>bin/ran
new: ## changes the source if bin/editing exists
	echo new >>bin/ran; ! test -e bin/editing || echo >>Makefile
sql-cases: ## needs test data
	test -d "$(SQL_SUITE)"
sim lifecycle:
	true
##@ Benchmarks
`

const (
	commit   = "git add . && git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m change"
	allShort = "crash10/5 scale fuzz/(wire|record|wal) Fuzz new"
)

// repository is a small repository with the real .ci/release-check. It installs nothing, and its go only lists two suites.
type repository struct {
	t   *testing.T
	dir string
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func newRepository(t *testing.T, makefile string) repository {
	r := repository{t, t.TempDir()}
	for name, content := range map[string]string{
		"Makefile":          makefile,
		".gitignore":        "bin\n",
		".ci/release-check": read(t, ".ci/release-check"),
		".ci/install":       "from_apt() { :; }\nfrom_conda() { :; }\n",
		"bin/go":            "#!/bin/sh\necho sarama kgo\n",
	} {
		os.MkdirAll(filepath.Dir(filepath.Join(r.dir, name)), 0o755)
		if err := os.WriteFile(filepath.Join(r.dir, name), []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := r.run("git init -q && " + commit); err != nil {
		t.Fatal(err, out)
	}
	return r
}

func (r repository) run(script string) (string, error) {
	cmd := exec.Command("bash", "-c", script)
	cmd.Dir = r.dir
	cmd.Env = []string{"PATH=" + r.dir + "/bin:" + os.Getenv("PATH"), "HOME=" + r.dir + "/bin"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// expect runs a script, and compares the targets that it has run. says is a pattern for the output.
func (r repository) expect(script, ran, says string, passes bool) {
	r.t.Helper()
	out, err := r.run("rm -f bin/ran && " + script)
	record, _ := os.ReadFile(filepath.Join(r.dir, "bin/ran"))
	got := strings.Join(strings.Fields(string(record)), " ")
	if got != ran || (err == nil) != passes || !regexp.MustCompile("(?s)"+says).MatchString(out) {
		r.t.Errorf("%s: ran %q, want %q and the output %q; error %v; output:\n%s", script, got, ran, says, err, out)
	}
}

func TestReleaseCheckResumesOnOneCommit(t *testing.T) {
	const check = "SQL_SUITE=bin .ci/release-check"
	r := newRepository(t, smallMakefile)
	r.expect("touch bin/broken && "+check, allShort, `scale: FAILED.* 1 failed.* 1 of \d+ steps remain on \w+\n +scale\n$`, false)
	r.expect("rm bin/broken && "+check, "scale", `PAUSES=5: passed earlier.*scale: passed in.*all \d+ steps have passed on`, true)
	r.expect(check, "", "0 failed", true)
	r.expect(commit+" && "+check, allShort, "", true)
}

func TestLongCheckRunsTheFullForms(t *testing.T) {
	r := newRepository(t, smallMakefile)
	r.expect(".ci/release-check crash", "crash10/5", `1 passed, 0 failed.* steps remain`, true)
	r.expect(".ci/release-check --long crash fuzz", "crash/ fuzz", `long-check: 2 passed.*\n +lifecycle \(19\), sim \(34\)\n$`, true)
}

func TestReleaseCheckRefuses(t *testing.T) {
	r := newRepository(t, smallMakefile)
	r.expect(".ci/release-check --long scale", "", "scale is not one of its targets", false)
	r.expect(".ci/release-check sql-cases", "", "SQL_SUITE names no folder.*FAILED", false)
	r.expect("touch bin/editing && .ci/release-check new", "new", "the source changed during this step", false)
	r.expect(".ci/release-check new", "", "commit or remove your changes", false)
	r.expect("rm bin/editing && git checkout -q . && .ci/release-check new", "new", "", true)
}

// A misspelt variable would silently make a short step a long one.
func TestStepsFitTheMakefile(t *testing.T) {
	makefile := read(t, "Makefile")
	out, err := newRepository(t, makefile).run(".ci/release-check --list && .ci/release-check --long --list")
	if err != nil {
		t.Fatal(err, out)
	}
	steps := strings.Split(strings.TrimSpace(out), "\n")
	if len(slices.Compact(slices.Sorted(slices.Values(steps)))) != len(steps) || !slices.Contains(steps, "suites SUITES=kgo") {
		t.Errorf("a step is repeated, or a suite is missing:\n%s", out)
	}
	unused := map[string]bool{}
	_, group, _ := strings.Cut(makefile, "\n##@ Before a release")
	group, _, _ = strings.Cut(group, "\n##@")
	for _, match := range regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*):`).FindAllStringSubmatch(group, -1) {
		unused[match[1]] = true
	}
	for _, step := range steps {
		target, variables, _ := strings.Cut(step, " ")
		delete(unused, target)
		recipe := regexp.MustCompile(`(?m)^` + target + `:.*(\n\t.*)+`).FindString(makefile)
		for _, match := range regexp.MustCompile(`([A-Z_]+)=`).FindAllStringSubmatch(variables, -1) {
			if !strings.Contains(recipe, "$("+match[1]+")") {
				t.Errorf("the step %q sets %s, which its recipe does not use", step, match[1])
			}
		}
	}
	if len(unused) != 2 || !unused["release-check"] || !unused["long-check"] {
		t.Errorf("these targets are in no step, where only the two checks should be: %v", unused)
	}
}
