package manual

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"io/fs"
	"slices"
	"strings"
)

//go:embed assets page.html
var own embed.FS

// SiteOptions describes a site.
type SiteOptions struct {
	Version string
	// Design has the console's assets/console.css and assets/icon.svg.
	Design fs.FS
	// InConsole says that the console is in the folder above the site, so pages can link to it.
	InConsole bool
}

// Site returns the content of each file of the site, by path. All links are relative, and the
// search runs in the browser, so the files work on any web server and in a local folder.
func (m *Manual) Site(o SiteOptions) (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, copied := range []struct {
		from  fs.FS
		paths []string
	}{
		{m.source, m.pictures},
		{o.Design, []string{"assets/console.css", "assets/icon.svg"}},
		{own, []string{"assets/manual.css", "assets/manual.js", "assets/search.js"}},
	} {
		for _, file := range copied.paths {
			content, err := fs.ReadFile(copied.from, file)
			if err != nil {
				return nil, fmt.Errorf("copying a file into the manual: %w", err)
			}
			files[file] = content
		}
	}
	if err := m.renderPages(files, o); err != nil {
		return nil, fmt.Errorf("rendering the manual: %w", err)
	}
	script, err := m.buildIndex().script()
	if err != nil {
		return nil, fmt.Errorf("encoding the manual's index: %w", err)
	}
	files["assets/index.js"] = script
	return files, nil
}

// frame is the data of page.html.
type frame struct {
	SiteOptions
	Title, Root string
	// Content is empty on the search page.
	Content  template.HTML
	Chapters []chapter
	Headings []menuEntry
}

// chapter is a group of pages in the navigation.
type chapter struct {
	Title string
	Open  bool
	Pages []menuEntry
}

type menuEntry struct {
	Title, Href string
	Here        bool
}

func (m *Manual) renderPages(files map[string][]byte, o SiteOptions) error {
	layout, err := template.ParseFS(own, "page.html")
	if err != nil {
		return fmt.Errorf("parsing the layout: %w", err)
	}
	for _, p := range append(slices.Clip(m.pages), &page{name: "search", title: "Search"}) {
		f := frame{SiteOptions: o, Title: p.title, Root: rootOf(p.name), Chapters: m.chapters(p)}
		f.Content = template.HTML(p.html) //nolint:gosec // rendered from the project's own pages
		for _, s := range p.sections {
			if s.level == 2 {
				f.Headings = append(f.Headings, menuEntry{Title: s.title, Href: "#" + s.anchor})
			}
		}
		var out bytes.Buffer
		if err := layout.Execute(&out, f); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		files[Address(p.name)] = bytes.Clone(out.Bytes()) // without the buffer's spare capacity
	}
	return nil
}

// chapters returns a page's navigation: the headings of README.md, each with the pages that it links to.
func (m *Manual) chapters(current *page) (all []chapter) {
	for _, heading := range m.byName[home].sections[1:] {
		c := chapter{Title: heading.title}
		for _, l := range heading.links {
			name, _, _ := strings.Cut(l.target, "#")
			p := m.byName[name]
			entry := menuEntry{Title: p.title, Href: rootOf(current.name) + Address(name), Here: p == current}
			if !slices.Contains(c.Pages, entry) {
				c.Pages = append(c.Pages, entry)
				c.Open = c.Open || entry.Here
			}
		}
		if c.Pages != nil {
			all = append(all, c)
		}
	}
	return all
}

// script returns the index for assets/search.js. It is a script, because a page in a local folder may not fetch JSON.
func (x *index) script() ([]byte, error) {
	type entry struct {
		Href   string   `json:"href"`
		Title  string   `json:"title"`
		Blocks []string `json:"blocks,omitempty"`
	}
	entries := make([]entry, len(x.sections))
	for i, s := range x.sections {
		entries[i] = entry{Address(s.name()), s.fullTitle(), s.blocks}
	}
	data, err := json.Marshal(map[string]any{
		"sections": entries, "postings": x.postings, "suffixRules": suffixRules, "stopWords": stopWords, "program": program,
	})
	return slices.Concat([]byte("const index = "), data, []byte(";\n")), err
}
