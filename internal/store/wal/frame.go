package wal

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
)

// FileNum numbers the WAL's files consecutively from 1. A number is never reused, although a
// file's disk blocks are.
type FileNum uint64

// Position locates the first byte of a frame's body.
type Position struct {
	File   FileNum
	Offset int64
	// Seed is the file's running checksum before this frame. Position.Body needs it to verify
	// the body.
	Seed uint32
}

// Body returns the body of a frame, and reports whether its checksum matches. The argument is
// the whole frame, whose header starts FrameSize(0) bytes before p.
func (p Position) Body(frame []byte) ([]byte, bool) {
	if len(frame) < headerSize {
		return nil, false
	}
	body := frame[headerSize:]
	return body, checksum(p.Seed, body) == binary.LittleEndian.Uint32(frame[60:])
}

// Kind is the type of a frame.
type Kind uint8

const (
	// KindEntry is a Raft log entry. It discards every earlier entry of its
	// group with an index at or above its own.
	KindEntry Kind = 1
	// KindHardState is a group's vote and term, which the WAL does not interpret. Its Index is
	// the first index of the group's log, and is not interpreted either. The WAL repeats each
	// group's last hard state at the head of every file. A hard state with an empty body makes
	// the WAL forget the group.
	KindHardState Kind = 2
	// KindMark is a durability mark: a frame that only records the sequence number up to which
	// frames are durable. Its body, if any, is filler. It is internal to the WAL.
	KindMark Kind = 3
	// KindSeal ends a file and proves that the next one existed. It is internal to the WAL.
	KindSeal Kind = 4
)

func (k Kind) String() string {
	switch k {
	case KindEntry:
		return "entry"
	case KindHardState:
		return "hardstate"
	case KindMark:
		return "mark"
	case KindSeal:
		return "seal"
	}
	return "unknown"
}

// Frame is one WAL record. The caller owns the body and must not change it between
// Append and Done.
type Frame struct {
	Kind      Kind
	EntryKind uint8 // not interpreted
	Group     record.ShardID
	Index     record.Index
	Term      record.Term
	Body      []byte
	// Splices are parts of the body in separate buffers, ordered by At. They must not
	// change between Append and Done either. Only entries may have splices.
	Splices []Splice

	// Chunk is the cache chunk that contains the body at its Position. The WAL sets it before
	// calling Done. To use the chunk after Done returns, call Chunk.Hold.
	Chunk *cache.Chunk

	sum uint32 // checksum of Body, if it has at least sumAhead bytes and no splices
}

// Splice is a part of a body, to be inserted before byte At of Frame.Body.
type Splice struct {
	At    int
	Bytes []byte
	Sum   uint32 // CRC32C of Splice.Bytes, with seed 0
}

// Spliced returns the size of a body with its splices, in bytes.
func Spliced(body []byte, splices []Splice) int {
	n := len(body)
	for i := range splices {
		n += len(splices[i].Bytes)
	}
	return n
}

// Join appends a body to dst, with its splices in their places.
func Join(dst, body []byte, splices []Splice) []byte {
	at := 0
	for i := range splices {
		s := &splices[i]
		dst = append(append(dst, body[at:s.At]...), s.Bytes...)
		at = s.At
	}
	return append(dst, body[at:]...)
}

// size returns the size of the body, including its splices.
func (f *Frame) size() int { return Spliced(f.Body, f.Splices) }

// FrameSize returns the bytes that a body of n bytes takes in a file.
func FrameSize(n int) int64 { return headerSize + int64(n) }

// headerSize is the size of a frame's header, and of a file's.
const headerSize = 64

// frameMagic begins every frame. Its first byte is not zero and is rare in text, which keeps
// the search for the next frame after a bad one fast.
var frameMagic = [4]byte{0xF5, 'P', 'L', 'W'}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum continues a CRC32C over p. A file's salt is the initial value of both the header
// checksums and the body checksums.
func checksum(crc uint32, p []byte) uint32 { return crc32.Update(crc, castagnoli, p) }

// header precedes a frame's body. docs/format/wal.md shows its layout.
type header struct {
	log       uint16
	kind      Kind
	entryKind uint8
	length    uint32 // of the body
	file      FileNum
	sequence  uint64 // the frame's number in the WAL, from 1
	durable   uint64 // the largest sequence known to be durable when this was written
	index     record.Index
	term      record.Term
	group     record.ShardID
	chain     uint32 // CRC32C of all bodies of the file up to and including this one
}

func (h *header) encode(dst *[headerSize]byte, salt uint32) {
	le := binary.LittleEndian
	copy(dst[0:4], frameMagic[:])
	le.PutUint16(dst[8:], h.log)
	dst[10], dst[11] = byte(h.kind), h.entryKind
	le.PutUint32(dst[12:], h.length)
	le.PutUint64(dst[16:], uint64(h.file))
	le.PutUint64(dst[24:], h.sequence)
	le.PutUint64(dst[32:], h.durable)
	le.PutUint64(dst[40:], uint64(h.index))
	le.PutUint64(dst[48:], uint64(h.term))
	le.PutUint32(dst[56:], uint32(h.group))
	le.PutUint32(dst[60:], h.chain)
	le.PutUint32(dst[4:], checksum(salt, dst[8:]))
}

// decodeHeader decodes the header at the start of b, and reports whether it is valid and was
// written with this salt.
func decodeHeader(b []byte, salt uint32) (h header, ok bool) {
	le := binary.LittleEndian
	if len(b) < headerSize || !bytes.Equal(b[:4], frameMagic[:]) || le.Uint32(b[4:]) != checksum(salt, b[8:headerSize]) {
		return header{}, false
	}
	return header{
		log:       le.Uint16(b[8:]),
		kind:      Kind(b[10]),
		entryKind: b[11],
		length:    le.Uint32(b[12:]),
		file:      FileNum(le.Uint64(b[16:])),
		sequence:  le.Uint64(b[24:]),
		durable:   le.Uint64(b[32:]),
		index:     record.Index(le.Uint64(b[40:])),
		term:      record.Term(le.Uint64(b[48:])),
		group:     record.ShardID(le.Uint32(b[56:])),
		chain:     le.Uint32(b[60:]),
	}, true
}
