package function

import (
	"bytes"
	"encoding/json"
	"iter"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// jsonText is one valid JSON value without white space around it. Nothing here recurses, so
// nesting costs no stack; json.Valid refuses more than 10,000 levels.
type jsonText []byte

const jsonSpace = " \t\r\n"

// parseJSON returns nil unless the text is one JSON value.
func parseJSON(text []byte) jsonText {
	if !json.Valid(text) {
		return nil
	}
	return bytes.Trim(text, jsonSpace)
}

// cutJSON splits off the first value, after any white space, comma or colon. It checks nothing.
func cutJSON(text []byte) (value jsonText, rest []byte) {
	text = bytes.TrimLeft(text, jsonSpace+",:")
	depth := 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i += stringLength(text[i:]) - 1
		case '{', '[':
			depth++
		case '}', ']':
			depth--
			if depth < 0 {
				return text[:i], text[i:]
			}
		case ',', ' ', '\t', '\r', '\n':
			if depth == 0 {
				return text[:i], text[i:]
			}
		default:
			continue
		}
		if depth == 0 {
			return text[:i+1], text[i+1:]
		}
	}
	return text, nil
}

// stringLength returns the bytes of the JSON string at the start of text, with its quotes.
func stringLength(text []byte) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}

// is reports whether the value starts with a character: { for an object, [ for an array.
func (j jsonText) is(start byte) bool { return len(j) > 0 && j[0] == start }

// items yields the elements of an array.
func (j jsonText) items() iter.Seq[jsonText] {
	return func(yield func(jsonText) bool) {
		for item, rest := cutJSON(j[1:]); len(item) > 0 && yield(item); {
			item, rest = cutJSON(rest)
		}
	}
}

// members yields the names, decoded, and the values of an object.
func (j jsonText) members() iter.Seq2[[]byte, jsonText] {
	return func(yield func([]byte, jsonText) bool) {
		for name, rest := cutJSON(j[1:]); len(name) > 0; name, rest = cutJSON(rest) {
			var value jsonText
			value, rest = cutJSON(rest)
			if !yield(name.unquote(), value) {
				return
			}
		}
	}
}

// unquote returns the content of a string. It allocates only if the string has an escape.
func (j jsonText) unquote() []byte {
	text := j[1 : len(j)-1]
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	out := make([]byte, 0, len(text))
	hex := func(at int) rune {
		n, _ := strconv.ParseUint(string(text[at:at+4]), 16, 16)
		return rune(n)
	}
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] != '\\':
			out = append(out, text[i])
		case text[i+1] != 'u':
			i++
			out = append(out, "\"\\/\b\f\n\r\t"[bytes.IndexByte([]byte(`"\/bfnrt`), text[i])])
		default:
			r := hex(i + 2)
			i += 5
			if bytes.HasPrefix(text[i+1:], []byte(`\u`)) && utf16.DecodeRune(r, hex(i+3)) != utf8.RuneError {
				r, i = utf16.DecodeRune(r, hex(i+3)), i+6
			}
			out = utf8.AppendRune(out, r)
		}
	}
	return out
}

// appendCompact appends the value without white space.
func (j jsonText) appendCompact(dst []byte) []byte {
	for i := 0; i < len(j); i++ {
		if j[i] == '"' {
			end := i + stringLength(j[i:])
			dst, i = append(dst, j[i:end]...), end-1
		} else if j[i] > ' ' {
			dst = append(dst, j[i])
		}
	}
	return dst
}

// text returns the content of a string, and any other value as compact JSON.
func (j jsonText) text(c *Context) types.Value {
	if j.is('"') {
		return types.Value{Bytes: j.unquote()}
	}
	return types.Value{Bytes: c.Arena.Keep(j.appendCompact(c.Arena.Begin()))}
}

// appendQuoted appends a JSON string. It stops soon after dst has passed types.MaxValueBytes.
func appendQuoted(dst, text []byte) []byte {
	dst = append(dst, '"')
	for _, c := range text {
		if c >= ' ' && c != '"' && c != '\\' {
			dst = append(dst, c)
		} else if len(dst) > types.MaxValueBytes {
			break
		} else if i := bytes.IndexByte([]byte("\"\\\b\f\n\r\t"), c); i >= 0 {
			dst = append(dst, '\\', `"\bfnrt`[i])
		} else {
			dst = append(dst, '\\', 'u', '0', '0', '0'+c>>4, "0123456789ABCDEF"[c&15])
		}
	}
	return append(dst, '"')
}
