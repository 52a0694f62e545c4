// Package compat guards the interfaces that users' programs depend on (test-only): commands,
// flags, settings, requests and protocol versions. Anything that was released must stay.
//
// The lists beside this file are written by the tests of the packages that own each interface.
// They start from commit e10f93a, and only grow.
package compat

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
)

// Keep compares the current items (the parameter has) with the list in the file at path. It
// fails the test if a listed item is missing, or if a current item is not listed. If the
// parameter add is set, it adds unlisted items to the file instead of failing; it never removes
// a line.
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
