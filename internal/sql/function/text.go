package function

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"strconv"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineText(r *registry) {
	r.category = "Text and bytes"
	concatenate := r.define("CONCAT", "Joins the values, and skips NULLs.")
	join := r.define("CONCAT_WS", "Joins the values with a separator between them, and skips NULLs.")
	length := r.define("LEN", "The length of a text in UTF-16 units, or the number of bytes.")
	left := r.define("LPAD", "Pads at the start, or cuts the end, to reach a length.")
	right := r.define("RPAD", "Pads or cuts at the end to reach a length.")
	part := r.define("SUBSTRING", "The part from a position, which counts from 1, or from the end if negative.")
	for _, m := range []measure{"STRING", "BYTES"} {
		t := string(m)
		concatenate.row("value "+t+"; more "+t+"... -> "+t, concat).takingNull()
		join.row("separator "+t+"; values "+t+"... -> "+t, concatWithSeparator).takingNull()
		length.row("value "+t+" -> INT", func(_ *Context, a []types.Value) (types.Value, error) { return integer(m.length(a[0].Bytes)) })
		left.row("value "+t+"; length INT; padding "+t+" -> "+t, m.pad(true))
		right.row("value "+t+"; length INT; padding "+t+" -> "+t, m.pad(false))
		part.row("value "+t+"; position INT | length INT -> "+t, m.substring)
	}
	r.define("LCASE", "The text in lower case.").row("text STRING -> STRING", withASCIICase('A', changeCase(unicode.ToLower, unicode.ToLower)))
	r.define("UCASE", "The text in upper case.").row("text STRING -> STRING", withASCIICase('a', upperCase()))
	r.define("INITCAP", "The text with the first letter of each word in upper case, and the others in lower case.").
		row("text STRING -> STRING", changeCase(unicode.ToUpper, unicode.ToLower))
	r.define("TRIM", "Removes spaces and control characters from both ends.").
		row("text STRING -> STRING", func(_ *Context, a []types.Value) (types.Value, error) { return borrow(trim(a[0].Bytes)) })
	r.define("REPLACE", "Replaces every occurrence of a text.").row("text STRING; old STRING; new STRING -> STRING", replace)
	r.define("INSTR", "The position of a part, from 1, or 0 if it is missing. A negative start searches backwards from the end.").
		row("text STRING; part STRING | start INT | occurrence INT -> INT", instr).takingNull()
	r.define("CHR", `The character with a code point, which is a number or a text such as '\u00e9'.`).
		row("code INT -> STRING", character).row("code STRING -> STRING", escapedCharacter)
	r.define("MD5", "The MD5 hash of a text, in hexadecimal.").
		row("text STRING -> STRING", func(c *Context, a []types.Value) (types.Value, error) {
			sum := md5.Sum(a[0].Bytes)
			return c.keep(hex.AppendEncode(c.Arena.Begin(), sum[:]))
		})
	r.define("UUID", "A random UUID, or the UUID that 16 bytes hold.").bound("-> STRING", volatile(randomUUID)).
		row("value BYTES -> STRING", func(c *Context, a []types.Value) (types.Value, error) { return formatUUID(c, a[0].Bytes) })
	r.define("ELT", "The value at a position, from 1, or NULL.").
		row("position INT; values STRING... -> STRING", func(_ *Context, a []types.Value) (types.Value, error) {
			if a[0].Int < 1 || a[0].Int >= int64(len(a)) {
				return null()
			}
			return a[a[0].Int], nil
		}).takingNull()
	r.define("FIELD", "The position of a text among the values, from 1, or 0.").
		row("text STRING; values STRING... -> INT", func(_ *Context, a []types.Value) (types.Value, error) {
			return integer(int64(1 + slices.IndexFunc(a[1:], func(v types.Value) bool {
				return !v.Null && Equal(types.StringType, a[0], v)
			})))
		}).takingNull()
}

// measure is the type whose unit of length applies: UTF-16 units for STRING, bytes for BYTES.
type measure string

const textUnits measure = "STRING"

