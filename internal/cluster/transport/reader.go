package transport

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math"
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/replica"
)

// reader reassembles frames into messages.
type reader struct {
	in      *bufio.Reader
	partial map[uint32]partial // by stream
	held    int                // bytes of memory that incomplete messages hold
	// pools is set if the messages are Raft's appends, whose large entries go into pooled memory.
	pools bool
}

// partial holds the frames of an incomplete message. They are joined after the last frame, so
// memory is allocated only as data arrives and the bytes are copied once.
type partial struct {
	frames [][]byte // buffers from frameBuffers
	size   int
	// whole is used instead of frames if the size of the message is known.
	whole *replica.Buffer
}

// incoming is a whole message, or only the kind of a frame without a body.
type incoming struct {
	kind   byte
	body   []byte
	buffer *replica.Buffer // holds the body, if it is pooled
}

var frameBuffers = sync.Pool{New: func() any { return new([maxFrame]byte) }}

func newReader(in io.Reader) *reader {
	return &reader{in: bufio.NewReaderSize(in, plainBuffer), partial: map[uint32]partial{}}
}

// next returns the next whole message, which belongs to the caller.
func (r *reader) next() (incoming, error) {
	for {
		kind, err := r.in.ReadByte()
		if err != nil || kind == framePong || kind == frameBeat {
			return incoming{kind: kind}, err
		}
		stream, err := readNumber(r.in, math.MaxUint32)
		if err != nil {
			return incoming{}, err
		}
		n, err := readNumber(r.in, maxFrame)
		if err != nil {
			return incoming{}, err
		}
		if whole, err := r.frame(kind, uint32(stream), int(n)); err != nil || kind == frameEnd {
			return whole, err
		}
	}
}

// frame reads the n bytes of a frame. After the last frame of a message it returns the message.
func (r *reader) frame(kind byte, id uint32, n int) (whole incoming, err error) {
	m, begun := r.partial[id]
	if !begun {
		m.whole = r.pooled(n)
	}
	misfits := m.whole != nil && (m.size+n > len(m.whole.B) || kind == frameEnd && m.size+n < len(m.whole.B))
	if kind > frameMore || m.size+n > maxMessage || r.held+maxFrame > maxPartial || misfits {
		return whole, fmt.Errorf("%w: a frame of kind %d, %d bytes after %d", codec.ErrMalformed, kind, n, m.size)
	}
	var into []byte
	switch {
	case m.whole != nil:
		into = m.whole.B[m.size : m.size+n]
	case kind == frameEnd && !begun:
		into = make([]byte, n)
	default:
		into = frameBuffers.Get().(*[maxFrame]byte)[:n]
		m.frames, r.held = append(m.frames, into), r.held+maxFrame
	}
	if _, err := io.ReadFull(r.in, into); err != nil {
		return whole, err
	}
	m.size += n
	if kind == frameMore {
		r.partial[id] = m
		return whole, nil
	}
	delete(r.partial, id)
	switch {
	case m.whole != nil:
		r.held -= len(m.whole.B)
		return incoming{kind, m.whole.B, m.whole}, nil
	case begun:
		into = r.join(m.frames)
	}
	return incoming{kind: kind, body: into}, nil
}

// pooled returns the memory for a message whose first frame has n bytes, or nil if it is not pooled.
func (r *reader) pooled(n int) *replica.Buffer {
	if !r.pools || n < leastPooled {
		return nil
	}
	head, _ := r.in.Peek(peekedBytes) // the next read repeats an error
	size := entrySize(head)
	if size == 0 || size > replica.MaxBuffer {
		return nil
	}
	r.held += size
	return replica.NewBuffer(size)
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
		v |= uint64(b&0x7f) << shift
		if b < 0x80 {
			if v > limit {
				break
			}
			return v, nil
		}
	}
	return 0, fmt.Errorf("%w: a number above %d", codec.ErrMalformed, limit)
}
