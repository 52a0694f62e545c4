package store

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/record"
)

// This file lets a repair read the intact batches on both sides of a damaged one; see
// Result.Salvage.

// DamagedBatch holds the header fields of a batch that fails its checksum. Base is reliable;
// the other fields may be damaged.
type DamagedBatch struct {
	Base, Last record.Offset
	Size       int // in bytes
	CRC        uint32
}

// Matches reports whether an intact batch is the one that was stored before the damage.
func (d DamagedBatch) Matches(batch []byte) bool {
	h, err := record.ParseHeader(batch)
	return err == nil && d == DamagedBatch{h.BaseOffset, h.LastOffset(), len(batch), h.CRC}
}

// endsAt reports whether a read that hit err should succeed with the batches read so far,
// instead of failing.
func (w *walker) endsAt(err error) bool {
	return w.next > w.from && (errors.Is(err, ErrOnDisk) || w.dst.Salvage && errors.Is(err, ErrDamaged))
}

// skipDamage skips from a damaged batch of a run, at file position pos and offset base, to the
// first wanted batch. It returns that batch's position and offset. Offsets are not stored but
// computed from the batch headers, and the damaged header cannot be trusted. The result is
// therefore accepted only if all batches from there on are intact and end exactly at the run's
// last offset.
func (w *walker) skipDamage(r *located, pos int64, base record.Offset) (int64, record.Offset, bool) {
	rest := make([]byte, int64(r.Pos)+int64(r.Len)-pos)
	if w.s.readFile(r.f, rest, pos) != nil {
		return 0, 0, false
	}
	for base < w.from {
		n, last, err := batchAt(rest, base)
		if err != nil || n > len(rest) {
			return 0, 0, false
		}
		rest, pos, base = rest[n:], pos+int64(n), last+1
	}
	return pos, base, base == w.from && verifyRun(&Run{Base: base, Last: r.Last}, rest) == nil
}
