package shard

import "github.com/polylog-mq/polylog/internal/record"

// MaxLetters bounds the dead letters of one move.
const MaxLetters = 256

// Letter is a dead letter on its way to partitions. Number counts the letters of its
// source; a partition takes a number only if it is above the last one from there.
type Letter struct {
	Number uint64
	Record record.Record
	To     []*Partition
}
