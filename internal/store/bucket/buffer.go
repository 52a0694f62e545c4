package bucket

import "sync"

// buffers holds *[]byte. Allocating a full object anew costs more than filling it: its memory must
// be mapped and cleared, and each one triggers a garbage collection.
var buffers sync.Pool

// Buffer returns an empty buffer for an object, with at least the given capacity.
func Buffer(capacity int) []byte {
	if capacity >= minRecycledBytes {
		if b, ok := buffers.Get().(*[]byte); ok && cap(*b) >= capacity {
			return (*b)[:0]
		}
	}
	return make([]byte, 0, capacity)
}

// Recycle offers an object's memory to Buffer. Call it only after a Put that has succeeded: the
// HTTP client may still be reading the data of one that has failed.
func Recycle(object []byte) {
	if cap(object) >= minRecycledBytes {
		buffers.Put(&object)
	}
}
