package groups

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/lag"
	"github.com/polylog-mq/polylog/internal/ops/topics"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// plannedMove is a group's new offset in one partition.
type plannedMove struct {
	apitypes.Move
	log *shard.Partition
}

// SeekGroup moves a group, and returns its old and new offsets. The principal must be allowed to
// read the affected topics. Except in a dry run, a Kafka group must have no members.
func (o *Operator) SeekGroup(ctx context.Context, ref ops.GroupRef, seek apitypes.Seek) ([]apitypes.Move, error) {
	find := o.currentGroup
	if seek.DryRun {
		find = o.wholeGroup
	}
	g, err := find(ctx, ref)
	if err != nil {
		return nil, err
	}
	if err := o.addUnreadPartitions(ctx, g); err != nil {
		return nil, err
	}
	planned, err := o.planSeek(g, seek)
	switch {
	case err != nil, seek.DryRun:
	case g.Kind == ops.Redis:
		err = o.positionRedisGroup(ctx, g.Name, &planned[0], true)
	case len(g.Members) > 0:
		err = ops.Errorf(ops.Conflict, "the group '%s' has members: stop them first, or they would continue from their current offsets", g.Name)
	case g.Kind == ops.Share:
		err = o.setShareOffsets(ctx, g.Name, planned)
	default:
		err = o.commitOffsets(ctx, g.Name, planned)
	}
	if err != nil {
		return nil, err
	}
	moves := make([]apitypes.Move, len(planned))
	for i := range planned {
		moves[i] = planned[i].Move
	}
	return moves, nil
}

// addUnreadPartitions gives a consumer group a position in every partition of its topics. A partition
// that a reset left out would be read from wherever auto.offset.reset says.
func (o *Operator) addUnreadPartitions(ctx context.Context, g *ops.Group) error {
	if g.Kind != ops.Kafka {
		return nil
	}
	read, topics := map[*shard.Partition]bool{}, map[string]bool{}
	for i := range g.Positions {
		read[g.Positions[i].Log], topics[g.Positions[i].Topic] = true, true
	}
	var unread []ops.Position
	var logs []*shard.Partition
	for name := range topics {
		t := o.broker.Metadata.Topic(name)
		for i := 0; t != nil && i < len(t.Partitions); i++ {
			if log := t.Partitions[i]; !read[log] {
				unread, logs = append(unread, ops.Position{Topic: name, Number: log.Number(), Log: log}), append(logs, log)
			}
		}
	}
	views, err := o.broker.AwaitViews(ctx, logs, shard.Recent)
	if err != nil {
		return err
	}
	for i := range unread {
		unread[i].SetProgress(lag.Partition{Committed: lag.NoCommit, Start: int64(views[i].Start), End: int64(views[i].High)})
	}
	g.Positions = append(g.Positions, unread...)
	g.SortPositions()
	return nil
}

// planSeek returns at least one move, or an error.
func (o *Operator) planSeek(g *ops.Group, seek apitypes.Seek) (moves []plannedMove, err error) {
	if seek.Shift < math.MinInt64/2 || seek.Shift > math.MaxInt64/2 || seek.Offset < 0 || seek.Offset > math.MaxInt64/2 {
		return nil, ops.Errorf(ops.Invalid, "the offset or the shift is out of range")
	}
	for i := range g.Positions {
		p := &g.Positions[i]
		if seek.Topic != "" && p.Topic != seek.Topic || len(seek.Partitions) > 0 && !slices.Contains(seek.Partitions, p.Number) {
			continue
		}
		if p.NoCommit && seek.To == "" && len(seek.Partitions) == 0 { // only a named partition is shifted from its start
			continue
		}
		if err := o.Authorize(access.Consume, access.Topic, p.Topic); err != nil {
			if o.Authorize(access.Describe, access.Topic, p.Topic) != nil { // do not reveal the name
				err = ops.Errorf(ops.Denied, "the group '%s' reads a topic that %s may not read: select another topic", g.Name, o.Who)
			}
			return nil, err
		}
		to, err := offsetOf(p, seek.Position)
		if err != nil {
			return nil, err
		}
		to = min(max(to+seek.Shift, p.Start), p.End)
		moves = append(moves, plannedMove{
			apitypes.Move{Topic: p.Topic, Partition: p.Number, From: p.Committed(), To: to, Start: p.Start, End: p.End},
			p.Log,
		})
	}
	if len(moves) == 0 {
		return nil, ops.Errorf(ops.Invalid, "the group has no committed offsets for that selection")
	}
	return moves, nil
}

