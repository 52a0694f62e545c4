package tidy

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

func realManual(t *testing.T) []manualPage {
	t.Helper()
	pages, err := loadManual(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, place := range slices.Concat(tour, generatedPages, history) {
		if !slices.ContainsFunc(pages, func(p manualPage) bool { return under(p.name, place) }) {
			t.Errorf("a rule names %s, where no page is", place)
		}
	}
	return pages
}

func TestManualIsShort(t *testing.T) {
	for _, v := range tooLong(realManual(t)) {
		t.Error(v)
	}
}

func TestManualIsOfToday(t *testing.T) {
	for _, v := range namesThePast(realManual(t)) {
		t.Error(v)
	}
}

func TestTooLong(t *testing.T) {
	words := func(n int) string { return strings.Repeat("word\n", n) }
	pages := []manualPage{{"docs/reference/limits.md", words(maxPageWords + 1)}, {"docs/reference/sql.md", words(maxPageWords)}}
	for i := range maxTourWords / maxPageWords {
		pages = append(pages, manualPage{fmt.Sprintf("docs/guide/%d.md", i), words(maxPageWords)})
	}
	if found := tooLong(pages); found != nil {
		t.Errorf("pages at the limits are refused: %v", found)
	}
	pages = append(pages, manualPage{"README.md", words(1)}, manualPage{"docs/releases/2", words(maxPageWords + 1)})
	want := "[docs/releases/2:1: the page has 2501 words; the limit is 2500 " +
		"README.md:1: README.md, docs/start, docs/guide, docs/operate have 30001 words together; the limit is 30000]"
	if got := fmt.Sprint(tooLong(pages)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestNamesThePast(t *testing.T) {
	for line, refused := range map[string]bool{
		"It needs feature level 3.":               true,
		"Below level 1 it is refused.":            true,
		"From level 2 on it works.":               true,
		"[Feature level](upgrading.md#levels) 2":  true,
		"As in 11a9b49f.":                         true,
		"Since commit `0123abcd`.":                true,
		"It needs feature level 4.":               false,
		"Segments are rewritten to level 1.":      false,
		"The commit added `chat...-a8bea809` too": false,
	} {
		found := namesThePast([]manualPage{
			{"docs/releases/1", "It has feature level 3. " + line},
			{"docs/releases/2", "It has feature level 4."},
			{"docs/format/wal.md", line},
			{"docs/guide/a", "# A\n" + line},
		})
		if refused && (len(found) != 1 || found[0].file != "docs/guide/a" || found[0].line != 2) || !refused && found != nil {
			t.Errorf("%q: found %v", line, found)
		}
	}
}
