package wal

import "fmt"

// Verifier checks one file against its checksums. It is given the file's bytes in order,
// in pieces of any size, so that neither a file nor a frame has to fit into memory. It is
// not safe for concurrent use.
type Verifier struct {
	path string
	log  uint16
	num  FileNum
	end  int64

	file     fileHeader
	off      int64  // bytes consumed
	head     []byte // the incomplete header
	frameAt  int64  // where the current frame begins
	left     int64  // bytes of the current frame's body that are still to come
	sequence uint64 // of the next frame
	chain    uint32
	want     uint32 // expected running checksum at the end of the current frame
}

// NewVerifier returns a verifier of the frames of file n that begin before offset end.
// They must have been durable.
func (l *Log) NewVerifier(n FileNum, end int64) *Verifier {
	return &Verifier{path: l.path(n), log: l.o.LogID, num: n, end: max(end, headerSize)}
}

// Size returns the file length stated in the file's header, or 0 until the header has been
// checked.
func (v *Verifier) Size() int64 { return v.file.size }

// Done reports whether all frames have been checked.
func (v *Verifier) Done() bool { return v.off >= v.end && len(v.head) == 0 && v.left == 0 }

// Check takes the file's next bytes and ignores those after the last frame. The only error
// is *CorruptionError.
func (v *Verifier) Check(b []byte) error {
	for len(b) > 0 && !v.Done() {
		var n int
		if v.left > 0 {
			n = int(min(v.left, int64(len(b))))
			v.chain, v.left = checksum(v.chain, b[:n]), v.left-int64(n)
		} else {
			n = min(headerSize-len(v.head), len(b))
			v.head = append(v.head, b[:n]...)
		}
		b, v.off = b[n:], v.off+int64(n)
		reason := ""
		if len(v.head) == headerSize {
			reason = v.header()
			v.head = v.head[:0]
		}
		if reason == "" && v.left == 0 && v.chain != v.want {
			reason = badBody
		}
		if reason != "" {
			return &CorruptionError{File: v.num, Path: v.path, Offset: v.frameAt, Reason: reason, Hint: hintDamage}
		}
	}
	return nil
}

// header checks the complete header in v.head, and returns the reason why it is invalid, or "".
func (v *Verifier) header() (reason string) {
	v.frameAt = v.off - headerSize
	if v.frameAt == 0 {
		v.file, reason = decodeFileHeader(v.head)
		if reason != "" {
			return reason
		}
		v.sequence, v.chain, v.want = v.file.first, v.file.salt, v.file.salt
		return v.file.check(v.log, v.num)
	}
	h, ok := decodeHeader(v.head, v.file.salt)
	switch {
	case !ok || h.log != v.log || h.file != v.num:
		return "there is no frame header"
	case h.sequence != v.sequence:
		return fmt.Sprintf("frame %d is where frame %d belongs", h.sequence, v.sequence)
	}
	v.sequence++
	v.left, v.want = int64(h.length), h.chain
	return ""
}

// Seal ends file n early if it is still the active one, so that it can be freed sooner. It
// waits for the commits in progress. Errors: ErrNoSpace, ErrLogDead, ErrClosed.
func (l *Log) Seal(n FileNum) error {
	l.lockIdle()
	defer l.flushMu.Unlock()
	if err := l.Err(); err != nil || l.w.num != n {
		return err
	}
	if err := l.provide(1, l.o.FileSize, false); err != nil {
		return err
	}
	if err := l.rotate(l.o.FileSize); err != nil {
		return l.die(err)
	}
	return l.commit(false)
}
