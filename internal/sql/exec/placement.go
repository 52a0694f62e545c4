package exec

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errMisplaced = errors.New("the table's query writes this key to another partition")

// placement finds the partition to which a table's query writes a key: see plan.Relation.KeyPartitions.
// Another producer's record of the key in any other partition could hide the query's later rows.
type placement struct {
	partitions uint32
	// spelling writes a JSON key as the query does, because producers differ in spaces and in the order of
	// members. It is nil for other formats.
	spelling *format.Encoder
	buffer   []byte
}

// newPlacement returns nil if the source's keys may be in any partition.
func newPlacement(s *plan.Source) (p *placement, err error) {
	if s.KeyPartitions > 0 {
		p = &placement{partitions: uint32(s.KeyPartitions)}
	}
	if s.KeyPartitions > 1 && s.KeyFormat.Name == format.JSON {
		p.spelling, err = format.NewEncoder(s.KeyFormat, s.KeyColumns, 0, nil)
	}
	return p, err
}

// partitionOf returns the partition of a key without its window. The key is decoded in a row of columns.
func (p *placement) partitionOf(key []byte, columns []*types.Vector, row int) int {
	if p.spelling != nil {
		if spelled, _, err := p.spelling.Append(p.buffer[:0], columns, row); err == nil {
			p.buffer, key = spelled, spelled
		}
	}
	return int(murmur.Sum(key) % p.partitions)
}
