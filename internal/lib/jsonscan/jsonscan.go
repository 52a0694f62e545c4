// Package jsonscan scans JSON text without allocating, for readers that build values of their own.
//
// Its functions take a text and a position in it, and return the position after what they have
// scanned. After an error the position is negative, and ErrorAt explains it.
package jsonscan

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxDepth bounds the nesting of arrays and objects.
const MaxDepth = 100

// The negative positions.
const (
	invalid = -1
	tooDeep = -2
)

// The errors of ErrorAt.
var (
	ErrSyntax  = errors.New("the text is not valid JSON")
	ErrTooDeep = fmt.Errorf("the value is nested more than %d levels deep", MaxDepth)
)

// ErrorAt returns the error for a negative position.
func ErrorAt(pos int) error {
	if pos == tooDeep {
		return ErrTooDeep
	}
	return ErrSyntax
}

// Peek skips white space, and returns the next byte and its position. At the end it returns 0.
func Peek(data []byte, pos int) (byte, int) {
	for ; uint(pos) < uint(len(data)); pos++ {
		if c := data[pos]; c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c, pos
		}
	}
	return 0, pos
}

// PlainEnd returns the position of the first quote, backslash or control character from pos on,
// or len(data). It tests eight bytes at a time.
func PlainEnd(data []byte, pos int) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; pos+8 <= len(data); pos += 8 {
		w := binary.LittleEndian.Uint64(data[pos:])
		// Subtracting sets the high bit of a byte that was smaller. A borrow can only
		// disturb later bytes.
		if found := ((w - ' '*ones) | (w ^ '"'*ones - ones) | (w ^ '\\'*ones - ones)) &^ w & highs; found != 0 {
			return pos + bits.TrailingZeros64(found)/8
		}
	}
	for pos < len(data) && data[pos] >= ' ' && data[pos] != '"' && data[pos] != '\\' {
		pos++
	}
	return pos
}

// String scans the string whose opening quote is at pos, and reports whether it has escapes.
func String(data []byte, pos int) (end int, escaped bool) {
	for pos++; ; escaped = true {
		pos = PlainEnd(data, pos)
		switch {
		case pos < len(data) && data[pos] == '"':
			return pos + 1, escaped
		case pos+1 >= len(data) || data[pos] != '\\':
			return invalid, false
		case unescaped(data[pos+1]) != 0:
			pos += 2
		case unicodeEscape(data[pos:]) >= 0:
			pos += 6
		default:
			return invalid, false
		}
	}
}

// unescaped returns the byte that a backslash and c stand for, or 0.
func unescaped(c byte) byte {
	switch c {
	case '"', '\\', '/':
		return c
	case 'b':
		return '\b'
	case 'f':
		return '\f'
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	}
	return 0
}

// unicodeEscape returns the UTF-16 unit of the \uXXXX that starts text, or -1.
func unicodeEscape(text []byte) (r rune) {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return -1
	}
	for _, c := range text[2:6] {
		switch {
		case c-'0' <= 9:
			r = r<<4 | rune(c-'0')
		case (c|0x20)-'a' < 6:
			r = r<<4 | rune((c|0x20)-'a'+10)
		default:
			return -1
		}
	}
	return r
}

// AppendUnescaped appends the content of a string that String has accepted.
func AppendUnescaped(dst, content []byte) []byte {
	for {
		end := PlainEnd(content, 0)
		dst, content = append(dst, content[:end]...), content[end:]
		if len(content) == 0 {
			return dst
		}
		if content[1] != 'u' {
			dst, content = append(dst, unescaped(content[1])), content[2:]
			continue
		}
		r := unicodeEscape(content)
		content = content[6:]
		if pair := utf16.DecodeRune(r, unicodeEscape(content)); pair != utf8.RuneError {
			r, content = pair, content[6:]
		}
		dst = utf8.AppendRune(dst, r)
	}
}

