package function

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// COUNT_DISTINCT is a HyperLogLog sketch. A small set is its sorted hashes, one word each. A
// larger one is a byte for each register, followed by a word for each rank that counts the
// registers with that rank, so that an estimate does not read the registers.
const (
	registerBits = 14
	registers    = 1 << registerBits
	highestRank  = 64 - registerBits + 1
	denseBytes   = registers + 8*(highestRank+1)
	sparseHashes = 512
)

// stableHash is FNV-1a followed by the finaliser of SplitMix64. Stored states depend on it.
func stableHash(b []byte) int64 {
	h := uint64(14695981039346656037)
	for _, c := range b {
		h = (h ^ uint64(c)) * 1099511628211
	}
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return int64(h ^ h>>31)
}

func bindCountDistinct(b *binding) (accumulator, error) {
	var encoded []byte
	return accumulator{
		add: func(_ *Context, state []byte, a []types.Value) ([]byte, error) {
			if a[0].Null {
				return state, nil
			}
			encoded = Canonical(encoded[:0], b.params[0], a[0])
			return addHash(state, stableHash(encoded)), nil
		},
		merge: func(_ *Context, state, later []byte) ([]byte, error) {
			if len(later) != denseBytes {
				return addHashes(state, later), nil
			}
			state = dense(state)
			for register, rank := range later[:registers] {
				raiseRank(state, register, rank)
			}
			return state, nil
		},
		value: func(_ *Context, state []byte) (types.Value, error) {
			if len(state) != denseBytes {
				return integer(int64(len(state) / 8))
			}
			return integer(estimateDistinct(state[registers:]))
		},
	}, nil
}

func addHashes(state []byte, hashes words) []byte {
	for i := range len(hashes) / 8 {
		state = addHash(state, hashes.int(i))
	}
	return state
}

func addHash(state []byte, hash int64) []byte {
	if n := len(state) / 8; len(state) != denseBytes {
		at := sort.Search(n, func(i int) bool { return words(state).int(i) >= hash })
		if at < n && words(state).int(at) == hash {
			return state
		}
		if n < sparseHashes {
			var word [8]byte
			binary.LittleEndian.PutUint64(word[:], uint64(hash))
			return slices.Insert(state, 8*at, word[:]...)
		}
		state = dense(state)
	}
	rank := min(bits.LeadingZeros64(uint64(hash)<<registerBits)+1, highestRank)
	raiseRank(state, int(uint64(hash)>>(64-registerBits)), byte(rank))
	return state
}

// dense returns a state in the form with registers.
func dense(state []byte) []byte {
	if len(state) == denseBytes {
		return state
	}
	sketch := make([]byte, denseBytes)
	words(sketch[registers:]).setInt(0, registers)
	return addHashes(sketch, state)
}

func raiseRank(sketch []byte, register int, rank byte) {
	if old := sketch[register]; rank > old {
		sketch[register] = rank
		words(sketch[registers:]).addInt(int(old), -1)
		words(sketch[registers:]).addInt(int(rank), 1)
	}
}

// estimateDistinct is Ertl's improved estimator (2017), which needs no table of corrections. Its
// term for registers of the highest rank is left out: that matters only near 2^64 values.
func estimateDistinct(ranks words) int64 {
	z := 0.0
	for rank := highestRank; rank >= 1; rank-- {
		z = (z + float64(ranks.int(rank))) / 2
	}
	x := float64(ranks.int(0)) / registers
	sigma := x
	for weight := 1.0; x > 1e-20 && x < 1; weight *= 2 {
		x *= x
		sigma += x * weight
	}
	return int64(math.Round(registers * registers / (2 * math.Ln2) / (z + registers*sigma)))
}
