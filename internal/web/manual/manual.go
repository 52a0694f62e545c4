package manual

import (
	"fmt"
	"io/fs"
	"path"
	"strings"
)

const (
	// sourceFolder is where the pages are in the repository.
	sourceFolder = "docs"
	// home is the name of README.md, whose links are the table of contents.
	home = "index"
)

// Manual holds the parsed pages. It is immutable.
type Manual struct {
	source fs.FS
	pages  []*page
	byName map[string]*page
	// pictures has the paths of the files that are not pages.
	pictures []string
}

// Load parses all pages. The source has the layout of the repository's folder docs.
func Load(source fs.FS) (*Manual, error) {
	m := &Manual{source: source, byName: map[string]*page{}}
	if err := fs.WalkDir(source, ".", m.add); err != nil {
		return nil, fmt.Errorf("loading the manual: %w", err)
	}
	if m.byName[home] == nil {
		return nil, fmt.Errorf("loading the manual: README.md: %w", fs.ErrNotExist)
	}
	return m, nil
}

func (m *Manual) add(file string, entry fs.DirEntry, err error) error {
	if err != nil || entry.IsDir() {
		return err
	}
	if path.Ext(file) != ".md" {
		m.pictures = append(m.pictures, file)
		return nil
	}
	p, err := parsePage(m.source, file)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	m.pages = append(m.pages, p)
	m.byName[p.name] = p
	return nil
}

// pageName returns the name of the page in a Markdown file.
func pageName(file string) string {
	if file == "README.md" {
		return home
	}
	return strings.TrimSuffix(file, ".md")
}

// find returns the section with the given name, or nil. A page's name means its first section.
// The page's path in the repository is also accepted, because the messages of older nodes have it.
func (m *Manual) find(name string) *section {
	file, anchor, _ := strings.Cut(name, "#")
	p := m.byName[pageName(strings.TrimPrefix(file, sourceFolder+"/"))]
	if p == nil {
		return nil
	}
	for _, s := range p.sections {
		if anchor == "" || s.anchor == anchor {
			return s
		}
	}
	return nil
}
