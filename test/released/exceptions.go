package main

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The actions with which go test ends a test.
const (
	pass = "pass"
	fail = "fail"
	skip = "skip"
)

type result struct {
	action string
	output []byte
}

// results holds the results of tests and subtests by their names, which begin with the package.
type results map[string]result

// within reports whether a name is that of parent, or of one of its tests or subtests.
func within(name, parent string) bool { return strings.HasPrefix(name+"/", parent+"/") }

// failed returns the sorted names of the failed tests within parent.
func (r results) failed(parent string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r)), func(name string) bool { return !within(name, parent) || r[name].action != fail })
}

// failures returns the output of the failed tests within parent.
func (r results) failures(parent string) string {
	var text []byte
	for _, name := range r.failed(parent) {
		text = append(text, r[name].output...)
	}
	return string(text)
}

// exceptions maps the name of a test or subtest to a text that its failure prints, or to notRun.
type exceptions map[string]string

const notRun = "not run"

// parseExceptions returns the exceptions of each commit. exceptions.txt describes the format.
func parseExceptions(text string) (map[string]exceptions, error) {
	all := map[string]exceptions{}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		fields := strings.Split(line, " | ")
		if len(fields) != 4 || slices.Contains(fields, "") {
			return nil, fmt.Errorf("exceptions.txt:%d: want COMMITS | TEST | OUTPUT | REASON", i+1)
		}
		for commit := range strings.FieldsSeq(fields[0]) {
			if all[commit] == nil {
				all[commit] = exceptions{}
			}
			all[commit][fields[1]] = fields[2]
		}
	}
	return all, nil
}

// unknown returns a problem for each exception that belongs to none of the tests.
func (e exceptions) unknown(tests []string) (problems []string) {
	for name := range e {
		if !slices.ContainsFunc(tests, func(test string) bool { return within(name, test) }) {
			problems = append(problems, name+" has an exception, but does not exist")
		}
	}
	return problems
}

// judge returns how the results of a test and its subtests differ from the exceptions.
func (e exceptions) judge(test string, got results) (problems []string) {
	switch got[test].action {
	case "":
		return []string{test + " did not start"}
	case skip:
		return nil
	}
	for _, name := range got.failed(test) {
		switch want, listed := e[name]; {
		case listed && !bytes.Contains(got[name].output, []byte(want)):
			problems = append(problems, name+" fails differently than its exception says")
		case !listed && len(got.failed(name)) == 1: // otherwise it fails with its subtests
			problems = append(problems, name+" fails")
		}
	}
	for name := range e {
		if action := got[name].action; within(name, test) && action != fail && action != skip {
			problems = append(problems, name+" has an exception, but does not fail")
		}
	}
	return problems
}
