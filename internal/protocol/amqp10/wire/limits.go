package wire

const (
	// MinMaxFrameSize is the lowest max-frame-size that a peer may state, in bytes (§2.8.19).
	MinMaxFrameSize = 512
	// maxDepth bounds the nesting of lists, maps, arrays and described values. It leaves room for
	// the deepest AMQP 0-9-1 table inside a section.
	maxDepth = 100
	// maxZeroWidth bounds the array elements that take no bytes, such as nulls, in one parsed
	// value. The input's length bounds all other elements.
	maxZeroWidth = 1024
	// maxSymbols bounds the capabilities, outcomes or mechanisms in one field.
	maxSymbols = 256
)
