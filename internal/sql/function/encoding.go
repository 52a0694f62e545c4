package function

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineEncodings(r *registry) {
	r.category = "Text and bytes"
	const names = "'hex', 'utf8', 'ascii' or 'base64'"
	r.define("TO_BYTES", "The bytes that a text holds in the encoding "+names+".").
		row("text STRING; encoding STRING -> BYTES", func(c *Context, a []types.Value) (types.Value, error) {
			return decodeText(c, a[0].Bytes, encodingNamed(a[1]))
		})
	r.define("FROM_BYTES", "Bytes as a text in the encoding "+names+".").
		row("value BYTES; encoding STRING -> STRING", func(c *Context, a []types.Value) (types.Value, error) {
			return encodeBytes(c, a[0].Bytes, encodingNamed(a[1]), "0123456789ABCDEF")
		})
	r.define("ENCODE", "Converts a text between the encodings "+names+".").row("text STRING; from STRING; to STRING -> STRING", recode)
	for _, t := range []string{"INT", "BIGINT", "DOUBLE"} {
		size, count := 8, "8"
		if t == "INT" {
			size, count = 4, "4"
		}
		r.define(t+"_FROM_BYTES", "The number that "+count+" bytes hold, in the order 'BIG_ENDIAN' (the default) or 'LITTLE_ENDIAN'.").
			row("value BYTES | order STRING -> "+t, numberFromBytes(size))
	}
}

var (
	errEncodingName = errors.New("the encoding must be 'hex', 'utf8', 'ascii' or 'base64'")
	errEncodedText  = errors.New("the text is not valid in its encoding")
	errByteCount    = errors.New("an INT needs exactly 4 bytes, and a BIGINT or DOUBLE 8")
	errByteOrder    = errors.New("the byte order must be 'BIG_ENDIAN' or 'LITTLE_ENDIAN'")
)

func isWord(v types.Value, word string) bool {
	return len(v.Bytes) == len(word) && strings.EqualFold(string(v.Bytes), word)
}

// encodingNamed returns the name in lower case, or "" if there is no such encoding.
func encodingNamed(v types.Value) string {
	for _, name := range [...]string{"hex", "utf8", "ascii", "base64"} {
		if isWord(v, name) {
			return name
		}
	}
	return ""
}

func appendBase64(dst, b []byte) []byte { return base64.StdEncoding.AppendEncode(dst, b) }

func decodeText(c *Context, text []byte, encoding string) (_ types.Value, err error) {
	out := c.Arena.Begin()
	switch encoding {
	case "utf8":
		return borrow(text)
	case "hex":
		out, err = hex.AppendDecode(out, text)
	case "base64":
		out, err = base64.RawStdEncoding.AppendDecode(out, bytes.TrimRight(text, "=\r\n"))
	case "ascii":
		for _, r := range string(text) {
			if r >= utf8.RuneSelf {
				r = '?'
			}
			out = append(out, byte(r))
		}
	default:
		return fail(errEncodingName)
	}
	if err != nil {
		return fail(errEncodedText)
	}
	return c.keep(out)
}

func encodeBytes(c *Context, b []byte, encoding, hexDigits string) (types.Value, error) {
	out := c.Arena.Begin()
	switch encoding {
	case "":
		return fail(errEncodingName)
	case "base64":
		if base64.StdEncoding.EncodedLen(len(b)) > types.MaxValueBytes {
			return fail(ErrTooLarge)
		}
		return c.keep(appendBase64(out, b))
	}
	for size := 1; len(b) > 0 && len(out) <= types.MaxValueBytes; b = b[size:] {
		r := rune(b[0])
		switch {
		case encoding == "hex":
			out, r = append(out, hexDigits[r>>4]), rune(hexDigits[r&15])
		case encoding == "utf8":
			r, size = utf8.DecodeRune(b)
		case r >= utf8.RuneSelf:
			r = utf8.RuneError
		}
		out = utf8.AppendRune(out, r)
	}
	return c.keep(out)
}

// recode also reads hexadecimal that is written as 0x1F or X'1F'.
func recode(c *Context, a []types.Value) (types.Value, error) {
	text, from := a[0].Bytes, encodingNamed(a[1])
	if n := len(text); from == "hex" && n >= 2 && string(text[:2]) == "0x" {
		text = text[2:]
		if n%2 == 1 {
			text = append([]byte{'0'}, text...)
		}
	} else if from == "hex" && n >= 3 && text[0]|0x20 == 'x' && text[1] == '\'' && text[n-1] == '\'' {
		text = text[2 : n-1]
	}
	v, err := decodeText(c, text, from)
	if err != nil {
		return fail(err)
	}
	return encodeBytes(c, v.Bytes, encodingNamed(a[2]), "0123456789abcdef")
}

func numberFromBytes(size int) rowFunc {
	return func(_ *Context, a []types.Value) (types.Value, error) {
		switch {
		case len(a[0].Bytes) != size:
			return fail(errByteCount)
		case len(a) == 1 || isWord(a[1], "BIG_ENDIAN"):
			return integer(types.SignExtend(a[0].Bytes))
		case !isWord(a[1], "LITTLE_ENDIAN"):
			return fail(errByteOrder)
		}
		var reversed [8]byte
		for i, b := range a[0].Bytes {
			reversed[size-1-i] = b
		}
		return integer(types.SignExtend(reversed[:size]))
	}
}
