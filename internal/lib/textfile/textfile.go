// Package textfile reads user-supplied text: files and input that were typed, or saved by an
// editor, a spreadsheet or a shell on any system.
//
// A byte-order mark is removed, and UTF-16 that starts with one is converted to UTF-8. Any
// other encoding is rejected with the line number and a remedy, instead of being misread. JSON
// errors are explained in plain words.
//
// Read and ReadFile read a whole document (a configuration, definitions, a certificate).
// Records come in streams of any length: NewLineReader reads lines, which may contain binary
// data, and JSONStream reads JSON.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

const (
	// MaxDocument is the size of the largest document that is read, in bytes.
	MaxDocument = 256 << 20
	// bufferSize is how much a Reader reads ahead, in bytes.
	bufferSize = 64 << 10
	// maxQuoted is how much of a line an error quotes, in bytes.
	maxQuoted = 40
)

// ErrTooLong says that a document is longer than MaxDocument.
var ErrTooLong = errors.New("the text is longer than 256 MiB")

// EncodingError means that a text is not UTF-8 and its encoding cannot be determined reliably.
type EncodingError struct {
	Line     int    // 1-based line of the first invalid byte
	Quoted   string // a part of that line
	Encoding string // description of the probable encoding
}

// Error implements error.
func (e *EncodingError) Error() string {
	return fmt.Sprintf("line %d is not UTF-8 but %s (%s): save the text as UTF-8, or convert it with iconv", e.Line, e.Encoding, e.Quoted)
}

// ReadFile reads a document from a file.
func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := Read(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// Read reads a document, of at most MaxDocument bytes, to its end. What it returns
// is UTF-8, without a byte-order mark.
func Read(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(&reader{in: bufio.NewReader(r)}, MaxDocument+1)) // large reads need no buffer
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading text: %w", err)
	case len(text) > MaxDocument:
		return nil, ErrTooLong
	}
	if at := invalid(text); at >= 0 {
		return nil, foreign(text, at, lineAfter(text[:at]))
	}
	return text, nil
}

// NewReader returns a reader that strips r's byte-order mark and converts UTF-16 to UTF-8 if
// the mark indicates it. All other bytes are unchanged. It never waits for more input than it
// needs, so a typed line is returned immediately.
func NewReader(r io.Reader) io.Reader { return &reader{in: bufio.NewReaderSize(r, bufferSize)} }

type reader struct {
	in   *bufio.Reader
	text io.Reader // nil until the first bytes have been seen
}

func (r *reader) Read(p []byte) (int, error) {
	if r.text == nil {
		if err := r.begin(); err != nil {
			return 0, err
		}
	}
	return r.text.Read(p)
}

// marks are the byte-order marks, and the encodings that they announce.
var marks = []struct {
	mark  string
	order unicode.Endianness // byte order, for UTF-16
	wide  bool               // it is UTF-16
}{
	{mark: "\xef\xbb\xbf"},
	{mark: "\xff\xfe", order: unicode.LittleEndian, wide: true},
	{mark: "\xfe\xff", order: unicode.BigEndian, wide: true},
}

// begin detects and consumes a byte-order mark.
func (r *reader) begin() error {
	if _, err := r.in.Peek(1); err != nil {
		return err
	}
	r.text = r.in
	for _, m := range marks {
		if !r.begins(m.mark) {
			continue
		}
		if _, err := r.in.Discard(len(m.mark)); err != nil {
			return err
		}
		if m.wide {
			r.text = unicode.UTF16(m.order, unicode.IgnoreBOM).NewDecoder().Reader(r.in)
		}
		break
	}
	return nil
}

// begins reports whether the input starts with mark. It waits for another byte only while the
// previous ones match.
func (r *reader) begins(mark string) bool {
	for n := range len(mark) {
		got, err := r.in.Peek(n + 1)
		if err != nil || got[n] != mark[n] {
			return false
		}
	}
	return true
}

// invalid returns the offset of a byte that is NUL or invalid UTF-8, or -1 if there is none.
func invalid(text []byte) int {
	if at := bytes.IndexByte(text, 0); at >= 0 {
		return at
	}
	if utf8.Valid(text) {
		return -1
	}
	for at := 0; ; {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size <= 1 {
			return at
		}
		at += size
	}
}

// foreign returns the EncodingError for the byte at offset at, which is in the given line.
func foreign(text []byte, at, line int) *EncodingError {
	begin := bytes.LastIndexByte(text[:at], '\n') + 1
	begin = max(begin, at-maxQuoted/2)
	end := min(len(text), at+maxQuoted/2)
	if n := bytes.IndexByte(text[at:end], '\n'); n >= 0 {
		end = at + n
	}
	e := &EncodingError{Line: line, Quoted: fmt.Sprintf("%q", text[begin:end]), Encoding: Guess(text[begin:end])}
	if e.Encoding == "" {
		e.Encoding = "no text at all"
	}
	return e
}

// Guess names the probable encoding of text that is not UTF-8. It returns "" for UTF-8 and for
// binary data.
func Guess(piece []byte) string {
	valid := utf8.Valid(piece)
	switch {
	case valid && bytes.IndexByte(piece, 0) < 0: // the common case
		return ""
	case wide(piece):
		return "UTF-16 without a byte-order mark"
	case valid || bytes.ContainsFunc(piece, control):
		return ""
	}
	return "an older encoding, such as Windows-1252"
}

// wide reports whether every other byte is zero, as in UTF-16 of European text.
func wide(piece []byte) bool {
	var zero [2]int
	for i, b := range piece {
		if b == 0 {
			zero[i%2]++
		}
	}
	most := max(zero[0], zero[1])
	return len(piece) >= 4 && min(zero[0], zero[1]) == 0 && most >= len(piece)/2-1
}

// control reports whether a character occurs in binary data, but not in text.
func control(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0x7f }
