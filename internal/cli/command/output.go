package command

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/internal/lib/display"
)

// The values of --format.
const (
	FormatText = "text"
	FormatWide = "wide"
	FormatJSON = "json"
	FormatYAML = "yaml"
)

// Show prints a result: it encodes data for the formats json and yaml, and calls the given
// function for text and wide.
func (a *Invocation) Show(data any, people func(w io.Writer, wide bool) error) error {
	switch a.Format {
	case FormatText, FormatWide:
		return people(a.Out, a.Format == FormatWide)
	case FormatJSON:
		enc := json.NewEncoder(a.Out)
		enc.SetIndent("", "  ")
		enc.SetEscapeHTML(false)
		return enc.Encode(data)
	case FormatYAML:
		enc := yaml.NewEncoder(a.Out)
		enc.SetIndent(2)
		return enc.Encode(data)
	}
	return UsageError{fmt.Errorf("there is no format %q: text, wide, json or yaml", a.Format), "polylog"}
}

// widestAligned is the most characters of a cell that widens its column. A longer cell is printed
// in full, but shifts only the rest of its own row.
const widestAligned = 120

// Table gathers rows and aligns their columns.
type Table struct {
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

// NewTable returns a table with the given headings, which Flush writes to w.
func NewTable(w io.Writer, columns ...string) *Table {
	t := &Table{long: longCells{out: w}}
	t.w = tabwriter.NewWriter(&t.long, 0, 0, 3, ' ', 0)
	t.Row(asAny(columns)...)
	return t
}

// Row adds a row. It also escapes tabs and newlines, with which a name could forge cells and rows.
func (t *Table) Row(cells ...any) {
	texts := make([]string, len(cells))
	for i, c := range cells {
		texts[i] = display.Escape(fmt.Sprint(c), "")
		if texts[i] == "" {
			texts[i] = "-"
		} else if utf8.RuneCountInString(texts[i]) > widestAligned {
			t.long.cells, texts[i] = append(t.long.cells, texts[i]), "\x00"
		}
	}
	fmt.Fprintln(t.w, strings.Join(texts, "\t")) // flush reports errors
}

// Flush writes the rows.
func (t *Table) Flush() error { return t.w.Flush() }

func asAny(texts []string) []any {
	cells := make([]any, len(texts))
	for i, s := range texts {
		cells[i] = s
	}
	return cells
}

// JoinNumbers formats numbers as a comma-separated list.
func JoinNumbers[N int32 | int64 | uint32 | uint64](numbers []N) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(numbers), "[]"), " ", ",")
}

// Plural formats a count with its noun, such as "2 records".
func Plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// BytesIn formats a size with a count, such as "64.0 MiB in 2 objects".
func BytesIn(bytes, n int64, noun string) string {
	return display.Size(bytes) + " in " + Plural(int(n), noun)
}

// OrUnknown returns a table's cell for a value that the server may not know.
func OrUnknown(value any, unknown bool) any {
	if unknown {
		return "unknown"
	}
	return value
}

// FormatFlag adds --format for commands that show a list or an object.
func (a *Invocation) FormatFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVarP(&a.Format, "format", "o", FormatText, "output format: text, wide, json or yaml; also -f")
	CompleteWords(cmd, "format", FormatText, FormatWide, FormatJSON, FormatYAML)
	return FormatAlias(cmd, "f")
}

// FormatAlias adds --output as a hidden alias of --format, with the given shorthand. This lets
// both -o and -f select the format in commands that have no other use for those letters.
func FormatAlias(cmd *cobra.Command, letter string) *cobra.Command {
	f := *cmd.Flags().Lookup("format")
	f.Name, f.Shorthand, f.Hidden = "output", letter, true
	cmd.Flags().AddFlag(&f)
	return cmd
}

// ReportOn prints a success message if err is nil, and otherwise returns err.
func (a *Invocation) ReportOn(err error, format string, args ...any) error {
	if err == nil {
		_, err = fmt.Fprintf(a.Out, format, args...)
	}
	return err
}

// PrintRemarks prints messages about one object to stderr.
func (a *Invocation) PrintRemarks(about string, messages []string) {
	for _, message := range messages {
		fmt.Fprintf(a.Err, "%s: %s\n", about, message)
	}
}

// FlushWithWarnings adds a row for each warning, and writes the table.
func FlushWithWarnings(t *Table, warnings []string) error {
	for _, text := range warnings {
		t.Row("warning", text)
	}
	return t.Flush()
}

// TextIf returns name if on is true, and "" otherwise.
func TextIf(name string, on bool) string {
	if on {
		return name
	}
	return ""
}

// JoinNonEmpty joins the non-empty parts with commas.
func JoinNonEmpty(parts ...string) string {
	var out []string
	for _, p := range parts {
		if p != "" {
			out = append(out, p)
		}
	}
	return strings.Join(out, ",")
}

// Age formats an age for display.
func Age(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	d := time.Duration(*seconds * float64(time.Second))
	switch {
	case d < time.Minute:
		d = d.Round(100 * time.Millisecond)
	case d < time.Hour:
		d = d.Round(time.Second)
	default:
		d = d.Round(time.Minute)
	}
	return d.String()
}
