package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// positions is the part of the controller that copies the state of consumers.
type positions struct {
	// latest is the last round. oldest is the first whose positions wait for the copy, or nil. The
	// rounds between them are dropped.
	latest, oldest *round
	copied         map[string]copiedGroup
	// listedGroups is what listGroups has saved, or nil if that is not known.
	listedGroups map[Key]bool
	// itemsAt is the start of the last round whose items were all applied.
	itemsAt time.Duration
}

// copiedGroup is what was last copied for a group.
type copiedGroup struct {
	topics []group.CommitTopic
	at     time.Duration
	// moved is set once the group has been used here.
	moved bool
}

// offer makes a round's positions wait for the copy.
func (c *controller) offer(r *round) {
	r.hasPositions = r.hasPositions && r.verified
	c.latest = r
	if c.oldest == nil && r.hasPositions {
		c.oldest = r
	}
}

// reached reports whether the last stable offsets here have reached a round's ends in all given
// topics. possible is false if they never will, because the round lacks a topic.
func (r *round) reached(topics []Topic, here local) (reached, possible bool) {
	bound := stable
	if fault.On(fault.OffsetsBeforeMarker) {
		bound = end
	}
	reached = r.hasPositions
	for _, t := range topics {
		e := r.ends[t.ID]
		if e == nil {
			return false, false
		}
		reached = reached && (e.lack(here[t.ID], bound) == 0 || fault.On(fault.OffsetsBeforeRecords))
	}
	return reached, r.hasPositions
}

// reached is round.reached, and also requires the output that the source has written to a topic after it was opened
// here. Those late writes arrive only in NAME.diverged.
func (c *controller) reached(r *round, topics []Topic, here local) (reached, possible bool) {
	reached, possible = r.reached(topics, here)
	if !slices.ContainsFunc(c.topics, Topic.switched) {
		return reached, possible
	}
	listed := byName(r.listed)
	for name, t := range lastCopies(c.topics) {
		switch e, saving := r.ends[t.ID], t.Mirror.Phase.Copies(); {
		case !t.switched() || listed[name] == nil:
		case e == nil, !saving && e.unsaved(here[t.ID]) > 0:
			return false, false
		case saving && e.lack(here[t.ID], stable) > 0:
			reached = false
		}
	}
	return reached, possible
}

// applyPositions applies the newest positions that the copy has reached, if there are any.
func (c *controller) applyPositions(here local, done func()) {
	topics := slices.DeleteFunc(slices.Clone(c.topics), func(t Topic) bool {
		p := c.progress[t.ID]
		t.Note.Synced = t.Note.Synced || p != nil && p.caughtUp
		return !t.takesPositions()
	})
	if c.wentBack() {
		c.oldest, c.otherStreams = nil, otherStreams{}
	}
	r := c.nextPositions(topics, here)
	if r == nil {
		if c.report.Items.HeldBy != "" { // that topic may be following by now
			c.report.Items.HeldBy = cmp.Or(c.holdsItems(c.latest), c.laggingStream)
		}
		done()
		return
	}
	included := map[record.TopicID]bool{}
	for _, t := range topics {
		included[t.ID] = true
	}
	for id, p := range c.progress {
		if !p.caughtUp && len(topics) > 0 {
			p.owed = cmp.Or(r.ends[id], p.owed)
		}
	}
	applied := func(err error) {
		c.report.outcome(applying, err)
		if err == nil {
			c.report.OffsetsAt = r.at
			for _, t := range topics {
				if p := c.progress[t.ID]; p != nil {
					p.positionsAt = r.started
				}
			}
		}
		c.applyItems(r, done)
	}
	c.listGroups(r.groups, func(unlisted error) {
		if len(topics) == 0 {
			c.report.OffsetsAt = 0 // no topic has offsets that could grow old
			c.applyItems(r, done)
			return
		}
		c.copyGroups(r.groups, included, func(err error) {
			if err != nil || r.state == nil {
				applied(cmp.Or(err, unlisted))
				return
			}
			r.state(func(p *shard.Partition) bool { return included[p.Topic().ID] }, c.after(func(err error) { applied(cmp.Or(err, unlisted)) }))
		})
	})
}

// GroupKey returns the key of a consumer group whose offsets a mirror copies.
func GroupKey(name string) Key { return KeyOf("groups", name) }

// groupsList names the list of those groups.
func groupsList(id job.ID) string { return fmt.Sprintf("groups-%d", id) }

