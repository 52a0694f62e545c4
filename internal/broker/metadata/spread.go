package metadata

import "github.com/polylog-mq/polylog/internal/state/topic"

// spread makes a command that adds partitions keep them apart from the topic's others (ADR 55). It leaves
// a new topic alone if its shards are given, or if it has one partition, which goes to the emptiest shard
// under either rule. Only the group's loop calls it.
func (m *machine) spread(cmd topic.CatalogCommand) {
	switch cmd := cmd.(type) {
	case *topic.CreateTopic:
		if cmd.Partitions > 1 && len(cmd.Shards) == 0 && cmd.Affinity == "" {
			cmd.Spread = m.shardNodes()
		}
	case *topic.CreatePartitions:
		cmd.Spread = m.shardNodes()
	case *topic.Reshard:
		cmd.Spread = m.shardNodes()
	case *topic.ChangeMirror:
		if cmd.Partitions > 0 {
			cmd.Spread = m.shardNodes()
		}
	}
}

// shardNodes returns the data shards with their nodes.
func (m *machine) shardNodes() (all topic.Spread) {
	members := m.members.Snapshot()
	for _, id := range m.catalog.Shards() {
		p := members.Placement(id)
		all = append(all, topic.ShardNodes{Shard: id, Leader: p.Preferred(id), Voters: p.Voters})
	}
	return all
}
