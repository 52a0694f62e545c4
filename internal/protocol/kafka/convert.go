package kafka

import (
	"encoding/base64"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// clusterID returns the cluster's uuid as Kafka writes one: 22 characters of
// URL-safe base64.
func clusterID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// operations maps Kafka's ACL operations, by their number, to actions, for each
// type of resource.
var operations = map[access.Type][]struct {
	bit    uint
	action access.Action
}{
	access.Topic: {
		{3, access.Consume},
		{4, access.Produce},
		{5, access.Create},
		{6, access.Delete},
		{7, access.Alter},
		{8, access.Describe},
		{10, access.DescribeConfigs},
		{11, access.AlterConfigs},
	},
	access.Group: {
		{3, access.Consume}, {6, access.Delete}, {8, access.Describe},
	},
	access.Cluster: {
		{5, access.Create},
		{7, access.Admin},
		{8, access.Describe},
		{9, access.ClusterAction},
		{10, access.DescribeConfigs},
		{11, access.AlterConfigs},
		{12, access.Produce},
	},
}

// authorizedOperations returns the bit field of Kafka's operations that the
// caller may do to a resource.
func (c *call) authorizedOperations(t access.Type, name string) int32 {
	var bits int32
	for _, op := range operations[t] {
		if c.server.authorize(c, op.action, t, name) == nil {
			bits |= 1 << op.bit
		}
	}
	return bits
}

// leaderOf returns the leader hint for an error response.
func leaderOf(p *shard.Partition) wire.Leader {
	if p == nil {
		return wire.NoLeader
	}
	leader, epoch := p.Leadership()
	if leader == 0 {
		return wire.NoLeader
	}
	return wire.Leader{Node: int32(leader), Epoch: int32(epoch)}
}

// checkEpoch validates a client's leader epoch (-1 for none) and that this node leads
// the partition.
func (s *session) checkEpoch(p *shard.Partition, epoch int32) (code int16) {
	switch ours := int32(p.Epoch()); {
	case p.Settings() == nil: // the partition was deleted after it was looked up
		return errUnknownTopicOrPartition
	case p.Leader() != s.server.opts.Broker.NodeID():
		return errNotLeaderOrFollower
	case epoch < 0 || epoch == ours:
		return errNone
	case epoch < ours:
		return errFencedLeaderEpoch
	default:
		return errUnknownLeaderEpoch
	}
}

// placement is where a partition is kept, as clients see it.
type placement struct {
	leader, epoch int32 // -1 if not known
	// replicas are the voters, empty without a leader. The leader comes first, since tools
	// treat the first as the preferred leader. Replicas that this node is not connected to are
	// offline; the others are in sync unless they lag.
	replicas, inSync, offline []int32
}

// replicated is the part of a shard.Partition that says where it is kept.
type replicated interface {
	Shard() record.ShardID
	Leadership() (record.NodeID, record.Epoch)
	Replicas() []record.NodeID
	Offline(record.NodeID) bool
}

func (s *Server) placementOf(p replicated) placement {
	leader, epoch := p.Leadership()
	x := placement{leader: nodeID(leader), epoch: int32(epoch)}
	if leader != 0 {
		x.replicas, x.inSync = []int32{x.leader}, []int32{x.leader}
	}
	for _, n := range p.Replicas() {
		if n == leader {
			continue
		}
		x.replicas = append(x.replicas, nodeID(n))
		if p.Offline(n) {
			x.offline = append(x.offline, nodeID(n))
		} else if f := s.opts.Followers; leader != 0 && (f == nil || !f.Lags(p.Shard(), n)) {
			x.inSync = append(x.inSync, nodeID(n))
		}
	}
	return x
}

// find returns a partition by topic name, or an error code. A caller not authorized for
// action a does not learn whether the topic exists.
func (c *call) find(a access.Action, topic string, number int32) (p *shard.Partition, refused int16) {
	if !c.allows(a, access.Topic, topic) {
		return nil, errTopicAuthorizationFailed
	}
	t := c.server.opts.Broker.Metadata.Topic(topic)
	if t == nil || number < 0 || int(number) >= len(t.Partitions) {
		return nil, errUnknownTopicOrPartition
	}
	return t.Partitions[number], errNone
}
