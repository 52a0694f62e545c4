package store

// filter is a Bloom filter of the keys that a Space has evicted. It grows by adding layers, each
// four times as large as the one before. A key sets five bits in one word of the last layer.
type filter struct {
	layers [][]uint64
	room   int // how many more keys the last layer takes
	bytes  int
	// saturated is set once the filter would have grown too large. It then matches every key.
	saturated bool
}

// keysPerWord gives about one false match in 200 for each layer.
const keysPerWord = 4

func filterBits(hash uint64) uint64 {
	return 1<<(hash>>34&63) | 1<<(hash>>40&63) | 1<<(hash>>46&63) | 1<<(hash>>52&63) | 1<<(hash>>58)
}

func (f *filter) empty() bool { return f.layers == nil && !f.saturated }

func (f *filter) matches(hash uint64) bool {
	for _, layer := range f.layers {
		if bits := filterBits(hash); layer[hash&uint64(len(layer)-1)]&bits == bits {
			return true
		}
	}
	return f.saturated
}

// add adds a key. A first layer is sized for the expected number of keys, and the filter never
// grows beyond maxBytes.
func (f *filter) add(hash uint64, expected, maxBytes int) {
	if f.matches(hash) {
		return
	}
	if f.room == 0 {
		words := 4
		if n := len(f.layers); n > 0 {
			words *= len(f.layers[n-1])
		}
		for words*keysPerWord < expected {
			words *= 2
		}
		if f.bytes+8*words > maxBytes {
			*f = filter{saturated: true}
			return
		}
		f.layers, f.room, f.bytes = append(f.layers, make([]uint64, words)), words*keysPerWord, f.bytes+8*words
	}
	layer := f.layers[len(f.layers)-1]
	layer[hash&uint64(len(layer)-1)] |= filterBits(hash)
	f.room--
}
