package sharegroups

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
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
	x.gatherOffsets(ofGroup(group), (*shard.Shard).ConfirmLead, done)
}

// SurveyShares is ShareOffsets from this node's replicas. It needs no majority, and may miss
// the latest commits. For the group "" it answers for all groups, in one visit to each shard.
func (x *Shares) SurveyShares(group string, done func([]Offset, error)) {
	choose := ofGroup(group)
	if group == "" {
		choose = (*lease.Shares).All
	}
	x.gatherOffsets(choose, func(s *shard.Shard, read func(error)) { s.Post(func() { read(nil) }) }, done)
}

func ofGroup(group string) func(*lease.Shares) []*lease.Share {
	return func(s *lease.Shares) []*lease.Share { return s.OfGroup(group) }
}

// gatherOffsets collects the offsets of the chosen shares from all shards. It calls enter() for
// each shard, and reads that shard, on its loop, when enter() calls back without an error.
func (x *Shares) gatherOffsets(choose func(*lease.Shares) []*lease.Share, enter func(*shard.Shard, func(error)), done func([]Offset, error)) {
	ids := x.opts.Node.Shards()
	found := make([][]Offset, len(ids))
	answered := shard.Gather(len(ids), func(err error) {
		all := slices.Concat(found...)
		slices.SortFunc(all, func(a, b Offset) int {
			return cmp.Or(cmp.Compare(a.Topic.Name, b.Topic.Name), cmp.Compare(a.Partition.Number(), b.Partition.Number()))
		})
		done(all, x.opts.Node.Explain(err))
	})
	for i, id := range ids {
		c := x.shards[id]
		enter(c.shard, func(err error) {
			if err == nil {
				found[i] = c.offsets(choose(c.state))
			}
			answered(err)
		})
	}
}

// offsets returns the progress of the given shares. It is called on the shard's loop.
func (c *component) offsets(shares []*lease.Share) (found []Offset) {
	for _, x := range shares {
		p := c.shard.Partition(x.Key().Partition)
		if t := kafkaTopic(p); t != nil {
			found = append(found, Offset{x.Key().Group, t, p, c.state.Progress(x)})
		}
	}
	return found
}

// SetShareOffset restarts a share group in a partition at the given offset, or the nearest
// offset in the log, and discards its locks, delivery counts and archived records there. The
// caller must ensure that the group exists and has no members.
func (x *Shares) SetShareOffset(client shard.Client, group string, p *shard.Partition, start record.Offset, done func(error)) {
	cmd := &lease.OpenShare{ShareKey: lease.ShareKey{Group: group, Partition: p.ID()}, From: start, Reset: true}
	x.propose(client, p.Shard(), group, cmd, func(_ any, err error) { done(err) })
}

// DeleteShareOffsets deletes a share group's state for a topic, or for all topics if t is nil.
// The caller must ensure that the group has no members. After an error some partitions may
// already be deleted.
func (x *Shares) DeleteShareOffsets(client shard.Client, group string, t *shard.Topic, done func(error)) {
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
