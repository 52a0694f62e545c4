package config

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the table of settings into the guide")

// TestGuide compares the guide's table of settings with this package's.
func TestGuide(t *testing.T) {
	const path = "../../../docs/reference/configuration.md"
	const begin, end = "<!-- settings -->\n", "<!-- end of settings -->\n"
	old, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, ok := strings.Cut(string(old), begin)
	_, foot, ok2 := strings.Cut(rest, end)
	if !ok || !ok2 {
		t.Fatalf("%s has no place for the table", path)
	}
	want := head + begin + settingsTables() + end + foot
	if want == string(old) {
		return
	}
	if !*rewrite {
		t.Fatalf("the table in %s is out of date: run go test ./internal/server/config -rewrite", path)
	}
	if err := os.WriteFile(path, []byte(want), 0o600); err != nil {
		t.Fatal(err)
	}
}

// listenerRules matches the end of each listener's help text. The page states those rules once, under "Listening".
var listenerRules = regexp.MustCompile(`; empty disables (it|them), port 0 takes a free one.*`)

// settingsTables has a table for each prefix. Settings with the same default and meaning, such as
// the listeners' certificates, share a row among those that have no prefix.
func settingsTables() string {
	defaults := Default()
	var rows []string
	keys := map[string][]string{}
	for _, s := range settings {
		value := fmt.Sprint(load(s.field(&defaults)))
		if value != "" {
			value = "`" + value + "`"
		}
		row := value + " | " + listenerRules.ReplaceAllString(s.doc, "")
		if keys[row] == nil {
			rows = append(rows, row)
		}
		keys[row] = append(keys[row], s.key)
	}
	tables := map[string][]string{}
	for _, row := range rows {
		prefix, _, dotted := strings.Cut(keys[row][0], ".")
		if !dotted || len(keys[row]) > 1 {
			prefix = "General"
		}
		tables[prefix] = append(tables[prefix], "| `"+strings.Join(keys[row], "`, `")+"` | "+row+" |\n")
	}
	var b strings.Builder
	for _, prefix := range slices.Sorted(maps.Keys(tables)) {
		fmt.Fprintf(&b, "\n### %s\n\n| setting | default | meaning |\n|---|---|---|\n%s", prefix, strings.Join(tables[prefix], ""))
	}
	return b.String() + "\n"
}
