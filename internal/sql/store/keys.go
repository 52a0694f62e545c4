package store

import (
	"bytes"
	"encoding/binary"
)

// The first byte of a changelog key is one of these kinds plus the number of the key space.
const (
	kindSpace  = 0 * Spaces // the key follows
	kindBucket = 1 * Spaces // the bucket's time and the key follow
	kindExpiry = 2 * Spaces // nothing follows; the value is the time before which buckets have expired

	timeBytes = 8
)

// AppendTime appends a time, or any other number, as 8 bytes that sort as the numbers do.
func AppendTime(dst []byte, time int64) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(time)^1<<63)
}

// ReadTime reads what AppendTime wrote at the start of src, which must have at least 8 bytes.
func ReadTime(src []byte) int64 { return int64(binary.BigEndian.Uint64(src) ^ 1<<63) }

// splitKey returns the kind, the number of the key space, the bucket's time and the operator's
// key of a changelog key. The kind is negative if the key is malformed.
func splitKey(logged []byte) (kind, number int, time int64, key []byte) {
	if len(logged) == 0 {
		return -1, 0, 0, nil
	}
	number = int(logged[0]) % Spaces
	kind = int(logged[0]) - number
	switch {
	case kind == kindSpace, kind == kindExpiry && len(logged) == 1:
		return kind, number, 0, logged[1:]
	case kind == kindBucket && len(logged) > timeBytes:
		return kind, number, ReadTime(logged[1:]), logged[1+timeBytes:]
	}
	return -1, 0, 0, nil
}

func bucketPrefix(number int, time int64) []byte {
	return AppendTime([]byte{byte(kindBucket + number)}, time)
}

// PrefixEnd returns the lowest key above all keys that start with prefix, or nil if there is none.
func PrefixEnd(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			end := bytes.Clone(prefix[:i+1])
			end[i]++
			return end
		}
	}
	return nil
}

// successor sets dst to the lowest key above key.
func successor(dst, key []byte) []byte { return append(append(dst[:0], key...), 0) }
