package main

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
)

// outcome is how one test ended.
type outcome string

const (
	pass outcome = "pass"
	skip outcome = "skip"
	fail outcome = "fail"
)

// results holds the outcome of every test that ran, by name.
type results map[string]outcome

// leaves returns the results without the parent tests whose outcome only reflects that of their
// subtests.
func (r results) leaves() results {
	parents := map[string]bool{} // whether a subtest failed
	for name, o := range r {
		for i := strings.LastIndexByte(name, '/'); i > 0; i = strings.LastIndexByte(name[:i], '/') {
			parents[name[:i]] = parents[name[:i]] || o == fail
		}
	}
	leaves := results{}
	for name, o := range r {
		if failed, parent := parents[name]; parent && failed == (o == fail) {
			continue
		}
		leaves[name] = o
	}
	return leaves
}

func (r results) count() (passed, skipped, failed int) {
	for _, o := range r {
		switch o {
		case pass:
			passed++
		case skip:
			skipped++
		case fail:
			failed++
		}
	}
	return passed, skipped, failed
}

// list holds the expected outcomes of a suite's tests that do not pass.
type list map[string]expectation

type expectation struct {
	outcome outcome
	reason  string
}

// listOf returns a suite's expectations, with those of the lists of the same name in the given
// folders added in order.
func listOf(suite string, folders ...string) (list, error) {
	if *mqttPeer != "" {
		return mqttPeerList(suite)
	}
	l, err := readList(suite + ".txt")
	if err != nil {
		return nil, err
	}
	for _, folder := range folders {
		more, err := readList(folder + "/" + suite + ".txt")
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		maps.Copy(l, more)
	}
	return l, nil
}

// listFolders returns the folders whose lists apply to the kind of node that is tested.
func listFolders() []string {
	switch {
	case *gateway:
		return []string{"follower", "gateway"}
	case *follower:
		return []string{"follower"}
	}
	return nil
}

func readList(file string) (list, error) {
	text, err := lists.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the list: %w", err)
	}
	l, err := parseList(string(text))
	if err != nil {
		return nil, fmt.Errorf("read the list %s: %w", file, err)
	}
	return l, nil
}

// parseList parses lines of the form "skip NAME REASON" and "fail NAME REASON". It ignores
// empty lines and lines that start with #. A test marked skip is not run. A test marked fail is
// run and must fail. Every unlisted test must pass. NAME ends at the first space, and may name
// a subtest.
func parseList(text string) (list, error) {
	l := list{}
	lines := bufio.NewScanner(strings.NewReader(text))
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimSpace(lines.Text())
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		word, rest, _ := strings.Cut(line, " ")
		name, reason, _ := strings.Cut(strings.TrimSpace(rest), " ")
		reason = strings.TrimSpace(reason)
		switch {
		case word != string(skip) && word != string(fail):
			return nil, fmt.Errorf("line %d begins with %q, not with skip or fail", n, word)
		case reason == "":
			return nil, fmt.Errorf("line %d gives no reason", n)
		case l[name] != expectation{}:
			return nil, fmt.Errorf("line %d lists %s again", n, name)
		}
		l[name] = expectation{outcome(word), reason}
	}
	return l, nil
}

// skipped returns the names of the tests that are not to run, sorted.
func (l list) skipped() []string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(l)) {
		if l[name].outcome == skip {
			names = append(names, name)
		}
	}
	return names
}

// unseen returns how many of the tests marked skip do not appear in the results.
func (l list) unseen(got results) int {
	n := 0
	for _, name := range l.skipped() {
		if got[name] == "" {
			n++
		}
	}
	return n
}

// compare returns one sorted line for each outcome that differs from the list.
func (l list) compare(got results) []string {
	var diff []string
	for _, name := range slices.Sorted(maps.Keys(got)) {
		o, want := got[name], l[name].outcome
		switch {
		case o == want || o == pass && want == "":
		case o == pass:
			diff = append(diff, fmt.Sprintf("passes, take it off the list: %s", name))
		default:
			diff = append(diff, fmt.Sprintf("%s, not listed so: %s", o, name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l)) {
		if l[name].outcome == fail && got[name] == "" {
			diff = append(diff, fmt.Sprintf("listed as failing, but did not run: %s", name))
		}
	}
	return diff
}
