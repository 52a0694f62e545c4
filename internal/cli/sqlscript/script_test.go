package sqlscript

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the expected reports")

func report(s *Script) string {
	tests, err := s.Tests()
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	for _, test := range tests {
		o := test.Run(time.UnixMilli(1_700_000_000_000))
		fmt.Fprintf(&b, "== %s: passed %t\n", test.Name, o.Err == nil)
		if o.Err != nil {
			fmt.Fprintln(&b, o.Err)
		}
		for _, line := range append(o.Unchecked, o.Notes...) {
			fmt.Fprintln(&b, line)
		}
	}
	return b.String()
}

// TestTestFiles runs testdata/*_test.sql, and compares each report with the .txt file beside it.
func TestTestFiles(t *testing.T) {
	paths, err := filepath.Glob("testdata/*_test.sql")
	if err != nil || len(paths) == 0 {
		t.Fatal(paths, err)
	}
	for _, path := range paths {
		s, err := ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		got, golden := report(s), strings.TrimSuffix(path, ".sql")+".txt"
		if *rewrite {
			if err := os.WriteFile(golden, []byte(got), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if want, err := os.ReadFile(golden); err != nil || got != string(want) {
			t.Errorf("%s: %v\n%s\nwant\n%s", path, err, got, want)
		}
	}
}

func TestDirectives(t *testing.T) {
	for text, want := range map[string]string{
		"-- only a comment":                            "has no statements",
		"--@tset: a\nFLUSH;":                           "line 1, column 1: there is no such directive",
		"FLUSH;\n--@test:":                             "line 2, column 1: the test has no name",
		"--@expected.error: x\n--@test: a\nFLUSH;":     "belongs to no test",
		"-- @test: a\nFLUSH;\n-- @author b":            "== a: passed true\n",
		"--@test: a\n/*\n--@expected.error:\n*/FLUSH;": "== a: passed true\n",
		"--@test: a\nDEFINE x = '\n--@nothing\n';;":    "== a: passed true\n",
		"\uFEFF--@test: a\r--@expected.error:\r\nDROP": "== a: passed true\nline 3 failed as expected",
	} {
		s, err := Read(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		if got := report(s); !strings.Contains(got, want) {
			t.Errorf("%q: %s\nwant %s", text, got, want)
		}
	}
}

func TestTheCaretIsBelowTheMistake(t *testing.T) {
	long := strings.Repeat("a, ", 100)
	for text, want := range map[string]string{
		"\n\tSELECT '名\x1b' ? FROM s":  "  2 |  SELECT '名 ' ? FROM s\n    |               ^",
		"SELECT " + long + "? " + long: "  1 | …" + long[:60] + "? " + long[:57] + "…\n    | " + strings.Repeat(" ", 61) + "^",
		"SELECT a FROM":                "  1 | SELECT a FROM\n    |              ^",
	} {
		s, piece := &Script{Text: text}, syntax.Split(text)[0]
		_, err := piece.Parse(nil)
		if got := s.Locate(piece, err).Error(); !strings.HasSuffix(got, "\n"+want) {
			t.Errorf("%s\nwant\n%s", got, want)
		}
	}
}

func FuzzTestFile(f *testing.F) {
	f.Add("--@test: a\nCREATE STREAM s (a INT) WITH (KAFKA_TOPIC='s', FORMAT='JSON'); INSERT INTO s VALUES (1); /* */ ASSERT VALUES s VALUES (2);")
	f.Add("/*/ --@\n;;")
	f.Fuzz(func(_ *testing.T, text string) {
		if !strings.Contains(strings.ToUpper(text), "SCRIPT") { // reads no files
			report(&Script{Text: text})
		}
	})
}
