package tidy

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Words are counted as wc -w does, with code and the bars of tables.
const (
	maxPageWords = 2500
	// maxTourWords bounds the pages that are read through; the others are for look-up.
	maxTourWords = 30000
)

const releaseNotes = "docs/releases"

var (
	// tour has the pages and folders that maxTourWords bounds.
	tour = []string{"README.md", "docs/start", "docs/guide", "docs/operate"}
	// generatedPages grow with the code, and have no limit.
	generatedPages = []string{
		"docs/reference/configuration.md", "docs/reference/limits.md", "docs/reference/metrics.md", "docs/reference/sql-functions.md",
	}
	// history has the pages and folders whose subject is what earlier releases did or stored.
	history = []string{"CHANGELOG.md", releaseNotes, "docs/format"}

	// namedCommit matches the released commits, and any other that is introduced as one.
	namedCommit = regexp.MustCompile("(?i)\\b(e10f93a|2fcfbc7|11a9b49|3c98118|270e247|commits? `?[0-9a-f]{7})[0-9a-f]*\\b")
	// namedLevel matches a level's number, and the word before it if that marks a feature level.
	namedLevel = regexp.MustCompile(`(?i)\b(feature |below )?levels? (\d+)\b`)
)

// manualPage is one Markdown file, with its path from the repository's root.
type manualPage struct{ name, text string }

// loadManual reads the pages in the repository's root and under docs.
func loadManual(repo fs.FS) (pages []manualPage, err error) {
	err = fs.WalkDir(repo, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && !under(name, "docs"):
			return fs.SkipDir
		case d.IsDir() || path.Ext(name) != ".md":
			return nil
		}
		text, err := fs.ReadFile(repo, name)
		if err != nil {
			return fmt.Errorf("reading a page: %w", err)
		}
		pages = append(pages, manualPage{name, string(text)})
		return nil
	})
	return pages, err
}

func (p manualPage) in(places []string) bool {
	return slices.ContainsFunc(places, func(place string) bool { return under(p.name, place) })
}

// tooLong checks the length of each written page, and that of the tour.
func tooLong(pages []manualPage) (found []violation) {
	total := 0
	for _, p := range pages {
		words := len(strings.Fields(p.text))
		if words > maxPageWords && !p.in(generatedPages) {
			found = append(found, violation{p.name, 1, fmt.Sprintf("the page has %d words; the limit is %d", words, maxPageWords)})
		}
		if p.in(tour) {
			total += words
		}
	}
	if total > maxTourWords {
		found = append(found, violation{
			tour[0],
			1,
			fmt.Sprintf("%s have %d words together; the limit is %d", strings.Join(tour, ", "), total, maxTourWords),
		})
	}
	return found
}

// namesThePast returns the lines outside history that name a commit or a past feature level. The
// current level is the highest in the release notes, so a release's notes reveal what it makes obsolete.
func namesThePast(pages []manualPage) (found []violation) {
	current := 0
	for _, p := range pages {
		if under(p.name, releaseNotes) {
			current = slices.Max(append(levelsIn(p.text), current))
		}
	}
	for _, p := range pages {
		if p.in(history) {
			continue
		}
		for i, line := range strings.Split(p.text, "\n") {
			if commit := namedCommit.FindString(line); commit != "" {
				found = append(found, violation{p.name, i + 1, fmt.Sprintf("%q names a commit: that belongs in %s", commit, releaseNotes)})
			}
			if slices.ContainsFunc(levelsIn(line), func(level int) bool { return level < current }) {
				found = append(found, violation{p.name, i + 1, "a past feature level is named: describe the current product"})
			}
		}
	}
	return found
}

// levelsIn returns the feature levels that a text names, also across the end of a link. The store's
// files have the levels 0 and 1, so these count only if they are marked as feature levels.
func levelsIn(text string) (levels []int) {
	for _, m := range namedLevel.FindAllStringSubmatch(link.ReplaceAllString(text, ""), -1) {
		if level, err := strconv.Atoi(m[2]); err == nil && (level > 1 || m[1] != "") {
			levels = append(levels, level)
		}
	}
	return levels
}
