package manual

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// A hit of more than wholeLines lines is reduced to its excerptBlocks best paragraphs and rows.
const (
	wholeLines    = 50
	excerptBlocks = 5
)

// Text is a page or a section for a terminal.
type Text struct {
	// Name is accepted by Read.
	Name  string `json:"name" yaml:"name"`
	Title string `json:"title" yaml:"title"`
	// Body is Markdown, whose links are replaced by the names of their targets.
	Body string `json:"body" yaml:"body"`
	// Excerpt is set if Body has only the parts that match a query.
	Excerpt bool `json:"excerpt,omitempty" yaml:"excerpt,omitempty"`
}

// Contents returns the page that lists all others.
func (m *Manual) Contents() Text { return m.withSubsections(m.find(home)) }

// Read returns the page or section with the given name, and whether it exists.
func (m *Manual) Read(name string) (Text, bool) {
	s := m.find(name)
	if s == nil {
		return Text{}, false
	}
	return m.withSubsections(s), true
}

func (m *Manual) withSubsections(s *section) Text {
	t := m.textOf(s)
	for _, next := range s.page.sections[slices.Index(s.page.sections, s)+1:] {
		if next.isRow() {
			continue
		}
		if s.isRow() || next.level <= s.level {
			break
		}
		t.Body += "\n\n" + strings.Repeat("#", next.level) + " " + next.title + "\n\n" + m.textOf(next).Body
	}
	return t
}

// Searcher returns a function that finds at most limit sections for a query, the best first.
// The rows that define one name, such as a finding's for each kind of object, count as one section.
// Searcher builds the index, which takes a fraction of a second.
func (m *Manual) Searcher() func(query string, limit int) []Text {
	x := m.buildIndex()
	return func(query string, limit int) (found []Text) {
		hits := x.search(query)
		for i := 1; i < len(hits) && hits[i-1].isRow() && slices.Equal(hits[i].names, hits[0].names); i++ {
			limit++
		}
		for _, s := range hits[:min(limit, len(hits))] {
			t := m.textOf(s)
			switch {
			case t.Body == "": // a heading that only groups others
				t.Excerpt = true
			case strings.Count(t.Body, "\n") >= wholeLines:
				t.Body, t.Excerpt = excerpt(s, query), true
			}
			found = append(found, t)
		}
		return found
	}
}

// excerpt returns the blocks of a section that have the most of a query's terms, or else its first blocks.
func excerpt(s *section, query string) string {
	wanted, matches := queryTerms(query), map[string]int{}
	for _, block := range s.blocks {
		matches[block] = len(slices.DeleteFunc(distinct(phrases(block)), func(term string) bool { return !slices.Contains(wanted, term) }))
	}
	best := slices.SortedStableFunc(slices.Values(s.blocks), func(a, b string) int { return cmp.Compare(matches[b], matches[a]) })
	return strings.TrimSpace(strings.Join(best[:min(excerptBlocks, len(best))], "\n\n"))
}

// markup matches code, which stays as it is, a comment, or a link or picture with its text and destination.
var markup = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`|<!--.*?-->\n*|(!?)\\[([^]\n]*)\\]\\(([^)\\s]*)\\)")

func (m *Manual) textOf(s *section) Text {
	body := markup.ReplaceAllStringFunc(s.markdown, func(found string) string {
		if found[0] == '`' {
			return found
		}
		if found[0] == '<' {
			return ""
		}
		match := markup.FindStringSubmatch(found)
		if match[1] != "" {
			return "[Picture: " + match[2] + "]"
		}
		kind, target := resolve(m.source, s.page, match[3])
		if kind == inRepository {
			return match[2] + " (repository: " + target + ")"
		}
		return match[2] + " [" + target + "]"
	})
	return Text{Name: s.name(), Title: s.fullTitle(), Body: strings.TrimSpace(body)}
}
