package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/internal/lib/display"
)

// The values of --format.
const (
	formatText = "text"
	formatWide = "wide"
	formatJSON = "json"
	formatYAML = "yaml"
)

// show prints a result: it encodes data for the formats json and yaml, and calls the given
// function for text and wide.
func (a *App) show(data any, people func(w io.Writer, wide bool) error) error {
	switch a.format {
	case formatText, formatWide:
		return people(a.Out, a.format == formatWide)
	case formatJSON:
		enc := json.NewEncoder(a.Out)
		enc.SetIndent("", "  ")
		enc.SetEscapeHTML(false)
		return enc.Encode(data)
	case formatYAML:
		enc := yaml.NewEncoder(a.Out)
		enc.SetIndent(2)
		return enc.Encode(data)
	}
	return usageError{fmt.Errorf("there is no format %q: text, wide, json or yaml", a.format), "polylog"}
}

// widestAligned is the most characters of a cell that widens its column. A longer cell is printed
// in full, but shifts only the rest of its own row.
const widestAligned = 120

// table gathers rows and aligns their columns.
type table struct {
	w    *tabwriter.Writer
	long longCells
}

// longCells replaces each NUL that is written with the next cell that was too long to align.
// Escaped cells have no NUL of their own.
type longCells struct {
	out   io.Writer
	cells []string
}

// Write implements io.Writer.
func (l *longCells) Write(p []byte) (int, error) {
	pieces := strings.Split(string(p), "\x00")
	for i := range len(pieces) - 1 {
		pieces[i], l.cells = pieces[i]+l.cells[0], l.cells[1:]
	}
	if _, err := io.WriteString(l.out, strings.Join(pieces, "")); err != nil {
		return 0, err
	}
	return len(p), nil
}

func newTable(w io.Writer, columns ...string) *table {
	t := &table{long: longCells{out: w}}
	t.w = tabwriter.NewWriter(&t.long, 0, 0, 3, ' ', 0)
	t.row(asAny(columns)...)
	return t
}

// row adds a row. It also escapes tabs and newlines, with which a name could forge cells and rows.
func (t *table) row(cells ...any) {
	texts := make([]string, len(cells))
	for i, c := range cells {
		if texts[i] = display.Escape(fmt.Sprint(c), ""); texts[i] == "" {
			texts[i] = "-"
		} else if utf8.RuneCountInString(texts[i]) > widestAligned {
			t.long.cells, texts[i] = append(t.long.cells, texts[i]), "\x00"
		}
	}
	fmt.Fprintln(t.w, strings.Join(texts, "\t")) // flush reports errors
}

func (t *table) flush() error { return t.w.Flush() }

func asAny(texts []string) []any {
	cells := make([]any, len(texts))
	for i, s := range texts {
		cells[i] = s
	}
	return cells
}

// joined formats numbers as a comma-separated list.
func joined[N int32 | int64 | uint32 | uint64](numbers []N) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(numbers), "[]"), " ", ",")
}

// plural formats a count with its noun, such as "2 records".
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// bytesIn formats a size with a count, such as "64.0 MiB in 2 objects".
func bytesIn(bytes, n int64, noun string) string {
	return display.Size(bytes) + " in " + plural(int(n), noun)
}

// figure returns a table's cell for a value that the server may not know.
func figure(value any, unknown bool) any {
	if unknown {
		return "unknown"
	}
	return value
}
