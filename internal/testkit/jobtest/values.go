package jobtest

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// Values returns the committed values of a topic, partition after partition.
func Values(t *shard.Topic) (values []string, _ error) {
	partitions, err := Records(t)
	for _, r := range slices.Concat(partitions...) {
		values = append(values, string(r.Value))
	}
	return values, err
}

// Records is like Values, but returns the whole records, by partition.
func Records(t *shard.Topic) ([][]record.Record, error) {
	records := make([][]record.Record, len(t.Partitions))
	var result shard.Result
	for i, p := range t.Partitions {
		for at := p.Replica().LogStartOffset(); at < p.Replica().LastStable(); {
			next, err := p.Replica().Entries(&result, at, p.Replica().LastStable(), 1<<20, func(_ record.EntryID, r *record.Record) error {
				records[i] = append(records[i], r.Clone())
				return nil
			})
			result.Release()
			if err != nil {
				return nil, err
			}
			if next <= at {
				return nil, fmt.Errorf("%s has nothing to read at offset %d", t.Name, at)
			}
			at = next
		}
	}
	return records, nil
}
