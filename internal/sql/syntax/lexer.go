package syntax

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

type tokenKind uint8

const (
	endToken    tokenKind = iota
	wordToken             // a keyword or an unquoted name; text is in upper case
	quotedToken           // a name in back quotes or double quotes; text is without them
	stringToken           // text is without quotes
	numberToken
	symbolToken
)

type token struct {
	Pos
	kind   tokenKind
	text   string
	raw    string // as it was written
	offset int    // of raw in the text, in bytes
}

// is reports whether the token is the given keyword or symbol.
func (t token) is(text string) bool {
	return (t.kind == wordToken || t.kind == symbolToken) && t.text == text
}

func (t token) isName() bool {
	return t.kind == quotedToken || t.kind == wordToken && !reserved(t.text)
}

// describe names the token in an error message.
func (t token) describe() string {
	switch {
	case t.kind == endToken:
		return "the end of the statement"
	case t.kind == symbolToken:
		return `"` + t.raw + `"`
	case utf8.RuneCountInString(t.raw) > 40:
		return fmt.Sprintf("%.40s...", t.raw)
	}
	return t.raw
}

// lexer cuts text into tokens. A copy of it can look ahead.
type lexer struct {
	text   string
	offset int
	pos    Pos
	// original, if set, is the text to which positions refer.
	original *original
}

// failAt abandons parsing. The function parse recovers the error.
func failAt(at Node, format string, args ...any) {
	panic(&Error{Pos: at.Position(), Message: fmt.Sprintf(format, args...), Syntax: true})
}

// after returns the position that follows text, which starts at p.
func (p Pos) after(text string) Pos {
	for _, r := range text {
		p.Column++
		if r == '\n' {
			p = Pos{Line: p.Line + 1, Column: 1}
		}
	}
	return p
}

func (l *lexer) take(n int) string {
	taken := l.text[l.offset : l.offset+n]
	written := taken
	if o := l.original; o != nil {
		written = o.text[o.offset(l.offset):o.offset(l.offset+n)]
	}
	l.offset, l.pos = l.offset+n, l.pos.after(written)
	return taken
}

// blankLength returns the length of the white space and complete comments at the start of s.
func blankLength(s string) (n int) {
	for n < len(s) {
		r, size := utf8.DecodeRuneInString(s[n:])
		if !unicode.IsSpace(r) && r != '\uFEFF' {
			if isQuote(s[n]) {
				break
			}
			var closed bool
			size, closed = enclosedLength(s[n:])
			if size == 0 || !closed {
				break
			}
		}
		n += size
	}
	return n
}

func isQuote(c byte) bool { return c == '\'' || c == '"' || c == '`' }

// enclosedLength returns the length of the comment or quoted text at the start of s, or 0. One
// that is not closed takes all of s.
func enclosedLength(s string) (n int, closed bool) {
	switch {
	case strings.HasPrefix(s, "--"):
		line, _, _ := strings.Cut(s, "\n")
		return len(line), true
	case strings.HasPrefix(s, "/*"):
		if end := strings.Index(s[2:], "*/"); end >= 0 {
			return end + 4, true
		}
		return len(s), false
	case !isQuote(s[0]):
		return 0, true
	}
	for n = 1; n < len(s); n++ {
		if s[n] == s[0] {
			n++
			if n == len(s) || s[n] != s[0] {
				return n, true
			}
		}
	}
	return len(s), false
}

func isWordRune(r rune) bool {
	return r == '_' || r == '@' || unicode.IsLetter(r) || unicode.IsDigit(r)
}

// runLength returns the length of the longest prefix of s whose characters all match.
func runLength(s string, match func(rune) bool) int {
	return len(s) - len(strings.TrimLeftFunc(s, match))
}

// startsWithNumber tells a number from a name, which may start with digits too.
func startsWithNumber(s string) bool {
	if isDigit(s[0]) {
		return numberLength(s) >= runLength(s, isWordRune)
	}
	return len(s) > 1 && s[0] == '.' && isDigit(s[1])
}

func numberLength(s string) int {
	digits := func(from int) int {
		for from < len(s) && isDigit(s[from]) {
			from++
		}
		return from
	}
	n := digits(0)
	if n < len(s) && s[n] == '.' {
		n = digits(n + 1)
	}
	if n+1 < len(s) && (s[n] == 'e' || s[n] == 'E') {
		exponent := n + 1
		if s[exponent] == '+' || s[exponent] == '-' {
			exponent++
		}
		if end := digits(exponent); end > exponent {
			n = end
		}
	}
	return n
}

func (l *lexer) next() token {
	l.take(blankLength(l.text[l.offset:]))
	t, rest := token{Pos: l.pos, offset: l.offset}, l.text[l.offset:]
	switch {
	case rest == "":
	case isQuote(rest[0]):
		l.quoted(&t, rest)
	case startsWithNumber(rest):
		n := numberLength(rest)
		if more := runLength(rest[n:], isWordRune); more > 0 {
			failAt(t, "%.40s is not a number; put a space after the number", rest[:n+more])
		}
		t.kind, t.raw = numberToken, l.take(n)
		t.text = t.raw
	case runLength(rest, isWordRune) > 0:
		t.kind, t.raw = wordToken, l.take(runLength(rest, isWordRune))
		t.text = strings.ToUpper(t.raw)
	default:
		t.kind, t.raw = symbolToken, l.take(symbolLength(t.Pos, rest))
		t.text = t.raw
	}
	if (t.kind == wordToken || t.kind == quotedToken) && len(t.text) > maxNameBytes {
		failAt(t, "the name is longer than %d bytes", maxNameBytes)
	}
	return t
}

func (l *lexer) quoted(t *token, rest string) {
	n, closed := enclosedLength(rest)
	quote := rest[:1]
	if !closed {
		failAt(t, "the quote %s is never closed; inside quotes, write it twice: %s%s", quote, quote, quote)
	}
	t.kind, t.raw = quotedToken, l.take(n)
	t.text = strings.ReplaceAll(t.raw[1:n-1], quote+quote, quote)
	if quote == "'" {
		t.kind = stringToken
	} else if t.text == "" {
		failAt(t, "a name cannot be empty; an empty string is written ''")
	}
}

func symbolLength(at Pos, s string) int {
	if strings.HasPrefix(s, "->>") {
		return 3
	}
	switch two := s[:min(2, len(s))]; two {
	case "<>", "!=", "<=", ">=", "||", "->", "=>", ":=", "::":
		return 2
	case "/*":
		failAt(at, "the comment is never closed; end it with */")
	case "==":
		failAt(at, "there is no operator ==; write =")
	case "&&":
		failAt(at, "there is no operator &&; write AND")
	case "${":
		name, _, _ := strings.Cut(s[2:], "}")
		failAt(at, "the variable %.40s is not defined; set it with DEFINE %.40[1]s = 'value'", name)
	}
	switch r, _ := utf8.DecodeRuneInString(s); {
	case strings.ContainsRune("‘’“”", r):
		failAt(at, "%c is a typographic quote; write strings in plain single quotes: 'text'", r)
	case !strings.ContainsRune("()[],;.+-*/%=<>:", r):
		failAt(at, "the character %q is allowed only in a string, or in a name in back quotes", r)
	}
	return 1
}
