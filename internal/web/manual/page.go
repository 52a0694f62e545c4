package manual

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"unicode"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	tables "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/renderer/html"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"
)

// page is one Markdown file.
type page struct {
	name, title string
	html        string
	// sections is in the order of the text, and starts with the section under the page's title.
	sections []*section
}

// section is a heading with the text up to the next heading, or a table's row that defines names.
// The text of such a row also belongs to the section of the heading above it.
type section struct {
	page          *page
	anchor, title string
	// level is that of the heading, and 0 for a row.
	level int
	// names has what a row defines: settings, commands, metrics, findings or functions.
	names []string
	// markdown is the source without the heading. For a row it has one line for each column.
	markdown string
	// blocks has the plain text of each paragraph, list item, row and block of code.
	blocks []string
	// code has the text of each span and block of code.
	code  []string
	links []link
}

func (s *section) isRow() bool { return s.level == 0 }

// name returns the page's name with the section's anchor. The first section has the page's name.
func (s *section) name() string {
	if s == s.page.sections[0] {
		return s.page.name
	}
	return s.page.name + "#" + s.anchor
}

// fullTitle returns the section's title after that of its page.
func (s *section) fullTitle() string {
	if s == s.page.sections[0] {
		return s.title
	}
	return s.page.title + " › " + s.title
}

// pageParser collects a page's sections from its syntax tree, and prepares the tree for rendering.
type pageParser struct {
	*page
	files  fs.FS
	source []byte
	// current is the section of the last heading, whose text starts at source[start].
	current *section
	start   int
	// anchorOf has the anchor of each heading, and taken the anchors of all headings and rows.
	anchorOf map[ast.Node]string
	taken    map[string]bool
}

func parsePage(files fs.FS, file string) (*page, error) {
	source, err := fs.ReadFile(files, file)
	if err != nil {
		return nil, fmt.Errorf("reading: %w", err)
	}
	source = bytes.ReplaceAll(source, []byte("\r\n"), []byte("\n")) // Git on Windows may have converted the line ends
	markdown := goldmark.New(
		// The site's Content Security Policy forbids the default, a style attribute.
		goldmark.WithExtensions(extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))),
		// The pages are the project's own, and have <br> in tables.
		goldmark.WithRendererOptions(html.WithUnsafe()),
	)
	tree := markdown.Parser().Parse(text.NewReader(source))
	if title, ok := tree.FirstChild().(*ast.Heading); !ok || !title.HasChildren() {
		return nil, errors.New("the page does not start with a title")
	}
	p := &pageParser{page: &page{name: pageName(file)}, files: files, source: source}
	p.anchorOf, p.taken = map[ast.Node]string{}, map[string]bool{}
	nodes := descendants(tree)
	p.reserveAnchors(nodes)
	for _, node := range nodes {
		p.visit(node)
	}
	p.endSection(len(source))
	p.title = p.sections[0].title

	var out strings.Builder
	if err := markdown.Renderer().Render(&out, source, tree); err != nil {
		return nil, fmt.Errorf("rendering: %w", err)
	}
	p.html = out.String()
	return p.page, nil
}

// descendants lists the nodes below a node in the order of the text. Unlike a walk, the list
// stays valid while the tree is changed.
func descendants(parent ast.Node) (all []ast.Node) {
	for node := parent.FirstChild(); node != nil; node = node.NextSibling() {
		all = append(append(all, node), descendants(node)...)
	}
	return all
}

// reserveAnchors gives the headings their anchors first, so that no row takes one of them.
func (p *pageParser) reserveAnchors(nodes []ast.Node) {
	for _, node := range nodes {
		if node.Kind() == ast.KindHeading {
			p.anchorOf[node] = p.addAnchor(node, slug(p.plain(node)))
		}
	}
}

func (p *pageParser) visit(node ast.Node) {
	switch node := node.(type) {
	case *ast.Heading:
		p.startSection(node)
	case *ast.Paragraph, *ast.TextBlock:
		p.current.blocks = append(p.current.blocks, p.plain(node))
	case *ast.FencedCodeBlock, *ast.CodeBlock:
		code := string(node.Lines().Value(p.source))
		p.current.blocks = append(p.current.blocks, code)
		p.current.code = append(p.current.code, code)
	case *ast.CodeSpan:
		p.current.code = append(p.current.code, p.plain(node))
	case *tables.TableRow:
		p.addRow(node)
	case *ast.Link:
		p.addLink(node)
	}
}

