package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// reader gives windows of a file, reading ahead in large pieces.
type reader struct {
	f    io.ReaderAt
	size int // how much to read at once
	buf  []byte
	base int64
}

// bytes returns n bytes at offset off, fewer at the end of the file. They are
// valid until the next call.
func (r *reader) bytes(off int64, n int) ([]byte, error) {
	if off < r.base || off+int64(n) > r.base+int64(len(r.buf)) {
		if err := r.fill(off, n); err != nil {
			return nil, err
		}
	}
	from := off - r.base
	return r.buf[from:min(from+int64(n), int64(len(r.buf)))], nil
}

// window returns the buffered bytes from offset off: at least headerSize, except at the end of
// the file.
func (r *reader) window(off int64) ([]byte, error) {
	if off < r.base || off+headerSize > r.base+int64(len(r.buf)) {
		if err := r.fill(off, r.size); err != nil {
			return nil, err
		}
	}
	return r.buf[off-r.base:], nil
}

func (r *reader) fill(off int64, n int) error {
	if want := max(n, r.size); cap(r.buf) < want {
		r.buf = make([]byte, want)
	}
	got, err := r.f.ReadAt(r.buf[:cap(r.buf)], off)
	r.buf, r.base = r.buf[:got], off
	if err == io.EOF {
		err = nil
	}
	return err
}

// scan reads one file frame by frame and classifies a bad frame as damage or a torn tail.
type scan struct {
	r    reader
	path string
	h    fileHeader
	next uint64 // first sequence number of the next file; 0 for the newest file
	// The callback scan.survives, if set, reports whether the scan may continue after a frame
	// with a damaged body.
	survives func(h *header, damage *CorruptionError) bool

	off      int64  // offset of the next frame; after the scan, the end of the log
	sequence uint64 // sequence number of the next frame
	chain    uint32
	proof    uint64  // the largest durable sequence recorded in a frame
	tail     []int64 // offsets of the frames after s.proof, which may not be durable
	torn     int64   // frames of a torn tail begin before this offset
	max      []GroupIndex
}

func newScan(f io.ReaderAt, path string, h fileHeader, next uint64) *scan {
	return &scan{
		r: reader{f: f, size: int(min(readAhead, h.size))}, path: path, h: h, next: next,
		off: headerSize, sequence: h.first, chain: h.salt,
	}
}

// errBad describes why there is no valid frame at an offset.
type errBad string

const badBody = "the body's checksum is wrong"

func (e errBad) Error() string { return string(e) }

// run visits all frames of the file.
func (s *scan) run(visit func(pos Position, f *Frame) error) error {
	for s.next == 0 || s.sequence < s.next {
		h, body, err := s.frame()
		if bad, ok := errors.AsType[errBad](err); ok {
			return s.judge(string(bad))
		}
		if err != nil {
			return fmt.Errorf("read wal file %d at offset %d: %w", s.h.num, s.off, err)
		}
		if h.kind == KindSeal { // reached in the newest file only
			return s.unsealed()
		}
		s.proof, s.tail = max(s.proof, h.durable), append(s.tail, s.off)
		if after := s.sequence - min(s.proof, s.sequence); after < uint64(len(s.tail)) {
			s.tail = s.tail[:copy(s.tail, s.tail[uint64(len(s.tail))-after:])]
		}
		at := Position{s.h.num, s.off + headerSize, s.chain}
		s.off += FrameSize(len(body))
		s.sequence++
		s.chain = h.chain
		if h.kind == KindMark {
			continue
		}
		f := Frame{Kind: h.kind, EntryKind: h.entryKind, Group: h.group, Index: h.index, Term: h.term, Body: body}
		if f.Kind == KindEntry {
			s.max = raise(s.max, &f)
		}
		if err := visit(at, &f); err != nil {
			return err
		}
	}
	return nil
}

// unproven returns the offset from which the frames are not known to be durable.
func (s *scan) unproven() int64 {
	if len(s.tail) == 0 {
		return s.off
	}
	return s.tail[0]
}

