package manual

import (
	"html"
	"io/fs"
	"path"
	"strings"

	"github.com/yuin/goldmark/ast"
)

// link leads to a page or a section, by name.
type link struct{ text, target string }

// placeKind says what a link's destination is.
type placeKind int

const (
	inManual placeKind = iota
	// inRepository is a file that the manual lacks: a decision record, a format, a result or an example.
	inRepository
	onWeb
)

// resolve interprets a link's destination on a page. It returns the name of a page or section, a
// path from the repository's root, or a URL.
func resolve(files fs.FS, from *page, destination string) (placeKind, string) {
	file, _, _ := strings.Cut(destination, "#")
	anchor := destination[len(file):]
	switch {
	case strings.Contains(file, ":"):
		return onWeb, destination
	case file == "":
		return inManual, from.name + anchor
	}
	file = path.Join(path.Dir(from.name), file)
	if _, err := fs.Stat(files, file); err != nil || path.Ext(file) != ".md" {
		return inRepository, path.Join(sourceFolder, file)
	}
	return inManual, pageName(file) + anchor
}

// Address returns the URL of a page or section, relative to the site's root.
func Address(name string) string {
	page, _, _ := strings.Cut(name, "#")
	return page + ".html" + name[len(page):]
}

// rootOf returns the relative URL of the site's root, as seen from a page.
func rootOf(name string) string { return "./" + strings.Repeat("../", strings.Count(name, "/")) }

// addLink points a link at the site. A link to another file of the repository would be dead, so
// it becomes text that names the file.
func (p *pageParser) addLink(node *ast.Link) {
	switch kind, target := resolve(p.files, p.page, string(node.Destination)); kind {
	case inManual:
		p.current.links = append(p.current.links, link{p.plain(node), target})
		node.Destination = []byte(rootOf(p.name) + Address(target))
	case inRepository:
		parent := node.Parent()
		for node.HasChildren() {
			parent.InsertBefore(parent, node, node.FirstChild())
		}
		note := ast.NewString([]byte(` <small>(repository: ` + html.EscapeString(target) + `)</small>`))
		note.SetCode(true) // the renderer then leaves the HTML as it is
		parent.ReplaceChild(parent, node, note)
	case onWeb:
	}
}
