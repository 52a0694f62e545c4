// Package compat keeps what programs are written against (test-only): commands, flags,
// settings, requests and the versions of protocols. What a release has had stays.
//
// The lists beside this file are written by tests of the packages that own the things.
// They begin with what commit e10f93a had, and only grow.
package compat

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
)

// Keep fails if something is gone that the list in a file has, or is there and not in
// the list. With add it puts what is new into the list; it never takes a line out.
func Keep(t testing.TB, path string, has []string, add bool) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil && !(add && errors.Is(err, os.ErrNotExist)) {
		t.Fatal(err)
	}
	kept := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
	all := slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(kept), has...))))
	for _, line := range all {
		switch {
		case !slices.Contains(has, line):
			t.Errorf("%s is gone, and programs may use it: bring it back, if only as another name for what replaces it", line)
		case !slices.Contains(kept, line) && !add:
			t.Errorf("%s is new: run this test with -rewrite to promise it", line)
		}
	}
	if add {
		if err := os.WriteFile(path, []byte(strings.Join(all, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
