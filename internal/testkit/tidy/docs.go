package tidy

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// link matches a Markdown link's target and its anchor after "#".
	link = regexp.MustCompile(`\]\(([^)\s#]*)(?:#([^)\s]*))?\)`)
	// fence matches a fenced code block, in which brackets are not links.
	fence = regexp.MustCompile("(?s)```.*?```")
	// heading matches a Markdown heading; noise matches the characters that are dropped to form
	// its anchor.
	heading = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	noise   = regexp.MustCompile(`[^\pL\pN _-]`)
	// cited matches the path of a page and its anchor, as comments name them.
	cited = regexp.MustCompile(`\b(docs/[a-z0-9/_-]+\.md)\b(?:#([a-z0-9_-]+))?`)
	// citedForUsers matches a page of the manual in the binary and its anchor, as a command or as an address.
	citedForUsers = regexp.MustCompile(`(?:polylog manual |[" ]/?manual/)([a-z]+/[a-z0-9-]+(?:\.\d+)*)(?:\.html)?(?:#([a-z0-9_-]+))?`)
	// citingFile matches the files whose comments, messages or text can name a page.
	citingFile = regexp.MustCompile(`\.(go|md|html|js|yaml|tpl|txt|service|sh|py)$|^Makefile$`)
)

// notEmbedded has the folders that docs/embed.go leaves out.
var notEmbedded = []string{"docs/adr", "docs/format"}

// deadLinks returns the links in pages, and the paths of pages in any source file, whose file or
// heading does not exist. External links are not followed.
func deadLinks(repo fs.FS) (dead []violation, err error) {
	err = fs.WalkDir(repo, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "node_modules" || name == "bin"):
			return fs.SkipDir
		case d.IsDir() || !citingFile.MatchString(name):
			return nil
		}
		text, err := fs.ReadFile(repo, name)
		if err != nil {
			return fmt.Errorf("reading a page: %w", err)
		}
		dead = append(dead, deadCitations(repo, name, string(text))...)
		if path.Ext(name) != ".md" {
			return nil
		}
		for i, line := range strings.Split(withoutCode(string(text)), "\n") {
			for _, m := range link.FindAllStringSubmatch(line, -1) {
				if why := followed(repo, name, m[1], m[2]); why != "" {
					dead = append(dead, violation{name, i + 1, why})
				}
			}
		}
		return nil
	})
	return dead, err
}

// withoutCode blanks out code blocks, keeping line numbers unchanged.
func withoutCode(text string) string {
	return fence.ReplaceAllStringFunc(text, func(code string) string { return strings.Repeat("\n", strings.Count(code, "\n")) })
}

// followed returns why a link is broken, or "" if it works.
func followed(repo fs.FS, from, target, anchor string) string {
	if strings.Contains(target, ":") {
		return ""
	}
	to := from
	if target != "" {
		to = path.Join(path.Dir(from), target)
	}
	if _, err := fs.Stat(repo, to); errors.Is(err, fs.ErrNotExist) {
		return "a link to " + to + ", which does not exist"
	}
	if anchor == "" || path.Ext(to) != ".md" {
		return ""
	}
	page, err := fs.ReadFile(repo, to)
	if err != nil {
		return err.Error()
	}
	for _, m := range heading.FindAllStringSubmatch(withoutCode(string(page)), -1) {
		if strings.ReplaceAll(noise.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor {
			return ""
		}
	}
	return "a link to #" + anchor + " of " + to + ", which has no such headline"
}

// deadCitations returns the paths in a file's text that name a missing page or heading.
func deadCitations(repo fs.FS, name, text string) (dead []violation) {
	for i, line := range strings.Split(text, "\n") {
		if !strings.Contains(line, "docs/") && !strings.Contains(line, "manual") {
			continue
		}
		if path.Ext(name) == ".md" {
			line = link.ReplaceAllString(line, "") // links are followed from their own page
		}
		for _, m := range cited.FindAllStringSubmatch(line, -1) {
			if why := followed(repo, "", m[1], m[2]); why != "" {
				dead = append(dead, violation{name, i + 1, why})
			}
		}
		for _, m := range citedForUsers.FindAllStringSubmatch(line, -1) {
			page := "docs/" + m[1] + ".md"
			why := followed(repo, "", page, m[2])
			if slices.ContainsFunc(notEmbedded, func(folder string) bool { return under(page, folder) }) {
				why = "the manual in the binary lacks " + page
			}
			if why != "" {
				dead = append(dead, violation{name, i + 1, why})
			}
		}
	}
	return dead
}
