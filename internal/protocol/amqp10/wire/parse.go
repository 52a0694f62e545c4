package wire

import (
	"encoding/binary"
	"fmt"
)

var (
	errTruncated = fmt.Errorf("%w: a value is truncated", ErrMalformed)
	errCode      = fmt.Errorf("%w: unknown format code", ErrMalformed)
	errCount     = fmt.Errorf("%w: the count of a list, map or array does not match its contents", ErrMalformed)
	errDepth     = fmt.Errorf("%w: values are nested more than %d deep", ErrMalformed, maxDepth)
	errZeroWidth = fmt.Errorf("%w: arrays have more than %d elements of zero width", ErrMalformed, maxZeroWidth)
)

// Parse checks the value at the start of b, in time linear in its length, and returns it with
// the bytes that follow. Errors wrap ErrMalformed.
func Parse(b []byte) (v Value, rest []byte, err error) {
	var c checker
	if rest, err = c.value(b, 0); err != nil {
		return Value{}, nil, err
	}
	n := len(b) - len(rest)
	return Value{b[0], b[1:n:n]}, rest, nil
}

// checker validates untrusted values.
type checker struct {
	zeroWidth int // array elements without bytes so far
}

func (c *checker) value(b []byte, depth int) (rest []byte, err error) {
	code, b, depth, err := c.constructor(b, depth)
	if err != nil {
		return nil, err
	}
	return c.data(code, b, depth)
}

// constructor checks a format code and the descriptors before it, each of which adds to depth.
func (c *checker) constructor(b []byte, depth int) (code byte, rest []byte, _ int, err error) {
	for ; err == nil; depth++ {
		switch {
		case depth > maxDepth:
			err = errDepth
		case len(b) == 0:
			err = errTruncated
		case kinds[b[0]] == kindInvalid:
			err = errCode
		case b[0] == codeDescribed:
			b, err = c.value(b[1:], depth+1)
		default:
			return b[0], b[1:], depth, nil
		}
	}
	return 0, nil, 0, err
}

// data checks the bytes that follow a format code.
func (c *checker) data(code byte, b []byte, depth int) (rest []byte, err error) {
	w := width(code)
	if len(b) < w {
		return nil, errTruncated
	}
	if code < codeBinary {
		return b[w:], nil
	}
	size, b := unsigned(b[:w]), b[w:]
	if size > uint64(len(b)) || code >= codeList && size < uint64(w) {
		return nil, errTruncated
	}
	if code >= codeList {
		err = c.elements(kinds[code], int(unsigned(b[:w])), b[w:size], depth+1)
	}
	return b[size:], err
}

// elements checks that b holds exactly count elements.
func (c *checker) elements(kind Kind, count int, b []byte, depth int) (err error) {
	var code byte
	if kind == KindArray && (count > 0 || len(b) > 0) { // some clients give an empty array no code
		if code, b, depth, err = c.constructor(b, depth); err != nil {
			return err
		}
		if width(code) == 0 {
			c.zeroWidth += count
			if c.zeroWidth > maxZeroWidth {
				return errZeroWidth
			}
			count = 0
		}
	}
	if count > len(b) || kind == KindMap && count%2 != 0 {
		return errCount
	}
	for ; count > 0 && err == nil; count-- {
		if kind == KindArray {
			b, err = c.data(code, b, depth)
		} else {
			b, err = c.value(b, depth)
		}
	}
	if err == nil && len(b) > 0 {
		return errCount
	}
	return err
}

// next splits off the first value of b, which is well-formed.
func next(b []byte) (v Value, rest []byte) {
	n := 1 + dataSize(b[0], b[1:])
	return Value{b[0], b[1:n:n]}, b[n:]
}

// dataSize returns how many bytes of b belong to the format code before it.
func dataSize(code byte, b []byte) int {
	if code == codeDescribed {
		n := 1 + dataSize(b[0], b[1:])
		return n + 1 + dataSize(b[n], b[n+1:])
	}
	w := width(code)
	if code < codeBinary {
		return w
	}
	return w + int(unsigned(b[:w]))
}

// unsigned decodes a number of 0, 1, 2, 4 or 8 bytes.
func unsigned(b []byte) uint64 {
	switch len(b) {
	case 1:
		return uint64(b[0])
	case 2:
		return uint64(binary.BigEndian.Uint16(b))
	case 4:
		return uint64(binary.BigEndian.Uint32(b))
	case 8:
		return binary.BigEndian.Uint64(b)
	}
	return 0
}
