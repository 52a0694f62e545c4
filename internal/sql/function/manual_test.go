package function

import (
	"flag"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the manual's list of functions, and testdata/states.txt")

func compareWithFile(t *testing.T, path, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || string(want) != got {
		t.Errorf("%s differs (error %v); if that is intended, run this test with -rewrite", path, err)
	}
}

// The page is written by hand down to the marker, and generated from the table below it.
func TestManual(t *testing.T) {
	const path, marker = "../../../docs/reference/sql-functions.md",
		"<!-- The rest is generated: go test ./internal/sql/function -rewrite -->\n"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{}
	for _, f := range All() {
		var calls []string
		for _, s := range f.Signatures {
			calls = append(calls, "`"+s.Format(f.Name)+"`")
		}
		rows[f.Category] += "| " + strings.Join(calls, "<br>") + " | " + f.Description + " |\n"
	}
	text, _, _ := strings.Cut(string(page), marker)
	parts := []string{text, marker}
	for _, category := range slices.Sorted(maps.Keys(rows)) {
		parts = append(parts, "\n## "+category+"\n\n| Call | Result |\n|---|---|\n"+rows[category])
	}
	compareWithFile(t, path, strings.Join(parts, ""))
}
