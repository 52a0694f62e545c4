package function

import (
	"bytes"
	"errors"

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
	r.variant("SUBSTRING").row("value STRING; position INT | length INT -> STRING", characters.overlap).
		row("value BYTES; position INT | length INT -> BYTES", measure("BYTES").overlap).removing(textPositions)
	r.variant("LPAD").row("value STRING; length INT; padding STRING -> STRING", padOrCut(true)).removing(textPositions)
	r.variant("RPAD").row("value STRING; length INT; padding STRING -> STRING", padOrCut(false)).removing(textPositions)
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
	r.variant("->>").bound("json STRING; path STRING -> STRING", func(b *binding) (rowFunc, error) {
		return bindJSONPath(b, func(j jsonText, c *Context) types.Value {
			if j.is('"') {
				return j.text(c)
			}
			return types.Value{Bytes: j}
		})
	}).removing(CompactJSON)
	r.variant("LOWER").row("text STRING -> STRING", onlyASCIICase('A')).removing(LetterCase)
	r.variant("UPPER").row("text STRING -> STRING", onlyASCIICase('a')).removing(LetterCase)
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

// onlyASCIICase changes the case of the 26 letters from first on, and of no others, as the collation C does.
func onlyASCIICase(first byte) rowFunc {
	return func(c *Context, a []types.Value) (types.Value, error) {
		out := append(c.Arena.Begin(), a[0].Bytes...)
		for i, b := range out {
			if b-first < 26 {
				out[i] ^= 'a' - 'A'
			}
		}
		return c.keep(out)
	}
}
