package filter

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/glob"
)

// like is a LIKE pattern, translated to a glob, which never backtracks.
//
// A glob matches bytes, but "_" stands for a character. A pattern with "_" and its operands are
// therefore recoded with one byte per character: ASCII stays, the pattern's other characters are
// numbered down from 254, and all the rest become 255.
type like struct {
	glob     *glob.Pattern
	alphabet map[rune]byte // numbers from 1; nil if nothing is recoded
}

func compileLike(text, escape string) (*like, error) {
	l := new(like)
	if strings.Contains(text, "_") {
		l.alphabet = map[rune]byte{}
	}
	var pattern []byte
	escaped := false
	for _, r := range text {
		switch {
		case !escaped && string(r) == escape:
			escaped = true
			continue
		case !escaped && r == '%':
			pattern = append(pattern, '*')
		case !escaped && r == '_':
			pattern = append(pattern, '?')
		case r < ' ' || r == unicode.MaxASCII:
			return nil, errors.New("a LIKE pattern has a control character")
		case r < utf8.RuneSelf:
			pattern = append(pattern, '\\', byte(r))
		case l.alphabet == nil:
			pattern = utf8.AppendRune(pattern, r)
		default:
			if l.alphabet[r] == 0 {
				l.alphabet[r] = byte(len(l.alphabet) + 1)
			}
			pattern = append(pattern, l.recode(r))
		}
		escaped = false
	}
	if escaped {
		return nil, errors.New("a LIKE pattern ends with its escape character")
	}
	if len(l.alphabet) > maxAlphabet {
		return nil, fmt.Errorf("a LIKE pattern with _ has more than %d different characters beyond ASCII", maxAlphabet)
	}
	l.glob = glob.Compile(string(pattern))
	return l, nil
}

func (l *like) recode(r rune) byte {
	if r < utf8.RuneSelf {
		return byte(r)
	}
	return 255 - l.alphabet[r]
}

func (l *like) match(v value) value {
	if v.kind != kindBytes || l.alphabet != nil && !utf8.Valid(v.bytes) {
		return value{}
	}
	s := v.bytes
	if l.alphabet != nil {
		s = make([]byte, 0, 64)
		for _, r := range string(v.bytes) {
			s = append(s, l.recode(r))
		}
	}
	return boolean(l.glob.Match(string(s)))
}