// unsealed returns the error for a seal frame in the newest file, which proves that a later
// file is missing.
func (s *scan) unsealed() error {
	return &CorruptionError{
		File: s.h.num, Path: s.path, Offset: s.off, Hint: hintDamage,
		Reason: fmt.Sprintf("it is not the newest file: file %d, which followed it, is missing", s.h.num+1),
	}
}

// frame reads the frame at s.off. The error is errBad unless reading failed.
func (s *scan) frame() (header, []byte, error) {
	b, err := s.r.bytes(s.off, headerSize)
	if err != nil {
		return header{}, nil, err
	}
	h, ok := s.decode(b)
	switch {
	case !ok:
		return h, nil, errBad("there is no frame header")
	case h.sequence != s.sequence:
		return h, nil, errBad(fmt.Sprintf("frame %d is where frame %d belongs", h.sequence, s.sequence))
	case h.kind < KindEntry || h.kind > KindSeal:
		return h, nil, errBad(fmt.Sprintf("the frame is of the unknown kind %d", h.kind))
	case int64(h.length) > s.h.size-s.off-headerSize:
		return h, nil, errBad(fmt.Sprintf("a body of %d bytes does not fit in the file", h.length))
	}
	body, err := s.r.bytes(s.off+headerSize, int(h.length))
	if err != nil {
		return h, nil, err
	}
	whole := len(body) == int(h.length)
	if whole && checksum(s.chain, body) == h.chain {
		return h, body, nil
	}
	damage := &CorruptionError{File: s.h.num, Path: s.path, Offset: s.off, Reason: badBody, Hint: hintDamage}
	if whole && s.survives != nil && s.survives(&h, damage) {
		return h, body, nil
	}
	return h, nil, errBad(badBody)
}

// decode parses a header, rejecting stale ones from the file's previous use.
func (s *scan) decode(b []byte) (header, bool) {
	h, ok := decodeHeader(b, s.h.salt)
	return h, ok && h.log == s.h.log && h.file == s.h.num
}

// judge decides whether the bad frame at s.off is damage or an unacknowledged torn tail. It is
// damage if the frame is known to have been durable: it is part of the file's head, there is a
// next file, or a later frame records it as durable. Later frames are found by searching for
// their salted headers, so the bytes in between may be arbitrary.
func (s *scan) judge(reason string) error {
	damage := func(proof string, args ...any) error {
		return &CorruptionError{
			File: s.h.num, Path: s.path, Offset: s.off, Hint: hintDamage,
			Reason: fmt.Sprintf("%s, but frame %d was durable: %s", reason, s.sequence, fmt.Sprintf(proof, args...)),
		}
	}
	switch {
	case s.sequence < s.h.first+uint64(s.h.heads):
		return damage("it belongs to the head of the file")
	case s.next > 0:
		return damage("the next file begins with frame %d", s.next)
	}
	return s.ahead(s.off, func(at int64, h header) error {
		if h.sequence < s.sequence {
			return nil
		}
		if h.durable >= s.sequence {
			return damage("frame %d at offset %d says so", h.sequence, at)
		}
		s.torn = at + headerSize
		return nil
	})
}

// ahead calls the callback for every frame header between offset off and the end of the file.
func (s *scan) ahead(off int64, found func(at int64, h header) error) error {
	for {
		b, err := s.r.window(off)
		if err != nil {
			return fmt.Errorf("look ahead in wal file %d: %w", s.h.num, err)
		}
		if len(b) < headerSize {
			return nil
		}
		i := bytes.Index(b, frameMagic[:])
		if i < 0 { // the magic may straddle the end of the window
			off += int64(len(b) - len(frameMagic) + 1)
			continue
		}
		off += int64(i)
		if len(b)-i < headerSize {
			continue
		}
		if h, ok := s.decode(b[i:]); ok {
			if err := found(off, h); err != nil {
				return err
			}
		}
		off++
	}
}
