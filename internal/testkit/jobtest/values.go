package jobtest

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// Values returns the committed values of a topic, partition after partition.
func Values(t *shard.Topic) (values []string, _ error) {
	var result shard.Result
	for _, p := range t.Partitions {
		for at := p.LogStartOffset(); at < p.LastStable(); {
			next, err := p.Entries(&result, at, p.LastStable(), 1<<20, func(_ record.EntryID, r *record.Record) error {
				values = append(values, string(r.Value))
				return nil
			})
			if result.Release(); err != nil {
				return nil, err
			}
			if next <= at {
				return nil, fmt.Errorf("%s has nothing to read at offset %d", t.Name, at)
			}
			at = next
		}
	}
	return values, nil
}
