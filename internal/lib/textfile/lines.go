package textfile

import (
	"bytes"
	"io"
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
	l.rest = unixLines(piece)
}

// unixLines takes the "\r" of each "\r\n" out of a piece, in place.
func unixLines(piece []byte) []byte {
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
