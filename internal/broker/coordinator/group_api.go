package coordinator

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// CoordinatorOf returns the leader of the shard that holds a key, such as a group id or
// transactional id, or 0 while there is no leader.
func (co *Coordinator) CoordinatorOf(key string) record.NodeID {
	return co.node.Shard(co.node.Home(key)).Leader()
}

// GroupSettings returns the current settings of consumer groups.
func (co *Coordinator) GroupSettings() group.Settings { return co.settings }

// JoinGroup adds the sender of j to a group, or rejoins it for the next rebalance, and may wait
// for that rebalance. A join without a member id gets a new one. JoinGroup sets j.New itself,
// and does not retain j. Errors are in the reply: those of state/group, ErrNotLeader,
// ErrUnknownFate, ErrBusy, ErrClosed.
func (co *Coordinator) JoinGroup(j *group.Join, done func(group.JoinReply)) *GroupWait {
	reply := func(r group.Reply) { done(r.Join) }
	j.New = j.Member == ""
	if j.New {
		id, err := co.newMemberID(cmp.Or(j.Instance, j.ClientID))
		if err != nil {
			reply(errorReply(err))
			return &GroupWait{}
		}
		j.Member = id
	}
	return co.groupWait(memberKey{j.Group, j.Member}, j, reply)
}

// SyncGroup answers with the member's assignment, and may wait for the group's leader
// to send it. If the sender is that leader, it stores the assignments of all members.
// Errors as for JoinGroup.
func (co *Coordinator) SyncGroup(s *group.Sync, done func(group.SyncReply)) *GroupWait {
	return co.groupWait(memberKey{s.Group, s.Member}, s, func(r group.Reply) { done(r.Sync) })
}

// newMemberID returns a unique member id.
func (co *Coordinator) newMemberID(prefix string) (string, error) {
	id, err := co.node.NewUUID()
	if err != nil {
		return "", fmt.Errorf("generating a member id: %w", err)
	}
	return fmt.Sprintf("%s-%x-%x-%x-%x-%x", prefix, id[:4], id[4:6], id[6:8], id[8:10], id[10:]), nil
}

// groupWait proposes a command that may have to wait once it is applied.
func (co *Coordinator) groupWait(key memberKey, c group.Command, done func(group.Reply)) *GroupWait {
	home := co.node.Home(key.group)
	gw := &GroupWait{groupWait{g: co.groupsIn(home), key: key, done: done}}
	if err := group.Check(c); err != nil {
		done(errorReply(err))
		return gw
	}
	co.node.Shard(home).ProposeWith(shard.KindGroup, c.AppendTo(nil), &gw.w, func(result any, err error) {
		r, applied := result.(group.Reply)
		switch {
		case !applied:
			done(errorReply(err))
		case !r.Waiting:
			done(r)
		}
	})
	return gw
}

// groupCommand proposes a command at the group's coordinator, whichever node that is, and
// answers once it is applied.
func (co *Coordinator) groupCommand(client shard.Client, id string, c group.Command, done func(group.Reply, error)) {
	proposeGroup(co.forwardTo(client, id), c, done)
}

// localGroupCommand is groupCommand, but fails with ErrNotLeader unless this node is the
// coordinator. The command is not forwarded because a Kafka client that times out continues at
// the next coordinator, and a forwarded command could take effect after that client's later
// requests.
func (co *Coordinator) localGroupCommand(id string, c group.Command, done func(group.Reply, error)) {
	proposeGroup(co.node.Shard(co.node.Home(id)).Propose, c, done)
}

// proposeFunc submits a command to a shard, with or without forwarding.
type proposeFunc func(kind shard.Kind, body []byte, done func(result any, err error))

// forwardTo returns a proposeFunc that sends a client's commands to the coordinator of a group or
// transactional id, whichever node that is.
func (co *Coordinator) forwardTo(client shard.Client, id string) proposeFunc {
	return func(kind shard.Kind, body []byte, done func(any, error)) {
		co.node.Proposer(co.node.Home(id)).Propose(client, kind, body, done)
	}
}

// proposeGroup validates a command and submits it.
func proposeGroup(propose proposeFunc, c group.Command, done func(group.Reply, error)) {
	if err := group.Check(c); err != nil {
		done(group.Reply{}, err)
		return
	}
	propose(shard.KindGroup, c.AppendTo(nil), func(result any, err error) {
		r, _ := result.(group.Reply)
		done(r, err)
	})
}

// LeaveGroup removes members from a group, with one error per member. It fails with
// ErrNotLeader unless this node is the coordinator.
func (co *Coordinator) LeaveGroup(l *group.Leave, done func(each []error, err error)) {
	co.localGroupCommand(l.Group, l, func(r group.Reply, err error) { done(r.Each, err) })
}

// CommitOffsets commits offsets: all of them or none. ErrNotLeader unless this node is the
// coordinator.
func (co *Coordinator) CommitOffsets(c *group.Commit, done func(error)) {
	co.localGroupCommand(c.Group, c, func(_ group.Reply, err error) { done(err) })
}

