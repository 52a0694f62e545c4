package textfile

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"unicode/utf8"
)

// strictReader reads text, tracks line numbers, and fails with an EncodingError at the first
// byte that is not UTF-8.
type strictReader struct {
	text io.Reader
	err  error // returned by all later calls

	part  []byte  // the first bytes of an incomplete character
	read  int64   // bytes returned so far
	ends  []int64 // the offset after each newline that s.line has not yet passed
	above int     // the number of newlines before those in s.ends
}

func newStrictReader(r io.Reader) *strictReader { return &strictReader{text: NewTextReader(r)} }

// Read returns the available bytes immediately, even part of a character, since the caller
// cannot use that part before the rest arrives.
func (s *strictReader) Read(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.text.Read(p)
	piece, known := p[:n], len(s.part)
	if known > 0 {
		piece = append(s.part, piece...)
	}
	whole := len(piece) - unfinished(piece)
	if errors.Is(err, io.EOF) {
		whole = len(piece)
	}
	at := invalid(piece[:whole])
	if at < 0 {
		s.note(p[:n])
		s.part, s.err = append(s.part[:0], piece[whole:]...), err
		return n, err
	}
	n = max(at-known, 0)
	s.note(p[:n])
	s.err = foreign(piece, at, s.above+len(s.ends)+1)
	return n, s.err
}

// note remembers where lines end.
func (s *strictReader) note(piece []byte) {
	for at := 0; ; {
		n := bytes.IndexByte(piece[at:], '\n')
		if n < 0 {
			break
		}
		at += n + 1
		s.ends = append(s.ends, s.read+int64(at))
	}
	s.read += int64(len(piece))
}

// line returns the 1-based line number of the byte at an offset. Offsets must not decrease
// between calls, because earlier ones are discarded.
func (s *strictReader) line(place int64) int {
	n, _ := slices.BinarySearch(s.ends, place+1)
	s.above += n
	s.ends = slices.Delete(s.ends, 0, n)
	return s.above + 1
}

// unfinished returns how many bytes at the end of a piece begin a character that
// they do not complete.
func unfinished(piece []byte) int {
	for n := 1; n < utf8.UTFMax && n <= len(piece); n++ {
		if tail := piece[len(piece)-n:]; utf8.RuneStart(tail[0]) {
			if utf8.FullRune(tail) {
				return 0
			}
			return n
		}
	}
	return 0
}
