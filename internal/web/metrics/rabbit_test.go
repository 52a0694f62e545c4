package metrics

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the list of families in docs/reference/management.md")

// TestFamiliesDocumented compares the list of families with the documentation.
func TestFamiliesDocumented(t *testing.T) {
	var b strings.Builder
	b.WriteString("| Family | Is |\n|---|---|\n")
	for _, f := range rabbitFamilies {
		b.WriteString("| `rabbitmq_" + f.name + "` | " + f.help + " |\n")
	}
	b.WriteString("| `rabbitmq_" + sizesName + "` | " + sizesHelp + " |\n")
	for _, f := range linkFamilies {
		b.WriteString("| `rabbitmq_" + f.name + "` | " + f.help + " |\n")
	}
	for _, f := range queueFamilies {
		b.WriteString("| `rabbitmq_" + f.name + "` | " + f.help + " |\n")
	}
	const path = "../../../docs/reference/management.md"
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	place := regexp.MustCompile(`(?s)(<!-- families: begin -->\n).*(\n<!-- families: end -->)`)
	if !place.Match(text) {
		t.Fatalf("%s has no place for the list of families", path)
	}
	want := place.ReplaceAllString(string(text), "${1}\n"+b.String()+"${2}")
	switch {
	case want == string(text):
	case !*rewrite:
		t.Fatalf("%s is out of date: go test ./internal/web/metrics -run FamiliesDocumented -rewrite", path)
	default:
		if err := os.WriteFile(path, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