// listGroups saves which groups have offsets at the source in a topic that has not opened here, so that no node
// deletes their offsets. That includes the groups that have moved, which a deletion would turn into copies again.
func (c *controller) listGroups(groups []source.Group, done func(error)) {
	closed, listed := map[record.TopicID]bool{}, map[Key]bool{}
	for _, t := range c.topics {
		closed[t.ID] = t.Mirror.Phase.Closed()
	}
	isCopied := func(o source.Offset) bool {
		t := c.broker.Metadata.Topic(o.Topic)
		return t != nil && closed[t.ID]
	}
	for _, g := range groups {
		if slices.ContainsFunc(g.Offsets, isCopied) {
			listed[GroupKey(g.Name)] = true
		}
	}
	if c.listedGroups != nil && maps.Equal(listed, c.listedGroups) {
		done(nil)
		return
	}
	c.listedGroups = nil
	SaveOwned(c.broker, groupsList(c.env.Job.ID), listed, c.after(func(err error) {
		if err != nil {
			done(fmt.Errorf("listing the copied groups: %w", err))
			return
		}
		c.listedGroups = listed
		done(nil)
	}))
}

// nextPositions removes and returns the newest round that the copy has reached, or nil.
func (c *controller) nextPositions(topics []Topic, here local) *round {
	oldest := c.oldest
	if oldest == nil {
		return nil
	}
	latestReached, latestPossible := c.reached(c.latest, topics, here)
	if latestReached {
		c.oldest = nil
		return c.latest
	}
	reached, possible := c.reached(oldest, topics, here)
	if reached || !possible {
		c.oldest = nil
		if latestPossible {
			c.oldest = c.latest
		}
	}
	if !reached {
		return nil
	}
	return oldest
}

// holdsPositions reports whether the positions have waited for more than a round, and for a transaction
// of this topic.
func (c *controller) holdsPositions(t Topic, here []mirrors.Position) bool {
	if c.oldest == nil || c.oldest == c.latest || !t.takesPositions() {
		return false
	}
	e := c.oldest.ends[t.ID]
	return e != nil && e.lack(here, end) == 0 && e.lack(here, stable) > 0
}

// copyGroups copies the offsets that groups have in the included topics, unless they are unchanged.
func (c *controller) copyGroups(groups []source.Group, included map[record.TopicID]bool, done func(error)) {
	var changed []*group.Copy
	present, now := map[string]bool{}, c.env.Mono()
	for _, g := range groups {
		topics, last := c.offsetsOf(g, included), c.copied[g.Name]
		if len(topics) == 0 {
			continue
		}
		present[g.Name] = true
		if (!last.moved || c.spec.FillGroups) &&
			(now-last.at >= refreshRounds*c.spec.Interval() || !slices.EqualFunc(topics, last.topics, sameOffsets)) {
			changed = append(changed, &group.Copy{Group: g.Name, Topics: topics})
		}
	}
	maps.DeleteFunc(c.copied, func(name string, _ copiedGroup) bool { return !present[name] })
	each(c.task, changed, func(g *group.Copy, ended func(error)) {
		c.copyOffsets(g, c.after(func(err error) {
			moved := errors.Is(err, group.ErrMoved)
			if err != nil && !moved {
				delete(c.copied, g.Group)
				ended(fmt.Errorf("copying the offsets of the group %q: %w", g.Group, err))
				return
			}
			c.copied[g.Group] = copiedGroup{g.Topics, now, moved}
			ended(nil)
		}))
	}, func(err error) {
		c.report.Groups, c.report.Moved = len(present), nil
		for _, g := range groups {
			if c.copied[g.Name].moved && len(c.report.Moved) < maxListed {
				c.report.Moved = append(c.report.Moved, g.Name[:min(len(g.Name), maxListedName)])
			}
		}
		done(err)
	})
}

// copyOffsets copies a group's offsets. done runs on any goroutine, and receives group.ErrMoved for a group
// that is in use here, also if its missing offsets were filled in.
func (c *controller) copyOffsets(g *group.Copy, done func(error)) {
	groups, fill := c.broker.Groups, c.spec.FillGroups
	groups.CopyOffsets(g, func(err error) {
		if !fill || !errors.Is(err, group.ErrMoved) {
			done(err)
			return
		}
		groups.FillOffsets((*group.Fill)(g), func(failure error) { done(cmp.Or(failure, err)) })
	})
}

// offsetsOf returns a group's offsets in the included topics, sorted.
func (c *controller) offsetsOf(g source.Group, included map[record.TopicID]bool) (topics []group.CommitTopic) {
	slices.SortFunc(g.Offsets, func(a, b source.Offset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, o := range g.Offsets {
		t := c.broker.Metadata.Topic(o.Topic)
		if t == nil || !included[t.ID] || o.Partition < 0 || int(o.Partition) >= len(t.Partitions) {
			continue
		}
		if n := len(topics); n == 0 || topics[n-1].Topic != t.ID {
			topics = append(topics, group.CommitTopic{Topic: t.ID, Name: t.Name})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, group.CommitPartition{
			Partition: o.Partition,
			Offset:    o.Offset,
			Epoch:     source.NoEpoch,
			Metadata:  o.Metadata,
		})
	}
	return topics
}

func sameOffsets(a, b group.CommitTopic) bool {
	return a.Topic == b.Topic && slices.Equal(a.Partitions, b.Partitions)
}
