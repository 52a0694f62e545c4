package aws

import (
	"math"
	"strconv"
)

// Timestamp is a time in milliseconds since the Unix epoch. JSON encodes it as fractional
// seconds, CBOR as milliseconds. No Query service here uses timestamps.
type Timestamp int64

// millisOf converts seconds; ok is false if they are out of range or not a number.
func millisOf(seconds float64) (ms int64, ok bool) {
	if math.IsNaN(seconds) || math.Abs(seconds) > 1e15 {
		return 0, false
	}
	return int64(math.Round(seconds * 1000)), true
}

func (r *jsonReader) timestamp() int64 {
	if c := r.peek(); c != '-' && (c < '0' || c > '9') {
		r.mismatch("milliseconds since epoch")
		return 0
	}
	word := r.word()
	seconds, err := strconv.ParseFloat(word, 64)
	ms, ok := millisOf(seconds)
	if err != nil || !ok {
		r.fail("%.40q is not a time", word)
	}
	return ms
}

// appendSeconds appends milliseconds as seconds with three decimals.
func appendSeconds(dst []byte, ms int64) []byte {
	n := uint64(ms)
	if ms < 0 {
		dst, n = append(dst, '-'), -n
	}
	return append(strconv.AppendUint(dst, n/1000, 10), '.', byte('0'+n/100%10), byte('0'+n/10%10), byte('0'+n%10))
}
