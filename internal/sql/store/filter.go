package store

import "github.com/cespare/xxhash/v2"

// filter is a Bloom filter of the keys that a Space has evicted. It grows by adding layers, each
// up to four times as large as the one before. A key sets five bits in one word of the last layer.
type filter struct {
	layers [][]uint64
	room   int // how many more keys the last layer takes
	bytes  int
}

const (
	// keysPerWord gives about one false match in 200 for each layer.
	keysPerWord    = 4
	minFilterWords = 4
)

// filterHash has no random seed, unlike the table's hash. A false match makes Space.Delete log a
// tombstone, and the simulator needs the same log in every run.
func filterHash(key []byte) uint64 { return xxhash.Sum64(key) }

func filterBits(hash uint64) uint64 {
	return 1<<(hash>>34&63) | 1<<(hash>>40&63) | 1<<(hash>>46&63) | 1<<(hash>>52&63) | 1<<(hash>>58)
}

func (f *filter) empty() bool { return f.layers == nil }

func (f *filter) matches(hash uint64) bool {
	for _, layer := range f.layers {
		if bits := filterBits(hash); layer[hash&uint64(len(layer)-1)]&bits == bits {
			return true
		}
	}
	return false
}

// add adds a key. A first layer is sized for the expected number of keys. The filter grows by at
// most spare bytes; without them it overfills its last layer, and matches more keys falsely.
func (f *filter) add(hash uint64, expected, spare int) {
	if f.matches(hash) {
		return
	}
	if f.room <= 0 {
		words := minFilterWords
		if n := len(f.layers); n > 0 {
			words = len(f.layers[n-1])
			expected = 4 * words * keysPerWord
		}
		for words*keysPerWord < expected && 16*words <= spare {
			words *= 2
		}
		if f.empty() || 8*words <= spare {
			f.layers, f.room, f.bytes = append(f.layers, make([]uint64, words)), words*keysPerWord, f.bytes+8*words
		}
	}
	layer := f.layers[len(f.layers)-1]
	layer[hash&uint64(len(layer)-1)] |= filterBits(hash)
	f.room--
}
