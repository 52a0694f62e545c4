package plan

import (
	"reflect"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Placement says to which partition a table's query writes each key. Every table over that topic takes a
// key only from that partition, because another producer's record elsewhere could hide the query's rows.
type Placement struct {
	// Topic tells the query's topic from a later one with the same name.
	Topic record.TopicID `json:"topic"`
	// Partitions is the number of partitions among which Kafka's hash spreads the keys, without their windows.
	Partitions int `json:"partitions"`
	// Ranges, in ascending order, replace that hash in a Kinesis stream.
	Ranges []HashRange `json:"ranges,omitempty"`
	// KeyFormat, KeyColumns and KeySchemaID say how the query encodes a key. A table that is declared over
	// the topic may read it differently.
	KeyFormat   format.Spec   `json:"keyFormat"`
	KeyColumns  []types.Field `json:"keyColumns"`
	KeySchemaID int32         `json:"keySchemaId,omitempty"`
}

// HashRange is an open Kinesis shard. It has the keys whose MD5 is above the previous range, and at most Last.
type HashRange struct {
	Last      []byte `json:"last"`
	Partition int    `json:"partition"`
}

// Equal reports whether two placements, or nils, are the same.
func (p *Placement) Equal(o *Placement) bool {
	if p == nil || o == nil {
		return p == o
	}
	return p.Topic == o.Topic && p.Partitions == o.Partitions && reflect.DeepEqual(p.Ranges, o.Ranges) &&
		p.KeyFormat == o.KeyFormat && p.KeySchemaID == o.KeySchemaID && sameFields(p.KeyColumns, o.KeyColumns)
}
