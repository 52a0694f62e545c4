package metadata

import (
	"fmt"
	"io"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Begin writes the initial state of a one-node cluster to an empty store: the metadata
// group, whose catalog lists the data shards, and those shards, without partitions.
func Begin(into *store.Store, node record.NodeID, shards int, random io.Reader) error {
	id, err := shard.NewUUID(random)
	if err != nil {
		return err
	}
	catalog := topic.NewCatalog()
	begin := &topic.Bootstrap{}
	for i := range shards {
		begin.Shards = append(begin.Shards, record.MetadataShard+1+record.ShardID(i))
	}
	if _, err := catalog.Apply(0, begin); err != nil {
		return err
	}
	cuts := make([]store.GroupCut, len(begin.Shards)+1)
	for i, g := range append([]record.ShardID{record.MetadataShard}, begin.Shards...) {
		if cuts[i], err = replica.Bootstrap(g, node); err != nil {
			return fmt.Errorf("beginning group %d: %w", g, err)
		}
	}
	first := shard.Pages{}
	first.Add(shard.PageCatalog, catalog)
	shard.StorePages(&cuts[0], &first)
	if err := into.Bootstrap(store.Meta{Cluster: id, Node: node}, cuts); err != nil {
		return err
	}
	return nil
}
