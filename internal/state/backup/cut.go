package backup

import (
	"cmp"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Base describes a copy of a group's checkpoint and of its untiered records.
type Base struct {
	// ID is random, and part of the objects' keys. It is 0 if there is no base.
	ID uint64
	// Index, Term and Time are those of the last entry in the checkpoint.
	Index record.Index
	Term  record.Term
	Time  record.LogTime
	// Created is the wall time at which the copy began, in milliseconds since the Unix epoch.
	Created int64
	// ValidFrom is the index that was applied when the copy ended. Records that entries up to
	// there have deleted may be missing, so a restore must replay at least that far.
	ValidFrom record.Index
	// Objects is the number of objects, and Bytes their total size.
	Objects uint32
	Bytes   uint64
	// KeyID identifies the key that encrypts the base and the log after it; 0 if there is none.
	KeyID uint64
}

// Position is one group's part of a cut: an index, and the objects that lead to it.
// Base.ValidFrom <= Index <= LogEnd.
type Position struct {
	Group record.ShardID
	// Index is the last entry in the cut, and Term the term of its leader at that moment.
	Index record.Index
	Term  record.Term
	Base  Base
	// LogID is the id of the newest log object, which names its predecessor, and LogEnd is its
	// last index. Without such an object, LogID is 0 and LogEnd is Base.Index.
	LogID  uint64
	LogEnd record.Index
	// LogBytes is about how much log has been uploaded since the base.
	LogBytes uint64
}

// CutID identifies a cut. Sequence counts the cuts, and Random tells apart the cuts of two
// clusters that have started from the same data.
type CutID struct{ Sequence, Random uint64 }

// Cut is a moment at which the logs of all groups ended at known indexes.
type Cut struct {
	CutID
	// Time is the wall time of that moment, in milliseconds since the Unix epoch.
	Time int64
	// Positions has one element per group, ordered by group.
	Positions []Position
}

// Position returns a group's position, or the zero value if the cut does not have the group.
func (c *Cut) Position(g record.ShardID) Position {
	if i, ok := slices.BinarySearchFunc(c.Positions, g, func(p Position, g record.ShardID) int { return cmp.Compare(p.Group, g) }); ok {
		return c.Positions[i]
	}
	return Position{}
}

// AppendTo appends the encoded cut, to be read by ReadCut.
func (c *Cut) AppendTo(dst []byte) []byte {
	return AppendPositions(codec.AppendVarint(c.CutID.appendTo(dst), c.Time), c.Positions)
}

// ReadCut decodes a cut. Errors are left in r.
func ReadCut(r *codec.Reader) Cut { return Cut{readCutID(r), readTime(r), ReadPositions(r)} }

func (id CutID) appendTo(dst []byte) []byte { return appendNumbers(dst, id.Sequence, id.Random) }

func readCutID(r *codec.Reader) CutID { return CutID{readNumber(r), readNumber(r)} }

// AppendPositions appends the encoded positions, to be read by ReadPositions.
func AppendPositions(dst []byte, positions []Position) []byte {
	dst = codec.AppendUvarint(dst, uint(len(positions)))
	for i := range positions {
		p, b := &positions[i], &positions[i].Base
		dst = appendNumbers(dst, uint64(p.Group), uint64(p.Index), uint64(p.Term), b.ID, uint64(b.Index), uint64(b.Term))
		dst = codec.AppendVarint(codec.AppendVarint(dst, b.Time), b.Created)
		dst = appendNumbers(dst, uint64(b.ValidFrom), uint64(b.Objects), b.Bytes, b.KeyID, p.LogID, uint64(p.LogEnd), p.LogBytes)
	}
	return dst
}

// ReadPositions decodes positions. Errors are left in r.
func ReadPositions(r *codec.Reader) (positions []Position) {
	const leastSize = 15
	for range r.Count(maxGroups, leastSize) {
		positions = append(positions, Position{
			Group: readGroup(r), Index: readIndex(r), Term: record.Term(readNumber(r)),
			Base: Base{
				ID: readNumber(r), Index: readIndex(r), Term: record.Term(readNumber(r)), Time: record.LogTime(readTime(r)),
				Created: readTime(r), ValidFrom: readIndex(r), Objects: uint32(r.Uvarint(math.MaxUint32)), Bytes: readNumber(r), KeyID: readNumber(r),
			},
			LogID: readNumber(r), LogEnd: readIndex(r), LogBytes: readNumber(r),
		})
	}
	return positions
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = codec.AppendUvarint(dst, n)
	}
	return dst
}

func appendTimelines(dst []byte, timelines []uint64) []byte {
	return appendNumbers(codec.AppendUvarint(dst, uint(len(timelines))), timelines...)
}

func readTimelines(r *codec.Reader) (timelines []uint64) {
	for range r.Count(maxFormer+1, 1) {
		timelines = append(timelines, readNumber(r))
	}
	return timelines
}

func readNumber(r *codec.Reader) uint64        { return r.Uvarint(math.MaxUint64) }
func readIndex(r *codec.Reader) record.Index   { return record.Index(readNumber(r)) }
func readGroup(r *codec.Reader) record.ShardID { return record.ShardID(r.Uvarint(math.MaxUint32)) }
func readTime(r *codec.Reader) int64           { return r.Varint(math.MinInt64, math.MaxInt64) }
