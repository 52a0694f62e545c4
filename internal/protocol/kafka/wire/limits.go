package wire

const (
	// maxElements bounds the total number of array elements in a request. An element can take
	// two bytes on the wire, but a few hundred bytes once it is decoded and answered.
	maxElements = 1 << 19
	// MaxTags is the most tagged fields that one structure may carry. The protocol defines only
	// a few; unknown tags are skipped.
	MaxTags = 64

	// maxKeptOutput is the most scratch memory, in bytes, that an Output keeps
	// from one flush to the next.
	maxKeptOutput = 64 << 10
)

// frameSizes are the size classes of pooled frame buffers, in bytes; larger frames are not
// pooled. The larger classes fit a request with a power of two of record bytes, which is how
// clients size batches.
var frameSizes = [...]int{
	4 << 10, 16 << 10, 32 << 10, 68 << 10, 132 << 10, 260 << 10, 516 << 10, 1028 << 10,
	1540 << 10, 2056 << 10, 3084 << 10, 4112 << 10, 6168 << 10, 8224 << 10,
}