// scanDigits scans at least one digit.
func scanDigits(data []byte, pos int) int {
	start := pos
	for uint(pos) < uint(len(data)) && data[pos]-'0' <= 9 {
		pos++
	}
	if pos == start {
		return invalid
	}
	return pos
}

func scanNumber(data []byte, pos int) int {
	if data[pos] == '-' {
		pos++
	}
	if pos < len(data) && data[pos] == '0' {
		pos++
	} else {
		pos = scanDigits(data, pos)
	}
	if uint(pos) < uint(len(data)) && data[pos] == '.' {
		pos = scanDigits(data, pos+1)
	}
	if uint(pos) < uint(len(data)) && data[pos]|0x20 == 'e' {
		pos++
		if pos < len(data) && (data[pos] == '+' || data[pos] == '-') {
			pos++
		}
		pos = scanDigits(data, pos)
	}
	return pos
}

func scanWord(data []byte, pos int, word string) int {
	if end := pos + len(word); end <= len(data) && string(data[pos:end]) == word {
		return end
	}
	return invalid
}

// Key scans a member's name and its colon. The name is data[pos+1:nameEnd].
func Key(data []byte, pos int) (end, nameEnd int, escaped bool) {
	if pos >= len(data) || data[pos] != '"' {
		return invalid, 0, false
	}
	nameEnd, escaped = String(data, pos)
	c, colon := Peek(data, nameEnd)
	if c != ':' {
		return invalid, 0, false
	}
	return colon + 1, nameEnd - 1, escaped
}

// Enter moves from the bracket at pos to the first item of an array or object. If there is none,
// it moves past the closing bracket.
func Enter(data []byte, pos int, closing byte) (next int, more bool) {
	c, pos := Peek(data, pos+1)
	if c == closing {
		return pos + 1, false
	}
	return pos, true
}

// Advance moves from the end of an item to the next item, or past the closing bracket. It passes
// a negative position on.
func Advance(data []byte, pos int, closing byte) (next int, more bool) {
	switch c, pos := Peek(data, pos); c {
	case ',':
		_, pos = Peek(data, pos+1)
		return pos, true
	case closing:
		return pos + 1, false
	default:
		return min(pos, invalid), false
	}
}

// Value scans white space and any value, inside of depth arrays and objects.
func Value(data []byte, pos, depth int) int {
	switch c, pos := Peek(data, pos); c {
	case '"':
		pos, _ = String(data, pos)
		return pos
	case '{', '[':
		if depth >= MaxDepth {
			return tooDeep
		}
		closing := c + 2 // in ASCII, for both kinds of brackets
		pos, more := Enter(data, pos, closing)
		for more {
			if c == '{' {
				pos, _, _ = Key(data, pos)
			}
			pos, more = Advance(data, Value(data, pos, depth+1), closing)
		}
		return pos
	case 't':
		return scanWord(data, pos, "true")
	case 'f':
		return scanWord(data, pos, "false")
	case 'n':
		return scanWord(data, pos, "null")
	case 0:
		return invalid
	default:
		return scanNumber(data, pos)
	}
}

// AppendCompact appends valid JSON without the white space between its tokens.
func AppendCompact(dst, text []byte) []byte {
	for c, pos := Peek(text, 0); c != 0; c, pos = Peek(text, pos) {
		start := pos
		pos++
		if c == '"' {
			pos, _ = String(text, start)
		}
		dst = append(dst, text[start:pos]...)
	}
	return dst
}

// AppendEscape appends the escape for a byte at which PlainEnd has stopped.
func AppendEscape(dst []byte, c byte) []byte {
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\b', '\t', '\n', '\f', '\r':
		return append(dst, '\\', "btn-fr"[c-'\b'])
	default:
		return AppendUnicodeEscape(dst, rune(c))
	}
}

// AppendUnicodeEscape appends a UTF-16 unit as \uXXXX.
func AppendUnicodeEscape(dst []byte, unit rune) []byte {
	const hex = "0123456789ABCDEF"
	return append(dst, '\\', 'u', hex[unit>>12], hex[unit>>8&15], hex[unit>>4&15], hex[unit&15])
}
