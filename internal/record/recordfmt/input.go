package recordfmt

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/record"
)

// MaxRecord is the longest field that is read from text, in bytes.
const MaxRecord = 64 << 20

// Unset is the partition or timestamp of a record whose input does not specify it.
const Unset = -1

// Source reads records one by one.
type Source interface {
	// Next reads the next record into r, whose bytes are valid until the following call. It
	// returns io.EOF at the end of the input.
	Next(r *Record) error
	// Position returns where the last record was read.
	Position() Position
}

// Position is the place of a record in the input.
type Position struct {
	// Unit is "line", or "record" if the format does not have one record per line.
	Unit string
	// Number starts at 1.
	Number int
}

// Wrap returns err with the position before its text.
func (p Position) Wrap(err error) error { return fmt.Errorf("%s %d: %w", p.Unit, p.Number, err) }

// NewSource returns a source that reads records in a percent format from in. If the format has
// no terminator, a newline ends each record.
//
// A format that ends with a newline reads text: a byte-order mark is stripped, UTF-16 that
// starts with one is converted, and "\r\n" also ends a line unless the format itself contains
// \r. Other bytes are unchanged. doubt, which may be nil, is called once, for the first field
// that looks like text in another encoding.
func NewSource(in io.Reader, format string, doubt func(string)) (Source, error) {
	return newSource(in, format, doubt, textfile.NewLineReader)
}

// NewTextSource is NewSource for fields in which a carriage return cannot be data, such as JSON.
// It also takes "\r" alone for the end of a line.
func NewTextSource(in io.Reader, format string, doubt func(string)) (Source, error) {
	return newSource(in, format, doubt, textfile.NewTextReader)
}

func newSource(in io.Reader, format string, doubt func(string), unixLines func(io.Reader) io.Reader) (Source, error) {
	parts, err := parseParts(format, "kvpdh")
	if err != nil {
		return nil, fmt.Errorf("format %q: %w", format, err)
	}
	if len(parts) == 0 || parts[len(parts)-1].field != 0 {
		parts = append(parts, part{literal: "\n"})
	}
	for i := range parts[:len(parts)-1] {
		if parts[i].field == 'h' {
			if err := checkHeaderFormat(parts[i].inner); err != nil {
				return nil, fmt.Errorf("format %q: %w", format, err)
			}
		}
		if parts[i].field != 0 && parts[i+1].field != 0 {
			return nil, fmt.Errorf("format %q: two fields without text between them cannot be told apart", format)
		}
	}
	s := &formatSource{parts: parts, unit: "record", doubt: doubt}
	if all := literals(parts); strings.HasSuffix(all, "\n") {
		if strings.Contains(all, "\r") {
			in = textfile.NewReader(in)
		} else {
			in = unixLines(in)
		}
		s.lines = strings.Count(all, "\n") == 1
		if s.lines {
			s.unit = "line"
		}
	}
	s.in = bufio.NewReaderSize(in, 64<<10)
	return s, nil
}

// literals joins the text between the fields.
func literals(parts []part) string {
	var all strings.Builder
	for i := range parts {
		all.WriteString(parts[i].literal)
	}
	return all.String()
}

// checkHeaderFormat requires %k, a separator, %v and a terminator.
func checkHeaderFormat(inner []part) error {
	if len(inner) == 4 && inner[0].field == 'k' && inner[1].field == 0 && inner[2].field == 'v' && inner[3].field == 0 {
		return nil
	}
	return errors.New("to read headers, write %h{%k=%v,}: key, separator, value, end")
}

// formatSource reads fields, each up to the literal that follows it.
type formatSource struct {
	in    *bufio.Reader
	parts []part
	count int
	bufs  [][]byte     // one per part
	lines bool         // a record is a line
	unit  string       // what is counted: "line" or "record"
	doubt func(string) // the warning callback; nil after its first call
}

func (s *formatSource) Next(r *Record) error {
	*r = Record{Partition: Unset, Record: record.Record{Timestamp: record.NoTimestamp}}
	if s.bufs == nil {
		s.bufs = make([][]byte, len(s.parts))
	}
	if err := s.begin(); err != nil {
		return err
	}
	for i := 0; i < len(s.parts); i++ {
		p := &s.parts[i]
		if p.field == 0 {
			if err := s.expect(p.literal); err != nil {
				return s.Position().Wrap(err)
			}
			continue
		}
		last := i+1 == len(s.parts)-1
		text, err := s.until(s.bufs[i][:0], s.parts[i+1].literal, last)
		s.bufs[i] = text
		if err == nil {
			s.judge(p, text)
			err = p.take(r, text)
		}
		if err != nil {
			return s.Position().Wrap(err)
		}
		i++ // the literal was consumed with the field
	}
	return nil
}

func (s *formatSource) Position() Position { return Position{s.unit, s.count} }

