package coordinator

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// groups is the shard component for consumer groups: their state and, on the leader,
// waiting requests and sessions. The shard's loop owns it.
type groups struct {
	all   *Coordinator
	s     Shard
	state *group.State
	fx    group.Effects

	// joins and syncs are the requests that wait for other members.
	joins    map[memberKey]*groupWait
	syncs    map[memberKey]*groupWait
	sessions sessions
	planners map[string]*planner // by group
	// rewinding has the recovered shards for which an attempt of rewind is under way.
	rewinding map[record.ShardID]bool
	missed    missedWatch
}

// memberKey names a member of a group.
type memberKey struct{ group, member string }

func newGroups(all *Coordinator, s Shard) *groups {
	g := &groups{all: all, s: s, joins: map[memberKey]*groupWait{}, syncs: map[memberKey]*groupWait{}}
	g.planners, g.rewinding = map[string]*planner{}, map[record.ShardID]bool{}
	g.missed.tracking = map[groupTopic]bool{}
	g.sessions.init(g)
	return g
}

// Kinds implements shard.Component.
func (*groups) Kinds() []shard.Kind { return []shard.Kind{shard.KindGroup} }

// Apply implements shard.Component. A local join or sync that has to wait is parked;
// all other commands are answered by the reply in local.Result.
func (g *groups) Apply(e *replica.Entry, _ shard.Kind, payload []byte, _ int, local *shard.Command) error {
	c, err := group.Decode(payload)
	if err != nil {
		return fmt.Errorf("a command of a consumer group: %w", err)
	}
	if fault.Planted && g.injectFault(e, c) {
		return nil
	}
	g.watchMissed(e, c)
	g.state.Begin(e.Now, e.Term)
	r := g.state.Apply(e.Now, c, &g.fx)
	g.trackTopics(e, c)
	g.replanAfter(c)
	if local == nil {
		g.timeUnanswered(c)
		return nil
	}
	switch c := c.(type) {
	case *group.Join:
		g.park(g.joins, memberKey{c.Group, c.Member}, local, r)
		local.Err = r.Join.Err
	case *group.Sync:
		g.park(g.syncs, memberKey{c.Group, c.Member}, local, r)
		local.Err = r.Sync.Err
	case *group.Commit:
		if known, ok := g.state.Session(c.Group, c.Member); r.Err == nil && ok && known.Type == group.Classic {
			g.sessions.touch(memberKey{c.Group, c.Member})
		}
		g.dropStaleOffsets(c)
		local.Err = r.Err
	default:
		local.Result, local.Err = r, r.Err
	}
	return nil
}

// replanAfter recomputes the target assignment after a membership change that no heartbeat waits
// for.
func (g *groups) replanAfter(c group.Command) {
	switch c := c.(type) {
	case *group.Join:
		g.replan(c.Group)
	case *group.Leave:
		g.replan(c.Group)
	case *group.Expire:
		g.replan(c.Group)
	case *group.Heartbeat:
		if c.Epoch == group.LeaveEpoch {
			g.replan(c.Group)
		}
	}
}

// timeUnanswered starts the session of a member whose request the leader has given up, but which was logged all the same.
// Its client may never return under that id, and without a timer the member would keep its partitions permanently.
func (g *groups) timeUnanswered(c group.Command) {
	switch c := c.(type) {
	case *group.Join:
		g.sessions.touch(memberKey{c.Group, c.Member})
	case *group.Heartbeat:
		g.sessions.touch(memberKey{c.Group, c.Member})
	}
}

// injectFault injects the deliberate bugs for offset commits (package fault). It reports
// whether to skip the command.
func (g *groups) injectFault(e *replica.Entry, c group.Command) bool {
	commit, ok := c.(*group.Commit)
	if !ok {
		return false
	}
	if d, ok := g.state.Describe(commit.Group); ok && fault.On(fault.ZombieCommit) && commit.Member != "" && len(d.Members) > 0 {
		commit.Member, commit.Generation = d.Members[0].Member, d.Generation
	}
	for _, t := range commit.Topics {
		for _, p := range t.Partitions {
			if p.Partition < 0 && fault.On(fault.PoisonCommand) {
				panic("a partition below 0")
			}
		}
	}
	return fault.On(fault.LoseOffset) && e.Index%8 == 0
}

