package segment

import "hash/crc32"

// VerifyIndex reads a whole run index from its file, bypassing the cache, and checks it. It
// returns the offset in the data file at which the last body ends. Errors: *DamageError,
// ErrGone, those of reading.
func (r *Reader) VerifyIndex(x *Index) (dataEnd int64, err error) {
	if _, _, err := r.Open(x.Path, x.Digest); err != nil {
		return 0, err
	}
	head := make([]byte, headerSize)
	if err := r.files.readAt(x.Path, head, 0); err != nil {
		return 0, err
	}
	if _, err := parseHeader(head, indexMagic, x.Path); err != nil {
		return 0, err
	}
	refs, err := r.readTable(x)
	if err != nil {
		return 0, err
	}
	var runs []Run
	for block := range refs {
		if runs, err = r.readBlock(x, refs, block, runs); err != nil {
			return 0, err
		}
		for i := range runs {
			dataEnd = max(dataEnd, int64(runs[i].Pos)+int64(runs[i].Len))
		}
	}
	return dataEnd, nil
}

// Verifier checks a level 1 data file against the checksum in its index. It is given the
// file's bytes in order. It is not safe for concurrent use.
type Verifier struct {
	path string
	x    *Index
	off  int64
	crc  uint32
}

// NewVerifier returns a verifier of the data file at path, whose index is x.
func NewVerifier(path string, x *Index) *Verifier { return &Verifier{path: path, x: x} }

// Size returns the length that the file must have.
func (v *Verifier) Size() int64 { return v.x.DataLen }

// Done reports whether the whole file has been checked.
func (v *Verifier) Done() bool { return v.off >= v.x.DataLen }

// Check takes the file's next bytes. The first call must include the whole header. Errors:
// *DamageError.
func (v *Verifier) Check(b []byte) error {
	if v.off == 0 {
		if _, err := parseHeader(b, dataMagic, v.path); err != nil {
			return err
		}
		b, v.off = b[headerSize:], headerSize
	}
	v.crc, v.off = crc32.Update(v.crc, castagnoli, b), v.off+int64(len(b))
	if v.Done() && v.crc != v.x.DataCRC {
		return damaged(v.path, headerSize, "the checksum over all its records does not match")
	}
	return nil
}
