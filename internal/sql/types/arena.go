package types

import "slices"

// The sizes between which an Arena's chunk doubles, in bytes.
const (
	firstChunk   = 1 << 10
	largestChunk = 1 << 20
)

// Arena holds the bytes of the values that are computed for one batch. The zero value is ready
// for use. It is not safe for concurrent use.
//
// A value is built by appending to the result of Begin, and passing that to Keep. No other call
// to the arena may come between the two; a value that is given up needs no call.
type Arena struct {
	chunk []byte
	size  int
}

// Begin returns an empty slice over the arena's free space.
func (a *Arena) Begin() []byte { return a.chunk[len(a.chunk):] }

// Keep completes the value that Begin started. The result is valid until Reset.
func (a *Arena) Keep(b []byte) []byte {
	if len(b) == 0 {
		return b[:0:0]
	}
	a.size += len(b)
	if free := a.chunk[len(a.chunk):cap(a.chunk)]; len(free) > 0 && &free[0] == &b[0] {
		a.chunk = a.chunk[:len(a.chunk)+len(b)]
	} else { // append has moved the value; earlier values keep the old chunk alive
		a.chunk = make([]byte, 0, min(max(2*cap(a.chunk), firstChunk), largestChunk))
	}
	return slices.Clip(b)
}

// Copy returns a copy of b that is valid until Reset.
func (a *Arena) Copy(b []byte) []byte { return a.Keep(append(a.Begin(), b...)) }

// Size returns the bytes kept since the last Reset.
func (a *Arena) Size() int { return a.size }

// Reset invalidates all values, and reuses their memory.
func (a *Arena) Reset() { a.chunk, a.size = a.chunk[:0], 0 }