func (m measure) length(b []byte) (n int64) {
	if m == characters {
		return int64(utf8.RuneCount(b))
	} else if m != textUnits {
		return int64(len(b))
	}
	for _, r := range string(b) {
		n += int64(utf16.RuneLen(r))
	}
	return n
}

// offset returns the number of bytes in the first n units. A character is never split.
func (m measure) offset(b []byte, n int64) int {
	if m == characters {
		return characterOffset(b, n)
	} else if m != textUnits {
		return int(min(max(n, 0), int64(len(b))))
	}
	for i, r := range string(b) {
		if n <= 0 {
			return i
		}
		n -= int64(utf16.RuneLen(r))
	}
	return len(b)
}

func (m measure) substring(_ *Context, a []types.Value) (types.Value, error) {
	b, skip := a[0].Bytes, a[1].Int-1
	if a[1].Int < 0 {
		skip = m.length(b) + a[1].Int
	}
	b = b[m.offset(b, skip):]
	if len(a) == 3 {
		b = b[:m.offset(b, a[2].Int)]
	}
	return borrow(b)
}

func (m measure) pad(atStart bool) rowFunc {
	return func(c *Context, a []types.Value) (types.Value, error) {
		b, padding := a[0].Bytes, a[2].Bytes
		missing, unit := a[1].Int-m.length(b), m.length(padding)
		switch {
		case a[1].Int < 0 || unit == 0:
			return null()
		case missing <= 0:
			return borrow(b[:m.offset(b, a[1].Int)])
		case int64(len(b))+missing/unit*int64(len(padding)) > types.MaxValueBytes:
			return fail(ErrTooLarge)
		}
		out := c.Arena.Begin()
		if !atStart {
			out = append(out, b...)
		}
		for range missing / unit {
			out = append(out, padding...)
		}
		out = append(out, padding[:m.offset(padding, missing%unit)]...)
		if atStart {
			out = append(out, b...)
		}
		return c.keep(out)
	}
}

func trim(b []byte) []byte { return bytes.TrimFunc(b, func(r rune) bool { return r <= ' ' }) }

func concat(c *Context, a []types.Value) (types.Value, error) { return joinValues(c, nil, a) }

func concatWithSeparator(c *Context, a []types.Value) (types.Value, error) {
	if a[0].Null {
		return null()
	}
	return joinValues(c, a[0].Bytes, a[1:])
}

func joinValues(c *Context, separator []byte, values []types.Value) (types.Value, error) {
	out := c.Arena.Begin()
	var before []byte
	for _, v := range values {
		if v.Null {
			continue
		}
		if len(out)+len(before)+len(v.Bytes) > types.MaxValueBytes {
			return fail(ErrTooLarge)
		}
		out, before = append(append(out, before...), v.Bytes...), separator
	}
	return c.keep(out)
}

// changeCase maps the first character of each word with initial, and the others with other.
func changeCase(initial, other func(rune) rune) rowFunc {
	return func(c *Context, a []types.Value) (types.Value, error) {
		out, change := c.Arena.Begin(), initial
		for _, r := range string(a[0].Bytes) {
			out, change = utf8.AppendRune(out, change(r)), other
			if unicode.IsSpace(r) {
				change = initial
			}
		}
		return c.keep(out)
	}
}

// withASCIICase changes the case of the 26 letters from first on, and leaves a text that is not ASCII
// to the slower function general.
func withASCIICase(first byte, general rowFunc) rowFunc {
	return func(c *Context, a []types.Value) (types.Value, error) {
		out := append(c.Arena.Begin(), a[0].Bytes...)
		for i, b := range out {
			if b >= utf8.RuneSelf {
				return general(c, a)
			}
			if b-first < 26 {
				out[i] ^= 'a' - 'A'
			}
		}
		return c.keep(out)
	}
}

