package kafkaconfig

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// AppendPairs appends the encoding that ReadPairs reads.
func AppendPairs(dst []byte, config []Pair) []byte {
	dst = codec.AppendUvarint(dst, uint(len(config)))
	for _, c := range config {
		dst = codec.AppendBytes(codec.AppendBytes(dst, c.Name), c.Value)
	}
	return dst
}

// ReadPairs reads settings without validating them.
func ReadPairs(r *codec.Reader) []Pair {
	config := make([]Pair, r.Count(math.MaxInt32, 2))
	for i := range config {
		config[i] = Pair{r.String(math.MaxInt32), r.String(math.MaxInt32)}
	}
	return config
}

// AppendChanges appends the encoding that ReadChanges reads.
func AppendChanges(dst []byte, changes []Change) []byte {
	dst = codec.AppendUvarint(dst, uint(len(changes)))
	for _, c := range changes {
		dst = codec.AppendBytes(codec.AppendBytes(append(dst, byte(c.Op)), c.Name), c.Value)
	}
	return dst
}

// ReadChanges reads changes without validating them.
func ReadChanges(r *codec.Reader) []Change {
	changes := make([]Change, r.Count(math.MaxInt32, 3))
	for i := range changes {
		changes[i] = Change{Op(r.Byte()), r.String(math.MaxInt32), r.String(math.MaxInt32)}
	}
	return changes
}