// begin waits for the start of the next record. If the format has several fields, it skips
// blank lines, because files often end with empty lines.
func (s *formatSource) begin() error {
	for {
		if _, err := s.in.Peek(1); err != nil {
			return err
		}
		s.count++
		if !s.lines || len(s.parts) <= 2 {
			return nil
		}
		blank := s.peekBlankLine()
		// If the field separator is itself white space, a blank line that contains it is a
		// record with blank fields.
		if len(blank) == 0 || bytes.Contains(blank, []byte(s.parts[0].literal+s.parts[1].literal)) {
			return nil
		}
		if _, err := s.in.Discard(len(blank)); err != nil {
			return err
		}
	}
}

// peekBlankLine returns the next line, with its newline, if it has only white space.
func (s *formatSource) peekBlankLine() []byte {
	for n := 1; ; n++ {
		line, err := s.in.Peek(n)
		switch {
		case errors.Is(err, io.EOF), err == nil && line[n-1] == '\n':
			return line
		case err != nil || line[n-1] != ' ' && line[n-1] != '\t' && line[n-1] != '\r':
			return nil
		}
	}
}

// judge calls s.doubt, the warning callback, for a field that is probably text in an encoding
// other than UTF-8. It stops checking once it has seen binary data.
func (s *formatSource) judge(p *part, text []byte) {
	if s.doubt == nil || p.mod != "" {
		return
	}
	encoding := textfile.Guess(text)
	if encoding != "" {
		s.doubt(fmt.Sprintf("%s %d looks like text in %s: %.40q; its bytes are taken as they are", s.unit, s.count, encoding, text))
	}
	if encoding != "" || !utf8.Valid(text) {
		s.doubt = nil
	}
}

// expect reads a literal that must come next.
func (s *formatSource) expect(literal string) error {
	got := make([]byte, len(literal))
	n, _ := io.ReadFull(s.in, got)
	if string(got[:n]) != literal {
		return fmt.Errorf("found %q where the format has %q", got[:n], literal)
	}
	return nil
}

// until appends the input before the literal to dst and consumes the literal. The last field
// may also end at EOF.
func (s *formatSource) until(dst []byte, literal string, last bool) ([]byte, error) {
	end := literal[len(literal)-1]
	for {
		piece, err := s.in.ReadSlice(end)
		dst = append(dst, piece...)
		if len(dst) > MaxRecord {
			return dst, fmt.Errorf("a field of more than %d bytes", MaxRecord)
		}
		found := err == nil && bytes.HasSuffix(dst, []byte(literal))
		if found {
			piece = piece[:max(len(piece)-len(literal), 0)]
		}
		if s.lines && bytes.IndexByte(piece, '\n') >= 0 { // the delimiter is missing: do not read on into the next line
			line, _, _ := bytes.Cut(dst, []byte("\n"))
			return dst, fmt.Errorf("no %q in %.40q", literal, line)
		}
		switch {
		case found:
			return dst[:len(dst)-len(literal)], nil
		case err == nil || errors.Is(err, bufio.ErrBufferFull):
		case errors.Is(err, io.EOF) && last:
			if s.lines && s.count == 1 && s.doubt != nil && bytes.IndexByte(dst, '\r') >= 0 {
				s.doubt("the input is one line with carriage returns in it, and becomes one record; if they are line ends, convert them to LF")
			}
			return dst, nil
		case errors.Is(err, io.EOF):
			return dst, fmt.Errorf("no %q before the end of the input", literal)
		default:
			return dst, err
		}
	}
}

// take puts a field's text into the record.
func (p *part) take(r *Record, text []byte) (err error) {
	switch p.field {
	case 'k':
		r.Key, err = p.decode(text)
	case 'v':
		r.Value, err = p.decode(text)
	case 'p':
		var n int64
		if n, err = strconv.ParseInt(string(text), 10, 32); err != nil {
			return fmt.Errorf("%q is not a partition", text)
		}
		r.Partition = int32(n)
	case 'd':
		if r.Timestamp, err = strconv.ParseInt(string(text), 10, 64); err != nil {
			return fmt.Errorf("%q is not a timestamp in milliseconds", text)
		}
	case 'h':
		return p.headers(r, string(text))
	}
	return err
}

func (p *part) headers(r *Record, text string) error {
	separator, end := p.inner[1].literal, p.inner[3].literal
	for text != "" {
		var one string
		one, text, _ = strings.Cut(text, end)
		name, value, ok := strings.Cut(one, separator)
		if !ok {
			return fmt.Errorf("header %q has no %q", one, separator)
		}
		decoded, err := p.inner[2].decode([]byte(value))
		if err != nil {
			return err
		}
		r.Headers.Add(name, decoded)
	}
	return nil
}

// decode undoes {hex} and {base64}, in place.
func (p *part) decode(text []byte) ([]byte, error) {
	var n int
	var err error
	switch p.mod {
	case "hex":
		n, err = hex.Decode(text, text)
	case "base64":
		n, err = base64.StdEncoding.Decode(text, bytes.Clone(text))
	default:
		return text, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%q is not %s: %w", text, p.mod, err)
	}
	return text[:n], nil
}