// upperCase also turns ß, which has no upper case of one character, into SS.
func upperCase() rowFunc {
	upper, sharpS := changeCase(unicode.ToUpper, unicode.ToUpper), []byte("ß")
	return func(c *Context, a []types.Value) (types.Value, error) {
		if bytes.Contains(a[0].Bytes, sharpS) {
			a[0].Bytes = bytes.ReplaceAll(a[0].Bytes, sharpS, []byte("SS"))
		}
		return upper(c, a)
	}
}

func replace(c *Context, a []types.Value) (types.Value, error) {
	text, old, replacement := a[0].Bytes, a[1].Bytes, a[2].Bytes
	count := bytes.Count(text, old)
	switch {
	case count == 0:
		return a[0], nil
	case int64(len(text))+int64(count)*int64(len(replacement)-len(old)) > types.MaxValueBytes:
		return fail(ErrTooLarge)
	case len(old) == 0:
		return c.keepCopy(bytes.ReplaceAll(text, old, replacement))
	}
	out := c.Arena.Begin()
	for range count {
		i := bytes.Index(text, old)
		out, text = append(append(out, text[:i]...), replacement...), text[i+len(old):]
	}
	return c.keep(append(out, text...))
}

var errSlowSearch = errors.New("the search would read its text too often; use a simpler pattern")

// searchBudget is the number of bytes that a search for several matches may read.
func searchBudget(text []byte) int { return maxSearchPasses * (len(text) + 1<<16) }

func instr(_ *Context, a []types.Value) (types.Value, error) {
	text, part, start, occurrence := a[0].Bytes, a[1].Bytes, int64(1), int64(1)
	if len(a) > 2 {
		start = a[2].Int
	}
	if len(a) > 3 {
		occurrence = a[3].Int
	}
	if a[0].Null || a[1].Null || start == 0 || occurrence < 1 {
		return integer(0)
	}
	from, to, at := textUnits.offset(text, start-1), len(text), 0
	if start < 0 {
		to = textUnits.offset(text, textUnits.length(text)+start+1)
	}
	for budget := searchBudget(text); occurrence > 0; occurrence-- { // occurrences may overlap
		budget -= len(part)
		if budget < 0 {
			return fail(errSlowSearch)
		}
		switch {
		case from > to:
			return integer(0)
		case start < 0:
			at = bytes.LastIndex(text[:to], part)
			to = at + len(part) - 1
		default:
			at = bytes.Index(text[from:], part)
			if at >= 0 {
				at += from
			}
			from = at + 1
		}
		if at < 0 {
			return integer(0)
		}
	}
	return integer(textUnits.length(text[:at]) + 1)
}

func character(c *Context, a []types.Value) (types.Value, error) {
	if !utf8.ValidRune(rune(a[0].Int)) {
		return null()
	}
	return c.keep(utf8.AppendRune(c.Arena.Begin(), rune(a[0].Int)))
}

// escapedCharacter reads one \uXXXX, or two that are a surrogate pair.
func escapedCharacter(c *Context, a []types.Value) (types.Value, error) {
	var units []uint16
	text := a[0].Bytes
	for ; len(units) < 2 && len(text) >= 6 && string(text[:2]) == `\u`; text = text[6:] {
		unit, err := strconv.ParseUint(string(text[2:6]), 16, 16)
		if err != nil {
			break
		}
		units = append(units, uint16(unit))
	}
	if len(text) > 0 || len(units) == 0 {
		return null()
	}
	return c.keepCopy([]byte(string(utf16.Decode(units))))
}

func randomUUID(c *Context, _ []types.Value) (types.Value, error) {
	if c.Random == nil {
		return fail(errNoRandom)
	}
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], c.Random.Uint64())
	binary.BigEndian.PutUint64(b[8:], c.Random.Uint64())
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80 // version 4, variant 1
	return formatUUID(c, b[:])
}

func formatUUID(c *Context, b []byte) (types.Value, error) {
	if len(b) != 16 {
		return null()
	}
	out := hex.AppendEncode(c.Arena.Begin(), b[:4])
	for _, group := range [...][]byte{b[4:6], b[6:8], b[8:10], b[10:]} {
		out = hex.AppendEncode(append(out, '-'), group)
	}
	return c.keep(out)
}
