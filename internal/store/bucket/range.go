package bucket

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
)

// byteRange is the part of an object that a Get asks an HTTP server for. length is math.MaxInt64 for all the rest.
type byteRange struct{ offset, length int64 }

func newByteRange(offset, length int64) byteRange {
	if length < 0 || length >= math.MaxInt64-offset {
		length = math.MaxInt64
	}
	return byteRange{offset, length}
}

// header returns the value of the header Range, or "" for a whole object.
func (r byteRange) header() string {
	switch {
	case r.length < math.MaxInt64:
		return fmt.Sprintf("bytes=%d-%d", r.offset, r.offset+max(r.length, 1)-1) // HTTP has no empty range
	case r.offset > 0:
		return fmt.Sprintf("bytes=%d-", r.offset)
	}
	return ""
}

// read returns the range from a response. size is its Content-Length, or negative.
func (r byteRange) read(body io.Reader, size int64, header http.Header) ([]byte, error) {
	if r.offset > 0 && size != 0 && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", r.offset)) {
		return nil, errors.New("the store did not return the requested range")
	}
	// The HTTP client fails the read if the body is shorter than its Content-Length.
	data := bytes.NewBuffer(Buffer(int(min(max(size, 0), r.length, maxReservedBytes)) + bytes.MinRead))
	if _, err := data.ReadFrom(io.LimitReader(body, r.length)); err != nil {
		return nil, err
	}
	return data.Bytes(), nil
}
