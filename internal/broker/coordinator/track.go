package coordinator

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// A partition without a commit has no offset from which lag and missed records could be counted. So the leader
// logs a group.Track with the partitions' bounds when consumers come to a topic. If that fails, the group's next
// assignment, or its next commit in the topic, tries again.

// groupTopic names a topic of a group.
type groupTopic struct {
	group string
	topic record.TopicID
}

// trackTopics must be called after a command is applied, and watchMissed before.
func (g *groups) trackTopics(e *replica.Entry, c group.Command) {
	if !g.watchesMissed(e) {
		return
	}
	switch c := c.(type) {
	case *group.Sync:
		if len(c.Assignments) > 0 {
			g.trackSubscriptions(c.Group)
		}
	case *group.Assign:
		g.trackSubscriptions(c.Group)
	}
	for _, id := range g.missed.committed {
		if t := g.all.node.Topics.ByID(id); t != nil && g.state.Untracked(g.missed.group, id, len(t.Partitions)) {
			g.track(g.missed.group, t)
		}
	}
}

func (g *groups) trackSubscriptions(name string) {
	for _, topic := range g.state.NewSubscriptions(name) {
		g.track(name, g.all.node.Topics.ByName("", topic))
	}
}

// track reads the bounds of a topic, which may be nil, and proposes a group.Track.
func (g *groups) track(name string, t *shard.Topic) {
	if t == nil || t.Hidden || g.missed.tracking[groupTopic{name, t.ID}] {
		return
	}
	g.missed.tracking[groupTopic{name, t.ID}] = true
	c := &group.Track{Group: name, Topic: t.ID, Name: t.Name}
	g.s.Post(func() {
		g.all.node.Views(t.Partitions, shard.Fresh, func(views []shard.View, err error) {
			g.s.Post(func() { g.logTrack(c, views, err) })
		})
	})
}

func (g *groups) logTrack(c *group.Track, views []shard.View, err error) {
	delete(g.missed.tracking, groupTopic{c.Group, c.Topic})
	if err != nil || !g.s.Leads() {
		return
	}
	for i := range views {
		c.Partitions = append(c.Partitions, group.Bounds{Start: views[i].Start, End: views[i].High})
	}
	g.proposeOwn(c)
}
