package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// release is a released commit whose tests run against another binary.
type release struct {
	commit, binary string
	exceptions     exceptions
	dir            string // the commit's unpacked source
}

// withoutServer are the packages that test the test tools themselves.
var withoutServer = []string{"harness", "released", "suites", "tooling"}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w*)\(\w+ \*testing\.T\)`)

// check runs the chosen tests, one package at a time, and returns the differences from the exceptions.
func (r *release) check(ctx context.Context, chosen *regexp.Regexp) (problems []string, err error) {
	if r.dir, err = os.MkdirTemp("", "polylog-released-"); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(r.dir)) }()
	const unpack = `git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -x -C "$2"`
	if out, err := exec.CommandContext(ctx, "sh", "-c", unpack, "sh", r.commit, r.dir).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("unpacking it, which needs the repository's history: %w\n%s", err, out)
	}
	all, err := r.tests()
	if err != nil {
		return nil, err
	}
	packages := map[string][]string{}
	for _, name := range all {
		if pkg, test, _ := strings.Cut(name, "/"); chosen.MatchString(name) && r.exceptions[name] != notRun {
			packages[pkg] = append(packages[pkg], test)
		}
	}
	if len(packages) == 0 {
		return nil, fmt.Errorf("no test matches '%s'", chosen)
	}
	problems = r.exceptions.unknown(all)
	for _, pkg := range slices.Sorted(maps.Keys(packages)) {
		found, err := r.checkPackage(ctx, pkg, packages[pkg])
		if err != nil {
			return nil, err
		}
		problems = append(problems, found...)
	}
	return problems, nil
}

// tests returns the names of the release's tests, as PACKAGE/TEST.
func (r *release) tests() (names []string, err error) {
	files, err := filepath.Glob(filepath.Join(r.dir, "test", "*", "*_test.go"))
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for _, match := range testFunction.FindAllSubmatch(source, -1) {
			if pkg := filepath.Base(filepath.Dir(file)); !slices.Contains(withoutServer, pkg) {
				names = append(names, pkg+"/"+string(match[1]))
			}
		}
	}
	return names, err
}

// checkPackage runs a package's tests, and repeats alone each test with an unexpected result. A
// released test cannot be repaired, so one that depends on timing gets that second attempt.
func (r *release) checkPackage(ctx context.Context, pkg string, tests []string) (problems []string, err error) {
	fmt.Printf("%s %s: running %d tests\n", r.commit, pkg, len(tests))
	first, err := r.goTest(ctx, pkg, tests...)
	if err != nil {
		return nil, err
	}
	counts := map[string]int{}
	for _, test := range tests {
		name, got := pkg+"/"+test, first
		if found := r.exceptions.judge(name, got); len(found) > 0 {
			fmt.Printf("%s%s\nrepeating %s\n", got.failures(name), strings.Join(found, "\n"), name)
			if got, err = r.goTest(ctx, pkg, test); err != nil {
				return nil, err
			}
			fmt.Print(got.failures(name))
			problems = append(problems, r.exceptions.judge(name, got)...)
			counts["repeated"]++
		}
		counts[got[name].action]++
	}
	fmt.Printf("%s %s: %d passed, %d failed, %d skipped themselves, %d repeated; %d unexpected results\n",
		r.commit, pkg, counts[pass], counts[fail], counts[skip], counts["repeated"], len(problems))
	return problems, nil
}

func (r *release) goTest(ctx context.Context, pkg string, tests ...string) (results, error) {
	cmd := exec.CommandContext(ctx, "go", "test", "-json", "-vet=off", "-count=1",
		"-timeout=30m", "-run=^("+strings.Join(tests, "|")+")$", "./"+pkg)
	cmd.Dir, cmd.Stderr = filepath.Join(r.dir, "test"), os.Stderr
	cmd.Env = append(cmd.Environ(), "POLYLOG_BINARY="+r.binary)
	if r.commit == "e10f93a" || r.commit == "2fcfbc7" { // their tests would leave some listeners at the default ports
		for _, listener := range []string{"AMQP", "AWS", "REDIS", "REGISTRY", "SQL"} {
			cmd.Env = append(cmd.Env, "POLYLOG_"+listener+"_LISTEN=127.0.0.1:0")
		}
	}
	out, err := cmd.Output()
	got, rest := parseEvents(pkg, out)
	if err != nil && (ctx.Err() != nil || got.failures(pkg) == "") {
		return nil, fmt.Errorf("package %s failed outside its tests: %w\n%s", pkg, err, rest)
	}
	return got, nil
}

// parseEvents reads the output of go test -json. rest is the text that belongs to no test.
func parseEvents(pkg string, out []byte) (got results, rest []byte) {
	got = results{}
	for line := range bytes.Lines(out) {
		var e struct{ Action, Test, Output string }
		if json.Unmarshal(line, &e) != nil || e.Test == "" {
			rest = append(rest, e.Output...)
			continue
		}
		x := got[pkg+"/"+e.Test]
		x.output = append(x.output, e.Output...)
		switch e.Action {
		case "run":
			x.action = fail // a test that panics or hangs has no further event
		case pass, fail, skip:
			x.action = e.Action
		}
		got[pkg+"/"+e.Test] = x
	}
	return got, rest
}
