package redisgroups

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// Stream holds a partition's groups and settings, for lists and for exporting definitions.
type Stream struct {
	Groups []string // sorted
	Window redisstream.Window
}

// SurveyStreams calls done with the partitions that have a group or a non-default deduplication
// window, except those that this node's catalog does not have yet. It asks each shard once. Errors
// are those of shard.Node.Query.
func (x *Groups) SurveyStreams(done func(map[*shard.Partition]Stream, error)) {
	x.surveyStreams(x.node.Shards(), done)
}

func (x *Groups) surveyStreams(shards []record.ShardID, done func(map[*shard.Partition]Stream, error)) {
	shard.QueryEach(x.node, shards, shard.Recent, func() *streamsQuery { return new(streamsQuery) }, func(replies []*streamsQuery, err error) {
		found := map[*shard.Partition]Stream{}
		for _, q := range replies {
			for _, s := range q.streams {
				if p := x.node.PartitionByID(s.id); p != nil && !p.Deleted() {
					found[p] = s.Stream
				}
			}
		}
		done(found, err)
	})
}

// Partitions calls done with the partitions of some shards that have at least one group, in no order.
// It is otherwise like SurveyStreams.
func (x *Groups) Partitions(shards []record.ShardID, done func([]*shard.Partition, error)) {
	x.surveyStreams(shards, func(streams map[*shard.Partition]Stream, err error) {
		var all []*shard.Partition
		for p, s := range streams {
			if len(s.Groups) > 0 {
				all = append(all, p)
			}
		}
		done(all, err)
	})
}

// streamsQuery is one shard's part of SurveyStreams.
type streamsQuery struct{ streams []surveyedStream }

type surveyedStream struct {
	id record.PartitionID
	Stream
}

func (*streamsQuery) Kind() shard.QueryKind { return shard.QueryRedisStreams }
func (*streamsQuery) Request(*codec.Fields) {}

func (q *streamsQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.streams, shard.AnyLength, func(f *codec.Fields, s *surveyedStream) {
		codec.Uint(f, &s.id)
		codec.List(f, &s.Groups, redisstream.MaxGroups, (*codec.Fields).String)
		windowFields(f, &s.Window)
	})
}

func (q *streamsQuery) Answer(s *shard.Shard, done func(error)) {
	onLoop(s, done, func(c *component) error {
		for _, p := range c.state.Configured() {
			stream := Stream{Window: c.state.Stream(p).Window}
			for _, g := range c.state.Groups(p) {
				stream.Groups = append(stream.Groups, g.Name())
			}
			q.streams = append(q.streams, surveyedStream{p, stream})
		}
		return nil
	})
}
