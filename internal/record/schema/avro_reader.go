package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

var errAvroTruncated = errors.New("the Avro value ends too early")

// AvroReader reads the primitives of Avro's binary encoding from untrusted bytes, and allocates
// only for errors. The caller walks the schema, and decides what bytes after the value mean. After
// the first error all reads return zeros, so a caller checks Err once, at the end.
type AvroReader struct {
	// Rest is the unread input. A caller may put an earlier Rest back, to read a value again.
	Rest []byte
	// Err is the first error.
	Err error
	// steps is the work that Step still allows, and overwork the error after that.
	steps    int
	overwork error
}

// NewAvroReader returns a reader whose Step fails with the given error after the given number of
// steps. The limit bounds the work for values that take no bytes, such as an array of nulls.
func NewAvroReader(payload []byte, steps int, overwork error) AvroReader {
	return AvroReader{Rest: payload, steps: steps, overwork: overwork}
}

// Fail ends reading with an error, unless that is nil or reading has already failed.
func (r *AvroReader) Fail(err error) {
	if r.Err == nil && err != nil {
		r.Rest, r.Err = nil, err
	}
}

// Step counts n units of work, and reports whether reading goes on.
func (r *AvroReader) Step(n int) bool {
	r.steps -= n
	if r.steps < 0 {
		r.Fail(r.overwork)
	}
	return r.Err == nil
}

// Long reads a long.
func (r *AvroReader) Long() int64 {
	n, size := binary.Varint(r.Rest)
	if size <= 0 {
		r.failLong(size)
		return 0
	}
	r.Rest = r.Rest[size:]
	return n
}

func (r *AvroReader) failLong(size int) {
	if size < 0 {
		r.Fail(errors.New("an Avro long has more than 64 bits"))
	}
	r.Fail(errAvroTruncated)
}

// Int reads an int, which must fit 32 bits.
func (r *AvroReader) Int() int64 {
	n := r.Long()
	if n != int64(int32(n)) {
		r.Fail(fmt.Errorf("%d is too large for an Avro int", n))
		return 0
	}
	return n
}

// Bool reads a boolean, whose byte must be 0 or 1.
func (r *AvroReader) Bool() bool {
	b := r.Fixed(1)
	if len(b) == 1 && b[0] > 1 {
		r.Fail(fmt.Errorf("%d is not an Avro boolean", b[0]))
	}
	return r.Err == nil && b[0] == 1
}

// Float reads a float.
func (r *AvroReader) Float() float32 {
	if b := r.Fixed(4); r.Err == nil {
		return math.Float32frombits(binary.LittleEndian.Uint32(b))
	}
	return 0
}

// Double reads a double.
func (r *AvroReader) Double() float64 {
	if b := r.Fixed(8); r.Err == nil {
		return math.Float64frombits(binary.LittleEndian.Uint64(b))
	}
	return 0
}

// Fixed returns the next size bytes, which point into the payload.
func (r *AvroReader) Fixed(size int) []byte { return r.take(int64(size)) }

// Bytes reads bytes or a string, which point into the payload. It does not check for UTF-8.
func (r *AvroReader) Bytes() []byte { return r.take(r.Long()) }

func (r *AvroReader) take(size int64) (b []byte) {
	if size < 0 || size > int64(len(r.Rest)) {
		r.Fail(errAvroTruncated)
		return nil
	}
	b, r.Rest = r.Rest[:size:size], r.Rest[size:]
	return b
}

// Index reads which of count symbols or branches a value has, and reports whether that succeeded.
func (r *AvroReader) Index(count int) (int, bool) {
	i := r.Long()
	if r.Err == nil && (i < 0 || i >= int64(count)) {
		r.Fail(fmt.Errorf("an Avro enum or union of %d has no index %d", count, i))
	}
	if r.Err != nil {
		return 0, false
	}
	return int(i), true
}

// Next reports whether an array or map has another item. left counts the items of the current
// block, and starts at 0. The caller must call Step for each item.
func (r *AvroReader) Next(left *int64) bool {
	if *left == 0 {
		*left = r.Long()
		if *left < 0 {
			*left = -max(*left, -math.MaxInt64)
			r.Long() // the block's size in bytes
		}
	}
	if *left == 0 || r.Err != nil {
		return false
	}
	*left--
	return true
}
