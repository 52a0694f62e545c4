package s3sink

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// timePattern is a parsed path.format: the numeric fields of Joda-Time's patterns, and text.
type timePattern []patternPart

// patternPart is text, or else a number with at least the given count of digits.
type patternPart struct {
	text   string
	letter byte
	digits int
}

func parsePattern(text string) (p timePattern, err error) {
	for text != "" {
		c := text[0]
		run := len(text) - len(strings.TrimLeft(text, text[:1]))
		switch {
		case strings.HasPrefix(text, "''"):
			p, text = append(p, patternPart{text: "'"}), text[2:]
		case c == '\'':
			quoted, rest, closed := strings.Cut(text[1:], "'")
			if !closed {
				return nil, errors.New("has a quote that is not closed")
			}
			p, text = append(p, patternPart{text: quoted}), rest
		case strings.IndexByte("YyxwDdHms", c) >= 0, c == 'M' && run <= 2:
			p, text = append(p, patternPart{letter: c, digits: run}), text[run:]
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z':
			return nil, fmt.Errorf("has %q, which is not supported: use the numbers Y, y, M, d, D, x, w, H, m and s, and put text in single quotes", text[:run])
		default:
			p, text = append(p, patternPart{text: text[:1]}), text[1:]
		}
	}
	return p, nil
}

func (p timePattern) append(dst []byte, t time.Time) []byte {
	for _, part := range p {
		if part.letter == 0 {
			dst = append(dst, part.text...)
			continue
		}
		digits := strconv.Itoa(part.number(t))
		for range part.digits - len(digits) {
			dst = append(dst, '0')
		}
		dst = append(dst, digits...)
	}
	return dst
}

func (p patternPart) number(t time.Time) int {
	year := t.Year()
	switch p.letter {
	case 'M':
		return int(t.Month())
	case 'd':
		return t.Day()
	case 'D':
		return t.YearDay()
	case 'H':
		return t.Hour()
	case 'm':
		return t.Minute()
	case 's':
		return t.Second()
	case 'w':
		_, week := t.ISOWeek()
		return week
	case 'x':
		year, _ = t.ISOWeek()
	}
	if p.digits == 2 {
		return year % 100
	}
	return year
}
