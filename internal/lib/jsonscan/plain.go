package jsonscan

import (
	"math/bits"
	"unicode/utf8"
)

// PlainPrefix returns the number of leading bytes that are ASCII, and neither control characters,
// quotes nor backslashes. It looks at eight bytes at a time.
func PlainPrefix[T string | []byte](s T) (n int) {
	const ones = 0x0101010101010101
	for ; n+8 <= len(s); n += 8 {
		b := s[n : n+8]
		w := uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16 | uint64(b[3])<<24 |
			uint64(b[4])<<32 | uint64(b[5])<<40 | uint64(b[6])<<48 | uint64(b[7])<<56
		// Each term sets the top bit of the bytes of one kind. A borrow only affects later bytes.
		if other := (w | (w - ' '*ones) | ((w ^ '"'*ones) - ones) | ((w ^ '\\'*ones) - ones)) & (0x80 * ones); other != 0 {
			return n + bits.TrailingZeros64(other)/8
		}
	}
	for n < len(s) && s[n] >= ' ' && s[n] < utf8.RuneSelf && s[n] != '"' && s[n] != '\\' {
		n++
	}
	return n
}
