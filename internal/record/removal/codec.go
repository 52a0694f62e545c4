package removal

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// AppendTo appends the stored form (docs/format/accounting.md).
func (l *Ledger) AppendTo(dst []byte) []byte {
	dst = appendCounts(dst, l.removed)
	dst = codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, l.noMessage), l.redriven), l.undeliverableAt)
	return appendHistory(dst, l.history)
}

// ReadLedger reads what AppendTo wrote.
func ReadLedger(r *codec.Reader) *Ledger {
	return &Ledger{
		removed:         readCounts(r),
		noMessage:       natural(r),
		redriven:        natural(r),
		undeliverableAt: record.LogTime(natural(r)),
		history:         readHistory(r),
	}
}

// AccountFields describes an Account in a message between nodes.
func AccountFields(f *codec.Fields, a *Account) {
	codec.Int(f, &a.Received)
	codec.Int(f, &a.Held)
	codec.Int(f, &a.Acknowledged)
	codec.Value(f, &a.Removed, appendCounts, readCounts)
	codec.Int(f, &a.UndeliverableAt)
	codec.Value(f, &a.History, appendHistory, readHistory)
}

func natural(r *codec.Reader) int64 { return r.Varint(0, math.MaxInt64) }

// ReadReason reads a reason that was stored as one byte.
func ReadReason(r *codec.Reader) Reason {
	why := Reason(r.Byte())
	if !why.Valid() {
		r.Fail("removal reason %d", why)
		return Unknown
	}
	return why
}

// ReadOutcome reads an outcome that was stored as one byte.
func ReadOutcome(r *codec.Reader) Outcome {
	o := Outcome(r.Byte())
	if !o.Valid() {
		r.Fail("removal outcome %d", o)
		return NoOutcome
	}
	return o
}

func appendCounts(dst []byte, counts Counts) []byte {
	dst = codec.AppendUvarint(dst, uint(len(counts)))
	for _, c := range counts {
		dst = codec.AppendVarint(append(dst, byte(c.Reason), byte(c.Outcome)), c.Messages)
	}
	return dst
}

func readCounts(r *codec.Reader) (counts Counts) {
	for range r.Count(int(reasons)*int(outcomes), 3) {
		counts = append(counts, Count{ReadReason(r), ReadOutcome(r), r.Varint(1, math.MaxInt64)})
	}
	return counts
}

func appendHistory(dst []byte, h History) []byte {
	dst = codec.AppendUvarint(codec.AppendVarint(dst, h.CompleteFrom), uint(len(h.Ranges)))
	for _, x := range h.Ranges {
		dst = codec.AppendVarint(codec.AppendVarint(dst, x.First), x.Last-x.First)
		dst = codec.AppendUvarint(append(dst, byte(x.Reason), byte(x.Outcome)), x.Target)
		dst = codec.AppendVarint(codec.AppendVarint(dst, x.Since), x.Until)
	}
	return dst
}

func readHistory(r *codec.Reader) History {
	h := History{CompleteFrom: record.Offset(natural(r))}
	for range r.Count(MaxRanges, 7) {
		first := natural(r)
		h.Ranges = append(h.Ranges, Range{
			First: record.Offset(first), Last: record.Offset(first + r.Varint(0, math.MaxInt64-first)),
			Cause: Cause{ReadReason(r), ReadOutcome(r), record.PartitionID(r.Uvarint(math.MaxUint64))},
			Since: record.LogTime(natural(r)), Until: record.LogTime(natural(r)),
		})
	}
	return h
}
