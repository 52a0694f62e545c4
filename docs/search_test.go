package docs_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/docs"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/web/manual"
)

var load = sync.OnceValues(func() (*manual.Manual, error) { return manual.Load(docs.Pages) })

func loaded(t *testing.T) *manual.Manual {
	t.Helper()
	m, err := load()
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func namesOf(hits []manual.Text) (names []string) {
	for _, hit := range hits {
		names = append(names, hit.Name)
	}
	return names
}

func TestQuestionsFindTheirSections(t *testing.T) {
	m := loaded(t)
	search := m.Searcher()
	text, err := os.ReadFile("testdata/questions.txt")
	if err != nil {
		t.Fatal(err)
	}
	asked := 0
	for line := range strings.Lines(string(text)) {
		question, list, ok := strings.Cut(line, " | ")
		if !ok {
			continue
		}
		asked++
		answers, hits := strings.Fields(list), namesOf(search(question, 3))
		for _, answer := range answers {
			if _, ok := m.Read(answer); !ok {
				t.Errorf("%q: there is no section %s", question, answer)
			}
		}
		if !slices.ContainsFunc(hits, func(hit string) bool { return slices.Contains(answers, hit) }) {
			t.Errorf("%q finds %v, want one of %v", question, hits, answers)
		}
	}
	if asked < 30 {
		t.Errorf("read %d questions, want at least 30", asked)
	}
}

// TestNamesFindTheirRows takes the names from the code and from the lists of public interfaces.
func TestNamesFindTheirRows(t *testing.T) {
	search := loaded(t).Searcher()
	expect := func(query, page string) {
		t.Helper()
		limit := 3
		if slices.Contains([]string{"UNKNOWN", "--definitions", "POLYLOG_DEFINITIONS"}, query) {
			limit = 5 // other tables define these words too
		}
		hits := namesOf(search(query, limit))
		if !slices.ContainsFunc(hits, func(hit string) bool { return strings.HasPrefix(hit, page+"#") }) {
			t.Errorf("%q finds %v, want a row of %s", query, hits, page)
		}
	}
	rows := map[string]int{}
	for _, entry := range health.Catalogue {
		expect(string(entry.Code), "reference/health")
		rows[string(entry.Code)]++
	}
	if found, want := len(search("MESSAGES_LOST", 1)), rows["MESSAGES_LOST"]; found != want {
		t.Errorf("MESSAGES_LOST finds %d of its %d rows", found, want)
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Name != "config" && !f.Hidden {
			expect("--"+f.Name, "reference/configuration")
			expect("POLYLOG_"+strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_")), "reference/configuration")
		}
	})
	for _, command := range matchesIn(t, "../internal/testkit/compat/commands.txt", `(?m)^(polylog [a-z-]+) --output `) {
		expect(command, "reference/command-line")
	}
	// TestMetricsDocumented compares this page with the server.
	for _, metric := range matchesIn(t, "reference/metrics.md", "(?m)^\\| `(polylog_\\w+)`") {
		expect(metric, "reference/metrics")
	}
}

func matchesIn(t *testing.T, file, pattern string) (all []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
		all = append(all, string(match[1]))
	}
	if all == nil {
		t.Fatalf("%s has no match for %s: %v", file, pattern, err)
	}
	return all
}