func (p *pageParser) startSection(heading *ast.Heading) {
	if !heading.HasChildren() {
		return
	}
	line := heading.Lines().At(0)
	p.endSection(bytes.LastIndexByte(p.source[:line.Start], '\n') + 1)
	p.current = &section{page: p.page, title: p.plain(heading), level: heading.Level, anchor: p.anchorOf[heading]}
	p.start = line.Stop
	p.sections = append(p.sections, p.current)
}

func (p *pageParser) endSection(end int) {
	if p.current != nil {
		p.current.markdown = strings.TrimSpace(string(p.source[p.start:end]))
	}
}

// slug returns the anchor that GitHub gives a heading, so that a link works in both places.
func slug(title string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case unicode.IsLetter(r), unicode.IsNumber(r), r == '-', r == '_':
			return unicode.ToLower(r)
		}
		return -1
	}, title)
}

// addAnchor gives a node the wanted anchor, with a number if the page already has that anchor.
func (p *pageParser) addAnchor(node ast.Node, wanted string) string {
	anchor := wanted
	for n := 1; p.taken[anchor]; n++ {
		anchor = fmt.Sprint(wanted, "-", n)
	}
	p.taken[anchor] = true
	node.SetAttributeString("id", []byte(anchor))
	return anchor
}

func (p *pageParser) addRow(row *tables.TableRow) {
	// A phone shows the cells of a wide table below each other, each with its column's label.
	wide := row.ChildCount() > 2
	if wide {
		row.Parent().SetAttributeString("class", []byte("wide"))
	}
	var cells, labeled []string
	column := row.Parent().FirstChild().FirstChild()
	for cell := row.FirstChild(); cell != nil && column != nil; cell, column = cell.NextSibling(), column.NextSibling() {
		if label := p.plain(column); label != "" && wide {
			cell.SetAttributeString("data-l", []byte(label))
		}
		if value := p.plain(cell); value != "" {
			cells = append(cells, value)
			labeled = append(labeled, strings.TrimPrefix(p.plain(column)+": "+value, ": "))
		}
	}
	block := strings.Join(cells, " · ")
	p.current.blocks = append(p.current.blocks, block)

	// The table of findings has the check's name before the code.
	names := p.namesIn(row.FirstChild())
	if names == nil && wide {
		names = p.namesIn(row.FirstChild().NextSibling())
	}
	if names != nil {
		p.sections = append(p.sections, &section{
			page: p.page, title: names[0], names: names, markdown: strings.Join(labeled, "\n"), blocks: []string{block},
			anchor: p.addAnchor(row, names[0]),
		})
	}
}

// definedName matches a name, which may be followed by a function's parameters.
var definedName = regexp.MustCompile(`^-*([A-Za-z][\w.-]*)(?:\(.*)?$`)

// namesIn returns the names in a cell that has only code and punctuation.
func (p *pageParser) namesIn(cell ast.Node) (names []string) {
	for node := cell.FirstChild(); node != nil; node = node.NextSibling() {
		content := p.plain(node)
		if node.Kind() != ast.KindCodeSpan {
			if strings.ContainsFunc(content, unicode.IsLetter) {
				return nil
			}
		} else if match := definedName.FindStringSubmatch(content); match != nil {
			names = append(names, match[1])
		}
	}
	return names
}

// plain returns a node's text without markup.
func (p *pageParser) plain(node ast.Node) string {
	var out strings.Builder
	for _, part := range append(descendants(node), node) {
		switch part := part.(type) {
		case *ast.RawHTML:
			out.WriteByte(' ')
		case *ast.Text:
			value := part.Value(p.source)
			if !part.IsRaw() {
				value = util.UnescapePunctuations(value)
			}
			out.Write(value)
			if part.SoftLineBreak() {
				out.WriteByte(' ')
			}
		}
	}
	return out.String()
}