// Tick implements shard.Component. It runs after an entry's commands and answers the completed
// joins and syncs.
func (g *groups) Tick(e *replica.Entry) {
	g.state.Begin(e.Now, e.Term)
	g.state.Tick(e.Now, e.Hold, &g.fx)
	for i := range g.fx.Joined {
		j := &g.fx.Joined[i]
		g.wake(g.joins, memberKey{j.Group, j.Member}, group.Reply{Join: j.Reply})
	}
	for i := range g.fx.Synced {
		s := &g.fx.Synced[i]
		g.wake(g.syncs, memberKey{s.Group, s.Member}, group.Reply{Sync: s.Reply})
	}
	g.fx.Reset()
}

// RewindTime implements shard.Component.
func (g *groups) RewindTime(e *replica.Entry) { g.state.RewindTime(e.Now) }

// NextDeadline implements shard.Component.
func (g *groups) NextDeadline() (record.LogTime, bool) { return g.state.NextDeadline() }

// LeaderChanged implements shard.Component. Waiting requests fail and retry at the new
// leader, which restarts every member's session timeout.
func (g *groups) LeaderChanged(self bool, _ record.NodeID, _ record.Term) {
	g.failWaiters(replica.ErrNotLeader)
	g.sessions.clear()
	clear(g.planners)
	if !self {
		return
	}
	for id, member := range g.state.Members() {
		g.sessions.touch(memberKey{id, member})
	}
	// Propose a Configure command if this node's settings differ from the last leader's, or if
	// a rebalance is in progress: a rebalance resumes only when an entry of the new term is
	// applied.
	if wanted := g.all.settings; g.state.Settings() != wanted || g.state.Rebalancing() {
		g.proposeOwn(&group.Configure{Settings: wanted})
	}
	g.dropDeletedOffsets(g.state.Topics())
	g.followRecoveries()
}

// proposeOwn proposes a command that no caller waits for. If it is lost, the next timer or
// leader proposes it again.
func (g *groups) proposeOwn(c group.Command) {
	g.s.ProposeOwn(shard.KindGroup, c.AppendTo(nil), func(any, error) {})
}

// Reset implements shard.Component.
func (g *groups) Reset() {
	g.failWaiters(replica.ErrNotLeader)
	g.sessions.clear()
	clear(g.planners)
	g.state = group.New()
	g.fx.Reset()
}

// Sections implements shard.Component.
func (g *groups) Sections(add func(shard.Kind, shard.Section)) { add(shard.KindGroup, g.state) }

// dropStaleOffsets drops offsets that were committed for a topic while it was being deleted.
func (g *groups) dropStaleOffsets(c *group.Commit) {
	var gone []record.TopicID
	for i := range c.Topics {
		if t := g.all.node.Topics.ByName("", c.Topics[i].Name); t == nil || t.Hidden || t.ID != c.Topics[i].Topic {
			gone = append(gone, c.Topics[i].Topic)
		}
	}
	g.dropDeletedOffsets(gone)
}

// dropDeletedOffsets drops the offsets of any of these topics that were deleted. Ids are
// never reused, so an id that the catalog assigned and no topic has belongs to a
// deleted topic.
func (g *groups) dropDeletedOffsets(ids []record.TopicID) {
	if len(ids) == 0 {
		return
	}
	g.all.catalog.Gone(ids, func(gone []record.TopicID) {
		if len(gone) > 0 {
			g.s.Post(func() { g.dropOffsets(gone) })
		}
	})
}

// dropOffsets drops the offsets of deleted topics, if this node leads and there are
// any.
func (g *groups) dropOffsets(ids []record.TopicID) {
	if !g.s.Leads() {
		return
	}
	c := &group.Forget{}
	for _, id := range ids {
		if g.state.HasTopic(id) {
			c.Topics = append(c.Topics, id)
		}
	}
	if len(c.Topics) > 0 {
		g.proposeOwn(c)
	}
}
