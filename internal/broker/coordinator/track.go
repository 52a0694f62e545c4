package coordinator

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// A partition without a commit has no offset from which missed records could be counted. So the leader logs
// a group.Track with the log start offsets when consumers have committed in only a part of a topic. If that
// fails, the group's next commit in the topic tries again.

// groupTopic names a topic of a group.
type groupTopic struct {
	group string
	topic record.TopicID
}

// trackUncommitted must be called after a command is applied, and watchMissed before.
func (g *groups) trackUncommitted() {
	w := &g.missed
	for _, id := range w.committed {
		t, key := g.all.node.Topics.ByID(id), groupTopic{w.group, id}
		if t == nil || !g.state.Untracked(key.group, id, len(t.Partitions)) || w.tracking[key] {
			continue
		}
		w.tracking[key] = true
		g.s.Post(func() {
			g.all.node.Views(t.Partitions, shard.Fresh, func(views []shard.View, err error) {
				g.s.Post(func() { g.logTrack(key, views, err) })
			})
		})
	}
}

func (g *groups) logTrack(key groupTopic, views []shard.View, err error) {
	delete(g.missed.tracking, key)
	if err != nil || !g.s.Leads() {
		return
	}
	c := &group.Track{Group: key.group, Topic: key.topic, Starts: make([]record.Offset, len(views))}
	for i := range views {
		c.Starts[i] = views[i].Start
	}
	g.proposeOwn(c)
}