// offsetOf returns the offset that at.To selects in the partition.
func offsetOf(p *ops.Position, at apitypes.Position) (int64, error) {
	switch at.To {
	case "":
		return p.At, nil
	case "start":
		return p.Start, nil
	case "end":
		return p.End, nil
	case "offset":
		return at.Offset, nil
	case "id":
		id, err := topics.ParseEntryID(at.ID)
		if err != nil {
			return 0, err
		}
		log, err := p.Log.Log()
		if err != nil {
			return 0, err
		}
		found, err := log.FindID(id, record.Offset(p.End))
		return int64(found), err
	case "time":
		log, err := p.Log.Log()
		if err != nil {
			return 0, err
		}
		found, err := log.OffsetForTime(max(at.Time.UnixMilli(), 0), record.Offset(p.End))
		if err != nil {
			return 0, fmt.Errorf("looking for the time in %s: %w", p.Name(), err)
		}
		if found.Offset < 0 {
			return p.End, nil
		}
		return int64(found.Offset), nil
	}
	return 0, ops.Errorf(ops.Invalid, "unknown position %q: use start, end, offset, time or id", at.To)
}

// commitOffsets sets the committed offsets of a Kafka consumer group, all or none.
func (o *Operator) commitOffsets(ctx context.Context, name string, moves []plannedMove) error {
	commit := &group.Commit{Group: name, Generation: -1, Retention: -1}
	for _, m := range moves {
		if n := len(commit.Topics); n == 0 || commit.Topics[n-1].Name != m.Topic {
			commit.Topics = append(commit.Topics, group.CommitTopic{Topic: m.log.Topic().ID, Name: m.Topic})
		}
		t := &commit.Topics[len(commit.Topics)-1]
		t.Partitions = append(t.Partitions, group.CommitPartition{Partition: m.Partition, Offset: record.Offset(m.To), Epoch: -1})
	}
	return broker.AwaitContext(ctx, func(done func(error)) { o.broker.Groups.ResetOffsets(shard.ClientOf(ctx), commit, done) })
}

// setShareOffsets sets the start offsets of a share group, one partition at a time.
func (o *Operator) setShareOffsets(ctx context.Context, name string, moves []plannedMove) error {
	moves = slices.DeleteFunc(slices.Clone(moves), func(m plannedMove) bool { return m.To == m.From })
	return o.changeShareGroup(ctx, name, func(finished func(error)) { o.applyShareMoves(ctx, name, moves, finished) })
}

// applyShareMoves stops at the first move that fails.
func (o *Operator) applyShareMoves(ctx context.Context, name string, moves []plannedMove, done func(error)) {
	if len(moves) == 0 || ctx.Err() != nil {
		done(ctx.Err())
		return
	}
	m := &moves[0]
	o.broker.ShareGroups.SetShareOffset(shard.ClientOf(ctx), name, m.log, record.Offset(m.To), func(err error) {
		if err != nil {
			done(fmt.Errorf("resetting the offset of %s/%d: %w", m.Topic, m.Partition, err))
			return
		}
		o.applyShareMoves(ctx, name, moves[1:], done)
	})
}

// positionRedisGroup moves a Redis group to a new offset as XGROUP SETID does, or creates the
// group at that offset. The group's last delivered id is set just below the id of the first
// entry at or after the offset, or to the end of the stream if there is no such entry.
func (o *Operator) positionRedisGroup(ctx context.Context, name string, m *plannedMove, exists bool) error {
	c := &redisstream.Create{
		In:     redisstream.In{Partition: m.log.ID(), Group: name},
		Exists: exists,
		End:    true,
		At:     redisstream.Position{Read: -1},
	}
	log, err := m.log.Log()
	if err != nil {
		return err
	}
	err = topics.ScanEntries(ctx, log, record.Offset(m.To), func(id record.EntryID, r *record.Record) bool {
		id.Seq--
		if id.Seq == math.MaxUint64 {
			id.Time--
		}
		c.End, c.At.ID, c.At.Next = false, id, r.Offset
		return false
	})
	if err == nil {
		_, err = o.proposeToStream(ctx, m.log, c)
	}
	return err
}
