package selfcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/web/console"
	"github.com/polylog-mq/polylog/internal/web/manual"
)

func (a *app) manualCommand() *cobra.Command {
	var limit int
	var site string
	cmd := &cobra.Command{
		Use: "manual [WORDS... | PAGE]", Short: "Search and read the manual, without a server", Args: cobra.ArbitraryArgs,
		Long: "Print the sections of the manual that match the words, or the page with the given name.\n" +
			"Without arguments, list the pages. A name in [brackets] is a page or section to read next.\n\n" +
			"A server shows the same manual at /manual/ on its HTTP port.",
		Example: "  polylog manual undo a deletion\n  polylog manual kafka.advertise\n  polylog manual operate/damage\n" +
			"  polylog manual --site public",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case limit < 1:
				return command.Usage(errors.New("--limit must be at least 1"), cmd.CommandPath())
			case site != "" && len(args) > 0:
				return command.Usage(errors.New("--site writes all pages, and takes no words"), cmd.CommandPath())
			case a.Manual == nil:
				return errors.New("this program was built without the manual")
			}
			m, err := manual.Load(a.Manual)
			if err != nil {
				return err
			}
			if site != "" {
				return a.writeSite(m, site)
			}
			texts, err := lookUp(m, strings.Join(args, " "), limit)
			if err != nil {
				return err
			}
			return a.Show(texts, func(w io.Writer, _ bool) error { return printTexts(w, texts) })
		},
	}
	cmd.Flags().IntVar(&limit, "limit", 3, "print at most this many matching sections")
	cmd.Flags().StringVar(&site, "site", "", "write the manual as a static web site into this `folder`")
	return a.FormatFlag(cmd)
}

// lookUp returns the page or section that a query names, or else the sections that match it.
func lookUp(m *manual.Manual, query string, limit int) ([]manual.Text, error) {
	if query == "" {
		return []manual.Text{m.Contents()}, nil
	}
	if text, ok := m.Read(query); ok {
		return []manual.Text{text}, nil
	}
	if hits := m.Searcher()(query, limit); hits != nil {
		return hits, nil
	}
	return nil, command.Hinted(fmt.Errorf("no section of the manual matches %q", query),
		"try other words; 'polylog manual' lists the pages", command.ExitFailed)
}

func printTexts(w io.Writer, texts []manual.Text) error {
	var sections []string
	for _, t := range texts {
		section := fmt.Sprintf("# %s [%s]\n\n%s\n", t.Title, t.Name, t.Body)
		if t.Excerpt {
			section += fmt.Sprintf("\nThis is an excerpt: 'polylog manual %s' prints the section.\n", t.Name)
		}
		sections = append(sections, section)
	}
	_, err := io.WriteString(w, strings.Join(sections, "\n\n"))
	return err
}

// writeSite replaces the site's files in a folder, and leaves other files there alone.
func (a *app) writeSite(m *manual.Manual, folder string) error {
	files, err := m.Site(manual.SiteOptions{Version: a.Version, Design: console.Files()})
	if err != nil {
		return err
	}
	for name, content := range files {
		file := filepath.Join(folder, name)
		err := os.MkdirAll(filepath.Dir(file), 0o755) //nolint:gosec // a web server must read the site
		if err == nil {
			err = os.WriteFile(file, content, 0o644)
		}
		if err != nil {
			return fmt.Errorf("writing the site: %w", err)
		}
	}
	_, err = fmt.Fprintf(a.Out, "Wrote %d files; the site starts at %s\n", len(files), filepath.Join(folder, "index.html"))
	return err
}
