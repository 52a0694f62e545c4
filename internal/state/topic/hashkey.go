package topic

import (
	"cmp"
	"math"
	"math/bits"
)

// HashKey is an unsigned 128-bit number. Each Kinesis shard covers a range of hash keys.
type HashKey struct{ High, Low uint64 }

// Compare returns -1, 0 or 1 as k is below, equal to or above o.
func (k HashKey) Compare(o HashKey) int {
	return cmp.Or(cmp.Compare(k.High, o.High), cmp.Compare(k.Low, o.Low))
}

// Previous returns k-1, wrapping from 0 to the highest key.
func (k HashKey) Previous() HashKey {
	low, borrow := bits.Sub64(k.Low, 1, 0)
	return HashKey{k.High - borrow, low}
}

// near reports whether two keys differ by no more than evenRange's rounding error.
func (k HashKey) near(o HashKey) bool {
	if k.Compare(o) < 0 {
		k, o = o, k
	}
	low, borrow := bits.Sub64(k.Low, o.Low, 0)
	return k.High-borrow == o.High && low <= MaxPartitionsPerTopic
}

// evenRange divides the key space into n equal ranges, and returns the first and last key of
// range i. The last range takes the remainder.
func evenRange(i, n int) (first, last HashKey) {
	last = HashKey{math.MaxUint64, math.MaxUint64}
	if n == 1 {
		return first, last
	}
	high, rest := bits.Div64(1, 0, uint64(n))
	low, _ := bits.Div64(rest, 0, uint64(n))
	times := func(i uint64) HashKey {
		carry, l := bits.Mul64(low, i)
		return HashKey{high*i + carry, l}
	}
	if i < n-1 {
		last = times(uint64(i) + 1).Previous()
	}
	return times(uint64(i)), last
}
