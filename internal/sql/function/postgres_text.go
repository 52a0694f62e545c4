package function

import (
	"bytes"
	"errors"
	"unicode"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errNegativeLength = errors.New("the length of a SUBSTRING is negative")

// characters is PostgreSQL's unit of length for a text: code points.
const characters measure = "characters"

// characterOffset returns the number of bytes in the first n characters.
func characterOffset(b []byte, n int64) int {
	for i := range string(b) {
		if n <= 0 {
			return i
		}
		n--
	}
	return len(b)
}

func definePostgresText(r *registry) {
	length, part, left, right := r.variant("LEN"), r.variant("SUBSTRING"), r.variant("LPAD"), r.variant("RPAD")
	for _, form := range []struct {
		t string
		m measure
	}{{"STRING", characters}, {"BYTES", "BYTES"}} {
		t, m := form.t, form.m
		length.row("value "+t+" -> INT", func(_ *Context, a []types.Value) (types.Value, error) { return integer(m.length(a[0].Bytes)) })
		part.row("value "+t+"; position INT | length INT -> "+t, m.overlap)
	}
	left.row("value STRING; length INT; padding STRING -> STRING", padOrCut(true))
	right.row("value STRING; length INT; padding STRING -> STRING", padOrCut(false))
	for _, f := range []*Function{length, part, left, right} {
		f.removing(textPositions)
	}
	trimming := func(trim func([]byte, string) []byte) rowFunc {
		return func(_ *Context, a []types.Value) (types.Value, error) { return borrow(trim(a[0].Bytes, " ")) }
	}
	r.variant("TRIM").row("text STRING -> STRING", trimming(bytes.Trim)).removing(trimmedControls)
	r.variant("RTRIM").row("text STRING -> STRING", trimming(bytes.TrimRight)).removing(PaddedText)
	r.variant("REPLACE").row("text STRING; old STRING; new STRING -> STRING", func(c *Context, a []types.Value) (types.Value, error) {
		if len(a[1].Bytes) == 0 {
			return a[0], nil
		}
		return replace(c, a)
	}).removing(emptySearch)
	r.variant("LCASE").row("text STRING; ascii BOOLEAN -> STRING", mapLetters(unicode.ToLower)).removing(letterCase)
	r.variant("UCASE").row("text STRING; ascii BOOLEAN -> STRING", mapLetters(unicode.ToUpper)).removing(letterCase)
}

// overlap is PostgreSQL's SUBSTRING, in which the positions before the first count towards the length.
func (m measure) overlap(_ *Context, a []types.Value) (types.Value, error) {
	b, skip := a[0].Bytes, a[1].Int-1
	if len(a) == 3 {
		if a[2].Int < 0 {
			return fail(errNegativeLength)
		}
		b = b[:m.offset(b, skip+a[2].Int)]
	}
	return borrow(b[m.offset(b, skip):])
}

// padOrCut is PostgreSQL's LPAD or RPAD, which only cuts if the length is negative or the padding is empty.
func padOrCut(atStart bool) rowFunc {
	pad := characters.pad(atStart)
	return func(c *Context, a []types.Value) (types.Value, error) {
		if a[1].Int < 0 || len(a[2].Bytes) == 0 {
			return borrow(a[0].Bytes[:characters.offset(a[0].Bytes, a[1].Int)])
		}
		return pad(c, a)
	}
}

// mapLetters changes the case of each letter alone. The second argument limits that to ASCII, as the collation C does.
func mapLetters(change func(rune) rune) rowFunc {
	return func(c *Context, a []types.Value) (types.Value, error) {
		out := c.Arena.Begin()
		for _, r := range string(a[0].Bytes) {
			if r < utf8.RuneSelf || a[1].Int == 0 {
				r = change(r)
			}
			out = utf8.AppendRune(out, r)
		}
		return c.keep(out)
	}
}
