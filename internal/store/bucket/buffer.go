package bucket

import "sync"

// buffers holds *[]byte. Allocating an object or a block anew costs more than filling it: its memory
// must be mapped and cleared, and a few of them trigger a garbage collection, which delays all clients.
//
// buffers[i] has capacities of at least i steps. The last pool has all the large ones.
var buffers [largeBufferBytes/bufferStep + 1]sync.Pool

// Buffer returns an empty buffer with at least the given capacity.
func Buffer(capacity int) []byte {
	if capacity < bufferStep {
		return make([]byte, 0, capacity)
	}
	steps := (capacity + bufferStep - 1) / bufferStep
	if b, ok := buffers[min(steps, len(buffers)-1)].Get().(*[]byte); ok && cap(*b) >= capacity {
		return (*b)[:0]
	}
	return make([]byte, 0, steps*bufferStep)
}

// Recycle offers memory to Buffer, such as the result of a Get. After a Put, call it only if that
// has succeeded: the HTTP client may still be reading the data of one that has failed.
func Recycle(data []byte) {
	if cap(data) >= bufferStep {
		buffers[min(cap(data)/bufferStep, len(buffers)-1)].Put(&data)
	}
}
