package inspect

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// needle finds a text in bytes, ignoring case and JSON's escapes. It reuses its buffers, so it is
// not safe for concurrent use.
type needle struct {
	want             []byte // in lower case
	anchor           anchor
	lower, unescaped []byte
}

func newNeedle(text string) *needle {
	want := toLower(nil, []byte(text))
	return &needle{want: want, anchor: anchorOf(want)}
}

// in reports whether b contains the text, as it is or once its escapes are resolved.
func (n *needle) in(b []byte) bool {
	if maxLowerLen(len(b)) < len(n.want) || !n.anchor.mayBeIn(b) {
		return false
	}
	for depth := 0; ; depth++ {
		n.lower = toLower(n.lower, b)
		if bytes.Contains(n.lower, n.want) {
			return true
		}
		if depth == maxEscapeDepth || bytes.IndexByte(b, '\\') < 0 {
			return false
		}
		before := len(b)
		n.unescaped = unescape(n.unescaped[:0], b)
		if len(n.unescaped) == before {
			return false
		}
		b = n.unescaped
	}
}

// maxLowerLen bounds the length of n bytes in lower case: a few letters grow from two bytes to three.
func maxLowerLen(n int) int { return n + n/2 }

// toLower returns b in lower case, in dst's memory if that is large enough. Bytes that are not
// UTF-8 stay as they are.
func toLower(dst, b []byte) []byte {
	const ones, high = 0x0101010101010101, 0x8080808080808080
	size := maxLowerLen(len(b))
	dst = slices.Grow(dst[:0], size)[:size]
	rest := dst
	for len(b) > 0 {
		for len(b) >= 8 && len(rest) >= 8 {
			w := binary.LittleEndian.Uint64(b)
			if w&high != 0 {
				break
			}
			// Each sum sets a byte's high bit if the byte is at least 'A', or above 'Z'.
			upper := (w + (0x80-'A')*ones) &^ (w + (0x7f-'Z')*ones) & high
			binary.LittleEndian.PutUint64(rest, w|upper>>2)
			b, rest = b[8:], rest[8:]
		}
		if len(b) == 0 {
			break
		}
		read, written := 1, 1
		switch c := b[0]; {
		case 'A' <= c && c <= 'Z':
			rest[0] = c + 'a' - 'A'
		case c < utf8.RuneSelf:
			rest[0] = c
		default:
			var r rune
			r, read = utf8.DecodeRune(b)
			if read == 1 {
				rest[0] = c
			} else {
				written = utf8.EncodeRune(rest, unicode.ToLower(r))
			}
		}
		b, rest = b[read:], rest[written:]
	}
	return dst[:size-len(rest)]
}

// unescape appends b to dst with JSON's escapes resolved, and keeps other backslashes. No escape is
// shorter than its character, so dst may be b[:0].
func unescape(dst, b []byte) []byte {
	for {
		at := bytes.IndexByte(b, '\\')
		if at < 0 {
			return append(dst, b...)
		}
		r, size := escapeAt(b[at:])
		dst = utf8.AppendRune(append(dst, b[:at]...), r)
		b = b[at+size:]
	}
}

// escapeAt returns the character of the escape at the start of b, and the escape's length.
func escapeAt(b []byte) (r rune, size int) {
	const short, meant, unitLen = `"\/bfnrt`, "\"\\/\b\f\n\r\t", len(`\u0000`)
	if len(b) > 1 {
		if i := strings.IndexByte(short, b[1]); i >= 0 {
			return rune(meant[i]), 2
		}
	}
	r, ok := codeUnitAt(b)
	if !ok {
		return '\\', 1
	}
	if utf16.IsSurrogate(r) {
		low, _ := codeUnitAt(b[unitLen:])
		r = utf16.DecodeRune(r, low)
		if r != unicode.ReplacementChar {
			return r, 2 * unitLen
		}
	}
	return r, unitLen
}

// codeUnitAt parses \uXXXX at the start of b.
func codeUnitAt(b []byte) (r rune, ok bool) {
	if len(b) < len(`\u0000`) || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	for _, c := range b[2:6] {
		switch lower := c | 0x20; {
		case '0' <= c && c <= '9':
			r = r<<4 | rune(c-'0')
		case 'a' <= lower && lower <= 'f':
			r = r<<4 | rune(lower-'a'+10)
		default:
			return 0, false
		}
	}
	return r, true
}
