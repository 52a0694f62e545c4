package parameter

// Limits of what the state holds and of what its decoders accept.
const (
	// MaxParameters bounds the parameters of a cluster.
	MaxParameters = 1 << 14
	// MaxNameLen bounds each part of a key, in bytes.
	MaxNameLen = 255
	// MaxValueLen bounds a value, in bytes.
	MaxValueLen = 64 << 10

	// pageVersion begins the value of a checkpoint page, and pageAuthored that of a parameter with an author.
	pageVersion  = 1
	pageAuthored = 2
)
