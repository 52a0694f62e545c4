package topic

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
)

// CheckAddShards returns why AddShards must not be called with these ids, or nil: ErrNotReady,
// ErrTooMany, or ErrStale if they do not ascend from the existing ones.
func (c *Catalog) CheckAddShards(ids []record.ShardID) error {
	if len(c.shards) == 0 {
		return ErrNotReady
	}
	return checkShards(c.shards[len(c.shards)-1].id, len(c.shards), ids)
}

// checkShards checks the ids of new shards, given the number of existing ones and their last id.
func checkShards(last record.ShardID, existing int, ids []record.ShardID) error {
	if len(ids) == 0 || existing+len(ids) > MaxShards {
		return fmt.Errorf("%w: a cluster has 1 to %d shards", ErrTooMany, MaxShards)
	}
	for _, s := range ids {
		if s <= last {
			return fmt.Errorf("%w: shard ids must ascend and must not be %d", ErrStale, record.MetadataShard)
		}
		last = s
	}
	return nil
}

// AddShards adds empty shards, which then receive the next partitions. They get no slots, so
// groups, transactional ids, items and affinities stay where they are.
func (c *Catalog) AddShards(ids []record.ShardID) {
	c.change()
	for _, id := range ids {
		c.shards = append(c.shards, shard{id: id})
	}
}
