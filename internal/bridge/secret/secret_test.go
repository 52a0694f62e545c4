package secret

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPassword(t *testing.T) {
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "other")
	if err := errors.Join(
		os.WriteFile(outside, []byte("key=elsewhere"), 0o600), os.Symlink(outside, filepath.Join(dir, "link")),
		os.WriteFile(filepath.Join(dir, "db"), []byte("key = from a key\r\nempty=\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "whole"), []byte("${env:OTHER}\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "large"), make([]byte, maxFileBytes+1), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	t.Setenv("LINK_A", "from a variable")
	t.Setenv("OTHER", "elsewhere")
	r := Resolver{EnvPrefixes: []Setting{{"unset", ""}, {"prefix", "LINK_"}}, Dir: Setting{"folder", dir}}
	for ref, want := range map[string]string{
		"${env:LINK_A}": "from a variable", "${file:db:key}": "from a key", "${file:" + dir + "/db:key}": "from a key",
		"${directory:.:whole}": "${env:OTHER}", // a secret is not expanded again
	} {
		if got, err := r.Password(ref); got != want || err != nil || !IsReference(ref) {
			t.Errorf("%s is %q, %v", ref, got, err)
		}
		if got, err := (Resolver{}).Password(ref); err == nil {
			t.Errorf("%s is %q, although nothing is allowed", ref, got)
		}
	}
	for ref, want := range map[string]string{
		"${env:OTHER}":                `prefix, which is "LINK_"`,
		"${env:LINK_B}":               "no such variable",
		"${file:" + outside + ":key}": "not in the server's folder",
		"${directory:..:other}":       "not in the server's folder",
		"${file:link:key}":            "in folder",
		"${file:db:absent}":           "no such key",
		"${file:db:empty}":            "is empty",
		"${file:db}":                  "a reference is",
		"${directory:.:large}":        "more than",
	} {
		if got, err := r.Password(ref); got != "" || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s is %q, %v; want the error %q", ref, got, err, want)
		}
	}
	for _, text := range []string{"", "x${env:A}", "${env:A}x", "${vault:a}", "${topic}"} {
		if IsReference(text) {
			t.Errorf("%q is taken for a reference", text)
		}
	}
}
