package datacmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/sqlscript"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

const (
	// alignedRows is the number of rows that are gathered to find the widths of a table's columns.
	alignedRows = 1000
	// liveWidth is the least width of a push query's columns, whose rows cannot be awaited.
	liveWidth = 12
	// widestColumn bounds the width to which one long value makes the other rows of its column grow.
	widestColumn = 60
)

// query runs a SELECT or a PRINT, and prints its rows as they arrive.
func (s *sqlSession) query(ctx context.Context, piece syntax.Piece) error {
	ctx, end := s.client.RequestContext(ctx, false)
	defer end()
	answer, err := s.send(ctx, "query", piece)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	read := s.readRows
	if answer.Header.Get("Content-Type") == ksqltypes.Text {
		read = s.readRecords
	}
	err = read(answer.Body, piece)
	if err == nil {
		return nil
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = command.Hinted(errors.New("the server closed the connection before the statement had ended"), "", command.ExitUnreachable)
	}
	return cmp.Or(context.Cause(ctx), err)
}

// readRecords prints the lines of a PRINT.
func (s *sqlSession) readRecords(body io.Reader, piece syntax.Piece) (err error) {
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, command.MaxResponse)
	for err == nil && lines.Scan() {
		var failure ksqltypes.Error
		switch line := lines.Text(); {
		case strings.HasPrefix(line, "{") && json.Unmarshal(lines.Bytes(), &failure) == nil:
			err = sqlRefusal(&failure, piece)
		case line == "":
		case s.structured():
			err = s.writeJSON(quoteJSON(line))
		default:
			_, err = fmt.Fprintln(s.app.Out, line)
		}
	}
	return cmp.Or(err, lines.Err())
}

func quoteJSON(text string) []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(text) // a string can always be encoded
	return bytes.TrimSpace(b.Bytes())
}

// readRows prints the rows of a SELECT.
func (s *sqlSession) readRows(body io.Reader, piece syntax.Piece) (err error) {
	elements := json.NewDecoder(body)
	var first ksqltypes.Element
	_, err = elements.Token()
	if err == nil {
		err = elements.Decode(&first)
	}
	if err != nil {
		return err
	}
	if first.Header == nil {
		return fmt.Errorf("%s does not respond like a Polylog server", s.client.Base)
	}
	for _, warning := range first.Header.Warnings {
		s.warn(warning)
	}
	t := &rowTable{w: s.app.Out, live: first.Header.Mode == string(plan.Push)}
	if t.live {
		s.remark("Waiting for rows; Ctrl-C ends the query.")
	}
	if !s.structured() {
		err = t.head(&first.Header.StreamHeader, s.app.Format == command.FormatWide)
	}
	var problems []string
	for count := 0; err == nil; {
		var e ksqltypes.Element
		err = elements.Decode(&e)
		if e.Row != nil {
			count++
		}
		switch {
		case err != nil:
		case e.Row == nil && e.FinalMessage == "" && e.ErrorMessage == nil:
			if t.live { // any other query reports its problems once, at its end
				problems = s.warnOf(&e, problems)
			}
		case e.Row == nil:
			err = t.flush()
			s.warnOf(&e, problems)
			if e.ErrorMessage != nil {
				return sqlRefusal(e.ErrorMessage, piece)
			}
			s.finish(&e, count)
			return err
		case len(e.Row.Columns) != len(first.Header.ColumnNames):
			err = fmt.Errorf("%s has sent a row that does not match its header", s.client.Base)
		case s.structured():
			err = s.writeJSON(objectOf(first.Header.ColumnNames, e.Row))
		default:
			err = t.add(cellsOf(e.Row))
		}
	}
	return cmp.Or(t.flush(), err)
}

// finish reports how a query has ended.
func (s *sqlSession) finish(last *ksqltypes.Element, rows int) {
	s.remark(command.Plural(rows, "row"))
	if last.FinalMessage == ksqltypes.QueryTerminated {
		s.warn("the query was terminated")
	}
}

// warnOf prints an element's problems, except those that were just printed, and returns all of them.
func (s *sqlSession) warnOf(e *ksqltypes.Element, printed []string) []string {
	problems := e.Problems()
	for _, problem := range problems {
		if !slices.Contains(printed, problem) {
			s.warn(problem)
		}
	}
	return problems
}

// objectOf returns a row as a JSON object. A tombstone has the further member "@tombstone".
func objectOf(names []string, row *ksqltypes.Row) []byte {
	var members [][]byte
	for i, value := range row.Columns {
		members = append(members, slices.Concat(quoteJSON(names[i]), []byte(":"), value))
	}
	if row.Tombstone {
		members = append(members, []byte(`"@tombstone":true`))
	}
	return slices.Concat([]byte("{"), bytes.Join(members, []byte(",")), []byte("}"))
}

func cellsOf(row *ksqltypes.Row) []string {
	cells := make([]string, len(row.Columns))
	for i, value := range row.Columns {
		if string(value) == "null" {
			cells[i] = "NULL"
		} else if value[0] != '"' || json.Unmarshal(value, &cells[i]) != nil {
			cells[i] = string(value)
		}
	}
	if row.Tombstone {
		cells = append(cells, "(deleted)") //nolint:makezero // the mark follows the filled cells
	}
	return cells
}

// rowTable prints any number of rows in bounded memory. Its columns grow, but never shrink.
type rowTable struct {
	w io.Writer
	// live makes the table print each row at once.
	live    bool
	widths  []int
	pending [][]string
}

// head adds the columns' names, and for the format wide their types.
func (t *rowTable) head(h *ksqltypes.StreamHeader, wide bool) error {
	names := slices.Clone(h.ColumnNames)
	for i := range min(len(names), len(h.ColumnTypes)) {
		names[i] += command.TextIf(" ("+h.ColumnTypes[i]+")", wide)
	}
	if t.live {
		t.widths = slices.Repeat([]int{liveWidth}, len(names))
	}
	return t.add(names)
}

func (t *rowTable) add(cells []string) error {
	for i := range cells {
		if i == len(t.widths) {
			t.widths = append(t.widths, 0)
		}
		cells[i] = display.Escape(cells[i], "")
		t.widths[i] = max(t.widths[i], min(sqlscript.Width(cells[i]), widestColumn))
	}
	t.pending = append(t.pending, cells)
	if t.live || len(t.pending) == alignedRows {
		return t.flush()
	}
	return nil
}

func (t *rowTable) flush() error {
	var b bytes.Buffer
	for _, cells := range t.pending {
		for i, cell := range cells {
			b.WriteString(cell)
			if i < len(cells)-1 {
				b.WriteString(strings.Repeat(" ", 3+max(t.widths[i]-sqlscript.Width(cell), 0)))
			}
		}
		b.WriteByte('\n')
	}
	t.pending = t.pending[:0]
	_, err := b.WriteTo(t.w)
	return err
}
