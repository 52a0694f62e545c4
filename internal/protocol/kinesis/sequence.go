package kinesis

import (
	"math"
	"math/bits"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// The most digits that Amazon's API model allows in a hash key and a sequence number.
const (
	hashKeyDigits  = 39
	sequenceDigits = 129
)

// wide is an unsigned number of 192 bits, the highest word first. Package big would
// allocate for every record.
type wide [3]uint64

// parseWide reads decimal digits; ok is false if they are too many.
func parseWide(digits []byte) (n wide, ok bool) {
	for _, d := range digits {
		carry := uint64(d - '0')
		for i := len(n) - 1; i >= 0; i-- {
			high, low := bits.Mul64(n[i], 10)
			n[i], carry = bits.Add64(low, carry, 0)
			carry += high
		}
		if carry != 0 {
			return n, false
		}
	}
	return n, true
}

// appendTo appends the number in decimal.
func (n wide) appendTo(dst []byte) []byte {
	if n[0]|n[1] == 0 {
		return strconv.AppendUint(dst, n[2], 10)
	}
	const chunk = 1e18
	var rest uint64
	for i := range n {
		n[i], rest = bits.Div64(rest, n[i], chunk)
	}
	// To keep the remainder's leading zeros, the remainder is printed with a 1 in front. That 1
	// overwrites the previous digit, which is restored afterwards.
	dst = n.appendTo(dst)
	at := len(dst) - 1
	digit := dst[at]
	dst = strconv.AppendUint(dst[:at], chunk+rest, 10)
	dst[at] = digit
	return dst
}

func parseHashKey(digits []byte) (k topic.HashKey, ok bool) {
	n, ok := parseWide(digits)
	return topic.HashKey{High: n[1], Low: n[2]}, ok && n[0] == 0
}

func formatHashKey(k topic.HashKey) string { return string(wide{0, k.High, k.Low}.appendTo(nil)) }

const shardPrefix = "shardId-"

func appendShardID(dst []byte, number int32) []byte {
	dst = append(dst, shardPrefix+"000000000000"...)
	for i := len(dst) - 1; number > 0; i, number = i-1, number/10 {
		dst[i] += byte(number % 10)
	}
	return dst
}

func shardID(number int32) string { return string(appendShardID(nil, number)) }

// parseShardID reads the number after the hyphen, which is all that Amazon looks at.
func parseShardID(id string) (number int32, ok bool) {
	n, err := strconv.ParseUint(id[strings.IndexByte(id, '-')+1:], 10, 31)
	return int32(n), err == nil
}

// sequence is a decoded sequence number. The encoding has Amazon's layout, 56 decimal digits,
// so that it also sorts as a string (docs/format/kinesis.md).
type sequence struct {
	opened int64 // topic.KinesisShard.Second
	// index is the offset of the record plus 1; 0 begins a shard, endIndex ends it.
	index record.Offset
	// behind marks the position just after that record, rather than the record itself.
	behind bool
	// recoveries is cursor.recoveries, if behind is set. It is encoded up to lastRecovery.
	recoveries uint32
	second     int64 // when the record arrived, in s since the Unix epoch
	shard      int32
}

const (
	endIndex        = math.MaxInt64
	sequenceVersion = 2
	secondMask      = 1<<36 - 1
	lastRecovery    = 254
)

// sequenceAt returns the sequence number with an index in a shard.
func sequenceAt(s *topic.KinesisShard, index record.Offset, at record.LogTime) sequence {
	return sequence{opened: s.Second, index: index, second: int64(at) / 1000, shard: s.Number}
}

func (q sequence) wide() wide {
	index, second, shard := uint64(q.index), uint64(q.second)&secondMask, uint64(q.shard)
	n := wide{
		sequenceVersion<<56 | uint64(q.opened)<<20 | shard&15<<16 | index>>48,
		index<<16 | second>>28,
		second<<36 | shard<<4 | sequenceVersion,
	}
	if q.behind {
		n[1] |= uint64(1+min(q.recoveries, lastRecovery)) << 8
	}
	return n
}

// String returns the sequence number.
func (q sequence) String() string { return string(q.wide().appendTo(nil)) }

// parseSequence reads decimal digits; ok is false if they are no sequence number.
func parseSequence(digits []byte) (q sequence, ok bool) {
	n, ok := parseWide(digits)
	q = sequence{
		opened: int64(n[0] >> 20 & secondMask), index: record.Offset(n[0]<<48 | n[1]>>16), behind: n[1]>>8&0xff != 0,
		second: int64(n[1]&0xff<<28 | n[2]>>36), shard: int32(n[2] >> 4),
	}
	if q.behind {
		q.recoveries = uint32(n[1]>>8&0xff) - 1
	}
	return q, ok && n[0]>>56 == sequenceVersion && n[2]&15 == sequenceVersion && q.index >= 0 && q.shard >= 0
}
