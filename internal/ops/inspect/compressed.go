package inspect

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"io"

	"github.com/polylog-mq/polylog/internal/record"
)

// compression is how a producer has compressed a record's value.
type compression uint8

const (
	uncompressed compression = iota
	gzipped
	deflated
)

// compressionOf reads the header content-encoding, which holds AMQP's property of that name. Producers of other
// protocols may write the name in another case, or with an underscore.
func compressionOf(rec *record.Record) compression {
	const header = "content-encoding"
	for name, value := range rec.Headers.All() {
		if len(name) != len(header) || !bytes.EqualFold(name, []byte(header)) && !bytes.EqualFold(name, []byte("content_encoding")) {
			continue
		}
		if end := bytes.IndexAny(value, ":,"); end >= 0 { // Spring AMQP appends the character set
			value = value[:end]
		}
		value = bytes.TrimSpace(value)
		switch {
		case bytes.EqualFold(value, []byte("gzip")), bytes.EqualFold(value, []byte("x-gzip")):
			return gzipped
		case bytes.EqualFold(value, []byte("deflate")):
			return deflated
		}
	}
	return uncompressed
}

// inflater decompresses values. It reuses its buffer and its readers, which are expensive to create.
type inflater struct {
	// limit is how many bytes of one value are decompressed, and total counts the bytes of all values.
	limit, total int64

	in         bytes.Reader
	out        bytes.Buffer
	gzip       gzip.Reader
	zlib, bare io.ReadCloser
}

// inflate returns a record's decompressed value, which is valid until the next call. cut is set if that is only the
// first f.limit bytes. ok is false if the value is not marked as compressed, or is malformed.
func (f *inflater) inflate(rec *record.Record) (value []byte, cut, ok bool) {
	how := compressionOf(rec)
	if how == uncompressed {
		return nil, false, false
	}
	r, err := f.open(how, rec.Value)
	if err != nil {
		return nil, false, false
	}
	f.out.Reset()
	n, err := f.out.ReadFrom(io.LimitReader(r, f.limit+1))
	f.total += n
	return f.out.Bytes()[:min(n, f.limit)], n > f.limit, err == nil
}

// open returns a reader of the decompressed value. By RFC 9110 deflate has a zlib header, but many producers omit it.
func (f *inflater) open(how compression, value []byte) (_ io.Reader, err error) {
	f.in.Reset(value)
	switch {
	case how == gzipped:
		return &f.gzip, f.gzip.Reset(&f.in)
	case f.zlib == nil:
		f.zlib, err = zlib.NewReader(&f.in)
	default:
		err = f.zlib.(zlib.Resetter).Reset(&f.in, nil)
	}
	if !errors.Is(err, zlib.ErrHeader) {
		return f.zlib, err
	}
	f.in.Reset(value)
	if f.bare == nil {
		f.bare = flate.NewReader(&f.in)
	}
	return f.bare, f.bare.(flate.Resetter).Reset(&f.in, nil)
}
