package sharegroups

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Definitions is what share groups need of the metadata.
type Definitions interface {
	// GroupConfig returns the settings of a group.
	GroupConfig(id string) dynamic.GroupConfig
	// Topic returns a topic by the name that Kafka's clients know, nil if there is none.
	Topic(name string) *shard.Topic
}

// Policies says what holds for the queues over a topic.
type Policies interface {
	// SettingsFor hands done the settings of a partition's lease set, nil if its topic is
	// not known.
	SettingsFor(p *shard.Partition, done func(*lease.Settings))
}

// Groups is what share groups need of the coordinator.
type Groups interface {
	// ShareGroupActive hands done whether this node knows of a member of a share group.
	ShareGroupActive(id string, done func(bool))
}

// Letters routes and moves dead letters; see dispatch.Hooks.
type Letters interface {
	RouteLetter(from *shard.Partition, s *lease.Settings, rec *record.Record, dead lease.Dead) (shard.Letter, error)
	CheckLetter(l *shard.Letter) error
	SendLetters(source record.PartitionID, letters []shard.Letter, done func(error))
}

// Options says what share groups stand on. All of it is called from any goroutine.
type Options struct {
	Node        *shard.Node
	Definitions Definitions
	Policies    Policies
	Groups      Groups
	Letters     Letters
}

// Shares are the share groups of a node's shards. All methods may be called from any
// goroutine.
type Shares struct {
	opts   Options
	shards map[record.ShardID]*component // fixed once the node is open
}

// New returns the share groups of a node, and what makes the component of each shard.
func New(o Options) (*Shares, func(*shard.Shard) shard.Component) {
	x := &Shares{opts: o, shards: map[record.ShardID]*component{}}
	return x, func(s *shard.Shard) shard.Component {
		x.shards[s.ID()] = &component{Options: &x.opts, shard: s, handles: map[lease.ShareKey]*handle{}}
		return x.shards[s.ID()]
	}
}
