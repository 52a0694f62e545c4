package topic

import (
	"cmp"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Spread lists the shards that may receive a command's new partitions, with their nodes as the proposer
// knew them (ADR 55). A command with a Spread keeps each topic's partitions apart.
// Without one, the partitions go to the emptiest shards.
type Spread []ShardNodes

// ShardNodes names the nodes that vote in a shard, and the one that should lead it.
type ShardNodes struct {
	Shard  record.ShardID
	Leader record.NodeID
	Voters []record.NodeID
}

// spreadOf returns a command's Spread field, nil if the command cannot add partitions.
func spreadOf(cmd CatalogCommand) *Spread {
	switch cmd := cmd.(type) {
	case *CreateTopic:
		return &cmd.Spread
	case *CreatePartitions:
		return &cmd.Spread
	case *Reshard:
		return &cmd.Spread
	case *ChangeMirror:
		return &cmd.Spread
	}
	return nil
}

// appendTo appends what precedes the command's own kind: nothing if the list is empty.
func (s Spread) appendTo(dst []byte) []byte {
	if len(s) == 0 {
		return dst
	}
	dst = codec.AppendUvarint(append(dst, kindSpread), uint(len(s)))
	for _, at := range s {
		dst = codec.AppendUvarint(codec.AppendUvarint(codec.AppendUvarint(dst, at.Shard), at.Leader), uint(len(at.Voters)))
		for _, v := range at.Voters {
			dst = codec.AppendUvarint(dst, v)
		}
	}
	return dst
}

func readSpread(r *codec.Reader) Spread {
	s := make(Spread, r.Count(MaxShards, 3))
	for i := range s {
		s[i] = ShardNodes{Shard: record.ShardID(r.Uvarint(math.MaxUint32)), Leader: record.NodeID(r.Uvarint(math.MaxInt32))}
		for range r.Count(math.MaxUint8, 1) {
			s[i].Voters = append(s[i].Voters, record.NodeID(r.Uvarint(math.MaxInt32)))
		}
	}
	if len(s) == 0 {
		r.Fail("partitions spread over no shard")
	}
	return s
}

// checkSpread refuses a command whose Spread names a shard that does not exist.
func (c *Catalog) checkSpread(cmd CatalogCommand) error {
	if s := spreadOf(cmd); s != nil {
		for _, at := range *s {
			if c.shard(at.Shard) == nil {
				return fmt.Errorf("%w: shard %d does not exist", ErrInvalidPartitions, at.Shard)
			}
		}
	}
	return nil
}

// grown returns a topic's partitions with new ones added, up to count. It does not change the old slice.
func (c *Catalog) grown(old []Placement, count int, s Spread) []Placement {
	if count == len(old) {
		return old
	}
	all := append(make([]Placement, 0, count), old...)
	if len(s) == 0 {
		return append(all, c.place(count-len(old))...)
	}
	options, byID := c.options(s)
	for _, p := range old {
		if o := byID[p.Shard]; o != nil {
			o.take()
		}
	}
	for len(all) < count {
		best := &options[0]
		for i := range options {
			if o := &options[i]; o.own < best.own || o.own == best.own && o.compare(best) < 0 {
				best = o
			}
		}
		best.take()
		all = append(all, c.placeIn([]record.ShardID{best.id}, 1)...)
	}
	return all
}

// option is a shard that may receive a partition of one topic.
type option struct {
	*shard
	own    int // the topic's partitions in the shard
	leader *nodeShare
	voters []*nodeShare
}

// nodeShare counts one topic's replicas and leaders on a node.
type nodeShare struct{ replicas, leaders int }

func (c *Catalog) options(s Spread) ([]option, map[record.ShardID]*option) {
	options, byID, nodes := make([]option, len(s)), map[record.ShardID]*option{}, map[record.NodeID]*nodeShare{}
	node := func(id record.NodeID) *nodeShare {
		if nodes[id] == nil {
			nodes[id] = &nodeShare{}
		}
		return nodes[id]
	}
	for i, at := range s {
		options[i], byID[at.Shard] = option{shard: c.shard(at.Shard), leader: node(at.Leader)}, &options[i]
		for _, v := range at.Voters {
			options[i].voters = append(options[i].voters, node(v))
		}
	}
	return options, byID
}

// take counts one more partition of the topic in the shard.
func (o *option) take() {
	o.own++
	o.leader.leaders++
	for _, v := range o.voters {
		v.replicas++
	}
}

// replicas counts the topic's replicas on the shard's nodes.
func (o *option) replicas() (sum int) {
	for _, v := range o.voters {
		sum += v.replicas
	}
	return sum
}

// compare orders shards that have equally many partitions of the topic. The order is part of the log's format.
func (o *option) compare(other *option) int {
	return cmp.Or(o.replicas()-other.replicas(), o.leader.leaders-other.leader.leaders, o.partitions-other.partitions)
}
