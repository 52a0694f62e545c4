package docs_test

import (
	"html"
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/web/console"
	"github.com/polylog-mq/polylog/internal/web/manual"
)

var (
	reference = regexp.MustCompile(`<\w+ [^>]*?\b(?:href|src|action)="([^"]*)"`)
	hitTarget = regexp.MustCompile(`"href":"([^"]*)"`)
	anchor    = regexp.MustCompile(`<\w+ [^>]*?\bid="([^"]*)"`)
)

// TestNoLinkIsDead follows the links of every page, and every hit that a search can show.
func TestNoLinkIsDead(t *testing.T) {
	files, err := loaded(t).Site(manual.SiteOptions{Design: console.Files()})
	if err != nil {
		t.Fatal(err)
	}
	exists := map[string]bool{}
	for name, content := range files {
		exists[name] = true
		for _, match := range anchor.FindAllSubmatch(content, -1) {
			exists[name+"#"+string(match[1])] = true
		}
	}
	follow := func(from, href string) {
		to, err := url.Parse(html.UnescapeString(href))
		if err != nil {
			t.Fatalf("%s: %v", from, err)
		}
		target := from
		if to.Path != "" {
			target = path.Join(path.Dir(from), to.Path)
		}
		if !to.IsAbs() && !exists[strings.TrimSuffix(target+"#"+to.Fragment, "#")] {
			t.Errorf("%s: the link to %s is dead", from, href)
		}
	}
	for name, content := range files {
		if path.Ext(name) != ".html" {
			continue
		}
		for _, match := range reference.FindAllSubmatch(content, -1) {
			follow(name, string(match[1]))
		}
		if name != "index.html" && name != "search.html" && !strings.Contains(string(content), `aria-current="page"`) {
			t.Errorf("%s is not in the navigation: link to it in README.md", name)
		}
	}
	hits := hitTarget.FindAllSubmatch(files["assets/index.js"], -1)
	if len(hits) < len(files) {
		t.Errorf("the index has only %d sections", len(hits))
	}
	for _, match := range hits {
		follow("search.html", string(match[1]))
	}
}

func TestFindingsLinkToTheirRows(t *testing.T) {
	m := loaded(t)
	for _, entry := range health.Catalogue {
		for _, kind := range entry.Kinds {
			address := console.ExplanationOf(entry.Code, kind)
			row, _ := m.Read(strings.NewReplacer("manual/", "", ".html", "").Replace(address))
			if !strings.HasSuffix(row.Body, strings.ReplaceAll(entry.Meaning, "`", "")) {
				t.Errorf("%s of a %s links to %s, which says %q", entry.Code, kind, address, row.Body)
			}
		}
	}
}
