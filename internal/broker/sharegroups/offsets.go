package sharegroups

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Offset is a share group's progress in a partition.
type Offset struct {
	Group string
	// Topic is the partition's topic, under its Kafka name.
	Topic     *shard.Topic
	Partition *shard.Partition
	lease.Progress
}

// kafkaTopic returns the topic of a partition as Kafka's clients see it, nil if this node
// does not know it yet.
func kafkaTopic(p *shard.Partition) *shard.Topic {
	if t := p.Topic(); t != nil {
		return cmp.Or(t.Spelled, t)
	}
	return nil
}

// ShareOffsets answers with a share group's progress in all partitions that it has read, sorted
// by topic and partition. It works on any node, and includes everything committed before the
// call.
func (x *Shares) ShareOffsets(group string, done func([]Offset, error)) {
	x.gatherOffsets(&group, shard.Fresh, done)
}

// SurveyShares is ShareOffsets for monitoring. It needs no majority, and may miss the latest
// commits. For the group "" it answers for all groups, in one visit to each shard.
func (x *Shares) SurveyShares(group string, done func([]Offset, error)) {
	if group == "" {
		x.gatherOffsets(nil, shard.Recent, done)
		return
	}
	x.gatherOffsets(&group, shard.Recent, done)
}

// gatherOffsets collects the offsets of a group, or of all groups if it is nil, from all shards.
func (x *Shares) gatherOffsets(group *string, f shard.Freshness, done func([]Offset, error)) {
	n := x.opts.Node
	shard.QueryAll(n, f, func() *offsetsQuery { return &offsetsQuery{shares: x, group: group} }, func(replies []*offsetsQuery, err error) {
		var all []Offset
		for _, q := range replies {
			for _, s := range q.found {
				if p := n.PartitionByID(s.key.Partition); p != nil && !p.Deleted() && kafkaTopic(p) != nil {
					all = append(all, Offset{s.key.Group, kafkaTopic(p), p, s.Progress})
				}
			}
		}
		slices.SortFunc(all, func(a, b Offset) int {
			return cmp.Or(cmp.Compare(a.Topic.Name, b.Topic.Name), cmp.Compare(a.Partition.Number(), b.Partition.Number()))
		})
		done(all, n.Explain(err))
	})
}

// offsetsQuery is one shard's part of gatherOffsets.
type offsetsQuery struct {
	shares *Shares
	group  *string
	found  []shareProgress
}

type shareProgress struct {
	key lease.ShareKey
	lease.Progress
}

func (*offsetsQuery) Kind() shard.QueryKind { return shard.QueryShares }

func (q *offsetsQuery) Request(f *codec.Fields) { codec.Optional(f, &q.group, (*codec.Fields).String) }

func (q *offsetsQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, shard.AnyLength, func(f *codec.Fields, s *shareProgress) {
		f.String(&s.key.Group)
		codec.Uint(f, &s.key.Partition)
		codec.Int(f, &s.Start)
		for _, count := range []*int64{&s.Lag, &s.Locked, &s.Retrying, &s.DeadLettering, &s.Archived} {
			codec.Int(f, count)
		}
	})
}

func (q *offsetsQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		state := q.shares.component(s.ID()).state
		choose := state.All
		if q.group != nil {
			choose = func() []*lease.Share { return state.OfGroup(*q.group) }
		}
		for _, x := range choose() {
			q.found = append(q.found, shareProgress{x.Key(), state.Progress(x)})
		}
		return nil
	})
}

// SetShareOffset restarts a share group in a partition at the given offset, or the nearest
// offset in the log, and discards its locks and delivery counts there. Call it within the coordinator's
// WhileShareGroupEmpty. It fails with ErrMirrored if a mirror copies the partition's share
// groups, and as lease.SeekShare does.
func (x *Shares) SetShareOffset(client shard.Client, group string, p *shard.Partition, start record.Offset, done func(error)) {
	if err := x.opts.Definitions.ShareRefusal(group, p.Topic()); err != nil {
		done(err)
		return
	}
	cmd := &lease.SeekShare{ShareKey: lease.ShareKey{Group: group, Partition: p.ID()}, To: start}
	x.propose(client, p.Shard(), group, cmd, func(_ any, err error) { done(err) })
}

// DeleteShareOffsets deletes a share group's state for a topic, or for all topics if t is nil.
// Call it within WhileShareGroupEmpty. After an error some partitions may
// already be deleted, except after ErrMirrored, which is as for SetShareOffset.
func (x *Shares) DeleteShareOffsets(client shard.Client, group string, t *shard.Topic, done func(error)) {
	since := x.opts.Node.Clock.Mono()
	x.deletionRefusal(group, t, func(err error) {
		switch {
		case err != nil:
			done(err)
		case x.opts.Node.Abandoned(client, since):
			done(shard.UnavailableError(false))
		default:
			x.dropShares(client, group, t, done)
		}
	})
}

// deletionRefusal passes done the ShareRefusal of a topic, or if t is nil of any topic that the group has read.
func (x *Shares) deletionRefusal(group string, t *shard.Topic, done func(error)) {
	if t != nil {
		done(x.opts.Definitions.ShareRefusal(group, t))
		return
	}
	x.ShareOffsets(group, func(read []Offset, err error) {
		for i := 0; i < len(read) && err == nil; i++ {
			err = x.opts.Definitions.ShareRefusal(group, read[i].Partition.Topic())
		}
		done(err)
	})
}

func (x *Shares) dropShares(client shard.Client, group string, t *shard.Topic, done func(error)) {
	ids, parts := x.opts.Node.Shards(), map[record.ShardID][]record.PartitionID{}
	if t != nil {
		for _, p := range t.Partitions {
			parts[p.Shard()] = append(parts[p.Shard()], p.ID())
		}
		ids = shard.SortedKeys(parts)
	}
	answered := shard.Gather(len(ids), done)
	for _, id := range ids {
		x.propose(client, id, group, &lease.DropShares{Group: group, Partitions: parts[id]}, func(_ any, err error) { answered(err) })
	}
}

// RedriveShares redelivers the records that a share group has rejected or that exceeded its
// delivery limit, if their topics still have them. They go only to that group, with delivery
// counts restarting at 1. It answers how many. It can be retried after an error without causing
// duplicates.
func (x *Shares) RedriveShares(client shard.Client, group string, done func(int64, error)) {
	var n atomic.Int64
	ids := x.opts.Node.Shards()
	answered := shard.Gather(len(ids), func(err error) { done(n.Load(), err) })
	for _, id := range ids {
		x.propose(client, id, group, &lease.RedriveShares{Group: group}, func(result any, err error) {
			r, _ := result.(lease.ShareResult)
			n.Add(r.Redriven)
			answered(err)
		})
	}
}

// propose sends a group's command to a shard's leader.
func (x *Shares) propose(client shard.Client, to record.ShardID, group string, cmd lease.ShareCommand, done func(any, error)) {
	if err := checkGroup(group); err != nil {
		done(nil, err)
		return
	}
	x.opts.Node.Proposer(to).Propose(client, shard.KindShare, cmd.AppendTo(nil), done)
}
