package shard

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// MaxLetters bounds the dead letters of one move.
const MaxLetters = 256

// Letter is a dead letter in transit to partitions. Number is its sequence number at the
// source; a partition accepts it only if that is above the last one from that source.
type Letter struct {
	Number uint64
	Record record.Record
	To     []*Partition
	// AtLeastOnce forbids settling the source's record unless a target has appended the dead letter.
	AtLeastOnce bool
}

// MayFollow reports whether l may be sent in one transfer with an earlier dead letter. An at-least-once letter
// that finds its targets deleted is routed again, and the new target would discard it if it had accepted
// a later one. So the letters of such a transfer all have the same targets.
func (l *Letter) MayFollow(earlier *Letter) bool {
	return !l.AtLeastOnce && !earlier.AtLeastOnce || slices.Equal(l.To, earlier.To)
}
