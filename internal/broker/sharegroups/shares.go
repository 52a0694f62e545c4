package sharegroups

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Definitions is the part of the metadata that share groups use.
type Definitions interface {
	// GroupConfig returns the settings of a group.
	GroupConfig(id string) dynamic.GroupConfig
	// Topic returns a topic by the name that Kafka's clients know, nil if there is none.
	Topic(name string) *shard.Topic
	// ShareRefusal returns an error if a mirror could undo a change of a group's offsets in a topic.
	ShareRefusal(group string, t *shard.Topic) error
}

// Policies supplies a topic's queue settings.
type Policies interface {
	// SettingsFor calls done with the settings of a partition's lease set, nil if its topic is
	// not known.
	SettingsFor(p *shard.Partition, done func(*lease.Settings))
}

// Groups is the part of the coordinator that share groups use.
type Groups interface {
	// ShareGroupActive reports to done whether this node knows of a member of a share group.
	ShareGroupActive(id string, done func(bool, error))
}

// Letters routes and moves dead letters; see queues.Hooks.
type Letters interface {
	RouteLetter(from *shard.Partition, s *lease.Settings, rec *record.Record, dead lease.Dead) (shard.Letter, error)
	CheckLetter(l *shard.Letter) error
	SendLetters(source record.PartitionID, letters []shard.Letter, counted bool, done func([]lease.Delivery, error))
}

// Options holds the dependencies of share groups. They are called from any goroutine.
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
	opts Options
}

// New returns the share groups of a node, and the constructor of each shard's component.
func New(o Options) (*Shares, func(*shard.Shard) shard.Component) {
	x := &Shares{opts: o}
	o.Node.RegisterQuery(func() shard.Query { return &offsetsQuery{shares: x} })
	o.Node.RegisterQuery(func() shard.Query { return &refusalsQuery{shares: x} })
	return x, func(s *shard.Shard) shard.Component {
		return &component{Options: &x.opts, shard: s, handles: map[lease.ShareKey]*handle{}}
	}
}

func (x *Shares) component(id record.ShardID) *component {
	return x.opts.Node.Shard(id).Component(shard.KindShare).(*component)
}
