package textfile

import (
	"bytes"
	"io"
	"strings"
)

// NewLineReader is like NewReader, but also converts "\r\n" to "\n".
func NewLineReader(r io.Reader) io.Reader {
	return &lineReader{text: NewReader(r), buffer: make([]byte, bufferSize)}
}

type lineReader struct {
	text   io.Reader
	err    error  // from l.text; returned after the data that preceded it
	buffer []byte // input, after one byte reserved for a held-back "\r"
	held   int    // 1 if a trailing "\r" was held back
	rest   []byte // the part of buffer not yet returned
}

func (l *lineReader) Read(p []byte) (int, error) {
	for len(l.rest) == 0 {
		if l.err != nil {
			return 0, l.err
		}
		l.fill()
	}
	n := copy(p, l.rest)
	l.rest = l.rest[n:]
	return n, nil
}

// fill reads the next piece.
func (l *lineReader) fill() {
	l.buffer[0] = '\r' // used only if a "\r" was held back
	n, err := l.text.Read(l.buffer[1:])
	piece := l.buffer[1-l.held : 1+n]
	l.err, l.held = err, 0
	if err == nil && bytes.HasSuffix(piece, []byte("\r")) {
		piece, l.held = piece[:len(piece)-1], 1
	}
	l.rest = dropCRs(piece)
}

// NewTextReader is like NewReader, but converts "\r\n" and "\r" to "\n". It is for input in which a
// carriage return cannot be data, such as JSON.
func NewTextReader(r io.Reader) io.Reader { return &textReader{text: NewReader(r)} }

type textReader struct {
	text    io.Reader
	afterCR bool // the last byte that was read is "\r"
}

func (t *textReader) Read(p []byte) (kept int, err error) {
	for kept == 0 && err == nil && len(p) > 0 {
		var n int
		n, err = t.text.Read(p)
		if !t.afterCR && bytes.IndexByte(p[:n], '\r') < 0 {
			return n, err
		}
		for _, c := range p[:n] {
			skip := t.afterCR && c == '\n'
			t.afterCR = c == '\r'
			if t.afterCR {
				c = '\n'
			}
			if !skip {
				p[kept] = c
				kept++
			}
		}
	}
	return kept, err
}

// UnixLines returns a text with "\n" in place of each "\r\n" and "\r".
func UnixLines(text string) string {
	return strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n")
}

// lineAfter returns the number, from 1, of the line in which a text ends.
func lineAfter(text []byte) int {
	return 1 + bytes.Count(text, []byte("\n")) + bytes.Count(text, []byte("\r")) - bytes.Count(text, []byte("\r\n"))
}

// dropCRs takes the "\r" of each "\r\n" out of a piece, in place.
func dropCRs(piece []byte) []byte {
	at := bytes.Index(piece, []byte("\r\n"))
	if at < 0 {
		return piece
	}
	kept := piece[:at]
	for rest := piece[at+1:]; ; {
		next := bytes.Index(rest, []byte("\r\n"))
		if next < 0 {
			return append(kept, rest...)
		}
		kept = append(kept, rest[:next]...)
		rest = rest[next+1:]
	}
}