// ResetOffsets is CommitOffsets for an operator, and works on any node.
func (co *Coordinator) ResetOffsets(client shard.Client, c *group.Commit, done func(error)) {
	co.groupCommand(client, c.Group, c, func(_ group.Reply, err error) { done(err) })
}

// DeleteGroup deletes an empty group with its offsets.
func (co *Coordinator) DeleteGroup(client shard.Client, id string, done func(error)) {
	co.groupCommand(client, id, &group.Delete{Group: id}, func(_ group.Reply, err error) { done(err) })
}

// DeleteOffsets deletes offsets of topics that the group is not subscribed to.
// The errors are one per topic. ErrNotLeader unless this node is the coordinator, and
// ErrMirrored if a mirror copies any of the offsets.
func (co *Coordinator) DeleteOffsets(d *group.DeleteOffsets, done func(each []error, err error)) {
	co.deleteOffsets(co.node.Shard(co.node.Home(d.Group)).Propose, d, done)
}

// RemoveOffsets is DeleteOffsets for an operator, and works on any node.
func (co *Coordinator) RemoveOffsets(client shard.Client, d *group.DeleteOffsets, done func(each []error, err error)) {
	co.deleteOffsets(co.forwardTo(client, d.Group), d, done)
}

func (co *Coordinator) deleteOffsets(propose proposeFunc, d *group.DeleteOffsets, done func(each []error, err error)) {
	for _, asked := range d.Topics {
		if t := co.definitions.Topic(asked.Name); t != nil {
			if err := co.definitions.OffsetsRefusal(d.Group, t); err != nil {
				done(nil, err)
				return
			}
		}
	}
	proposeGroup(propose, d, func(r group.Reply, err error) { done(r.Each, err) })
}

// onLeader runs fn on the loop of a group's shard, or calls refused() if this node is closing
// or does not lead the shard.
func (co *Coordinator) onLeader(id string, fn func(*groups), refused func(error)) {
	home := co.node.Home(id)
	onLeader(co.node.Shard(home), func() { fn(co.groupsIn(home)) }, refused)
}

// Heartbeat renews a member's session; an error tells the member what to do next. The errors
// are those of group.State.Heartbeat, ErrNotLeader and ErrClosed.
func (co *Coordinator) Heartbeat(id, member, instance string, generation int32, done func(error)) {
	if id == "" {
		done(group.ErrInvalidGroup)
		return
	}
	co.onLeader(id, func(g *groups) {
		err := g.state.Heartbeat(id, member, instance, generation)
		if err == nil || errors.Is(err, group.ErrRebalanceInProgress) {
			g.sessions.touch(memberKey{id, member})
			g.replan(id)
		}
		done(err)
	}, done)
}

// GroupPartition names a partition that offsets are committed for.
type GroupPartition struct {
	Topic     record.TopicID
	Partition int32
}

// FetchOffsets answers with a group's committed offsets for the given partitions, in order,
// with -1 where there is none. If parts is nil it answers with all offsets. Offsets that an
// open transaction may replace are marked Unstable. The answer includes every commit made
// before the call.
func (co *Coordinator) FetchOffsets(id string, parts []GroupPartition, done func([]group.Offset, error)) {
	if co.node.Closed() {
		done(nil, replica.ErrStopped)
		return
	}
	home := co.node.Home(id)
	s := co.node.Shard(home)
	ask := s.ConfirmLead
	if fault.On(fault.StaleRead) {
		ask = func(done func(error)) { s.Post(func() { done(nil) }) }
	}
	ask(func(err error) {
		if err == nil && !s.Leads() {
			err = replica.ErrNotLeader
		}
		if err != nil {
			done(nil, co.node.Explain(err))
			return
		}
		done(co.groupsIn(home).offsets(id, parts), nil)
	})
}

func (g *groups) offsets(id string, parts []GroupPartition) []group.Offset {
	if parts == nil {
		found := g.all.visibleOffsets(slices.Collect(g.state.Offsets(id)))
		for i := range found {
			found[i].Unstable = g.state.Unstable(id, found[i].Topic, found[i].Partition)
		}
		return found
	}
	found := make([]group.Offset, len(parts))
	for i, p := range parts {
		o, ok := g.state.Offset(id, p.Topic, p.Partition)
		if !ok {
			o = group.Offset{Topic: p.Topic, Partition: p.Partition, Offset: -1, Epoch: -1}
		}
		o.Unstable = g.state.Unstable(id, p.Topic, p.Partition)
		found[i] = o
	}
	return found
}

// DescribeGroup answers with a group and its members. Its phase is Dead if there
// is no such group.
func (co *Coordinator) DescribeGroup(id string, done func(group.Description, error)) {
	co.onLeader(id, func(g *groups) {
		d, _ := g.state.Describe(id)
		done(d, nil)
	}, func(err error) { done(group.Description{}, err) })
}

// ListGroups answers with the groups that this node coordinates, in no order. Like
// every callback, done runs on a shard's loop, so it should process a long list on
// another goroutine.
func (co *Coordinator) ListGroups(done func([]group.Summary, error)) {
	list(co, done, func(id record.ShardID) ([]string, func(string) (group.Summary, bool)) {
		s := co.groupsIn(id).state
		return s.Names(), s.Summary
	})
}
