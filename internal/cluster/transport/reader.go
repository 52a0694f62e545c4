package transport

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math"
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// reader reassembles frames into messages.
type reader struct {
	in      *bufio.Reader
	partial map[uint32]partial // by stream
	held    int                // bytes of memory that incomplete messages hold
}

// partial holds the frames of an incomplete message. They are joined after the last frame, so
// memory is allocated only as data arrives and the bytes are copied once.
type partial struct {
	frames [][]byte // buffers from frameBuffers
	size   int
}

var frameBuffers = sync.Pool{New: func() any { return new([maxFrame]byte) }}

func newReader(in io.Reader) *reader {
	return &reader{in: bufio.NewReaderSize(in, plainBuffer), partial: map[uint32]partial{}}
}

// next returns the next whole message, which belongs to the caller.
func (r *reader) next() (kind byte, body []byte, err error) {
	for {
		if kind, err = r.in.ReadByte(); err != nil || kind == framePong || kind == frameBeat {
			return kind, nil, err
		}
		stream, err := readNumber(r.in, math.MaxUint32)
		if err != nil {
			return 0, nil, err
		}
		n, err := readNumber(r.in, maxFrame)
		if err != nil {
			return 0, nil, err
		}
		id := uint32(stream)
		m := r.partial[id]
		if kind > frameMore || m.size+int(n) > maxMessage || r.held+maxFrame > maxPartial {
			return 0, nil, fmt.Errorf("%w: a frame of kind %d, %d bytes after %d", codec.ErrMalformed, kind, n, m.size)
		}
		if kind == frameEnd && m.frames == nil {
			body = make([]byte, n)
			_, err = io.ReadFull(r.in, body)
			return kind, body, err
		}
		frame := frameBuffers.Get().(*[maxFrame]byte)[:n]
		if _, err := io.ReadFull(r.in, frame); err != nil {
			return 0, nil, err
		}
		m.frames, m.size = append(m.frames, frame), m.size+len(frame)
		r.held += maxFrame
		if kind == frameEnd {
			delete(r.partial, id)
			return kind, r.join(m.frames), nil
		}
		r.partial[id] = m
	}
}

// join returns a copy of the frames' bytes, and gives their buffers back.
func (r *reader) join(frames [][]byte) []byte {
	body := bytes.Join(frames, nil)
	for _, f := range frames {
		frameBuffers.Put((*[maxFrame]byte)(f[:maxFrame]))
		r.held -= maxFrame
	}
	return body
}

// readNumber reads an unsigned integer of at most limit.
func readNumber(r io.ByteReader, limit uint64) (v uint64, err error) {
	for shift := 0; shift < 64; shift += 7 {
		b, err := r.ReadByte()
		if err != nil {
			return 0, err
		}
		if v |= uint64(b&0x7f) << shift; b < 0x80 {
			if v > limit {
				break
			}
			return v, nil
		}
	}
	return 0, fmt.Errorf("%w: a number above %d", codec.ErrMalformed, limit)
}
