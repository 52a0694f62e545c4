package function

import (
	"errors"
	"unicode"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineMasks(r *registry) {
	r.category = "Text and bytes"
	const masks = " | upper STRING; lower STRING; digit STRING; other STRING -> STRING"
	r.define("MASK", "Replaces upper-case letters with X, lower-case letters with x, digits with n and the rest with -, "+
		"or with the given characters. NULL leaves that class unchanged.").
		row("text STRING"+masks, func(c *Context, a []types.Value) (types.Value, error) {
			return mask(c, a[0], 0, len(a[0].Bytes), a[1:])
		}).takingNull()
	const signature = "text STRING; count INT" + masks
	r.define("MASK_LEFT", "As MASK, for the first characters only.").row(signature, maskSide(false, true)).takingNull()
	r.define("MASK_RIGHT", "As MASK, for the last characters only.").row(signature, maskSide(true, false)).takingNull()
	r.define("MASK_KEEP_LEFT", "As MASK, except for the first characters.").row(signature, maskSide(false, false)).takingNull()
	r.define("MASK_KEEP_RIGHT", "As MASK, except for the last characters.").row(signature, maskSide(true, true)).takingNull()
}

var (
	errMaskCount     = errors.New("the number of characters must not be negative")
	errMaskCharacter = errors.New("a mask must be one character, or NULL")
)

// maskSide splits the text at a count of characters, and masks one of the two sides.
func maskSide(countFromEnd, maskLeft bool) rowFunc {
	return func(c *Context, a []types.Value) (types.Value, error) {
		text, count := a[0].Bytes, a[1].Int
		switch {
		case a[1].Null:
			return null()
		case count < 0:
			return fail(errMaskCount)
		case countFromEnd:
			count = textUnits.length(text) - count
		}
		if maskLeft {
			return mask(c, a[0], 0, textUnits.offset(text, count), a[2:])
		}
		return mask(c, a[0], textUnits.offset(text, count), len(text), a[2:])
	}
}

// mask masks the bytes from one offset to another.
func mask(c *Context, text types.Value, from, to int, given []types.Value) (types.Value, error) {
	if text.Null {
		return null()
	}
	masks := [...]rune{'X', 'x', 'n', '-'}
	for i, v := range given {
		r, size := utf8.DecodeRune(v.Bytes)
		masks[i] = r
		if v.Null {
			masks[i] = -1
		} else if size == 0 || size < len(v.Bytes) {
			return fail(errMaskCharacter)
		}
	}
	out := append(c.Arena.Begin(), text.Bytes[:from]...)
	for _, r := range string(text.Bytes[from:to]) {
		replacement := masks[3]
		switch {
		case unicode.IsUpper(r):
			replacement = masks[0]
		case unicode.IsLower(r):
			replacement = masks[1]
		case unicode.IsDigit(r):
			replacement = masks[2]
		}
		if replacement >= 0 {
			r = replacement
		}
		out = utf8.AppendRune(out, r)
		if len(out) > types.MaxValueBytes {
			return fail(ErrTooLarge)
		}
	}
	return c.keep(append(out, text.Bytes[to:]...))
}
