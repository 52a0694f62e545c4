package coordinator

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// GroupSurvey is a copy of a consumer group from this node's replica. The caller owns it.
type GroupSurvey struct {
	group.Description
	Offsets []group.Offset
}

// surveyBatch is how many groups are copied in one round of a shard's loop.
const surveyBatch = 64

// SurveyGroups answers with the groups of a shard, or only with the one called name if
// that is not "". It is for monitoring: it works on a follower too, where the answer may
// be slightly out of date. ErrClosed.
func (co *Coordinator) SurveyGroups(id record.ShardID, name string, done func([]GroupSurvey, error)) {
	s := co.node.Shard(id)
	if s.Closed() {
		done(nil, replica.ErrStopped)
		return
	}
	s.Post(func() {
		names := []string{name}
		if name == "" {
			names = co.groups[id].state.Names()
		}
		co.survey(id, names, nil, done)
	})
}

// survey copies the next batch of a shard's groups, on its loop.
func (co *Coordinator) survey(id record.ShardID, names []string, found []GroupSurvey, done func([]GroupSurvey, error)) {
	state, n := co.groups[id].state, min(surveyBatch, len(names))
	for _, name := range names[:n] {
		d, ok := state.Describe(name)
		if !ok {
			continue
		}
		for i := range d.Members {
			m := &d.Members[i]
			m.Metadata, m.Assignment = nil, slices.Clone(m.Assignment)
		}
		found = append(found, GroupSurvey{Description: d, Offsets: slices.Collect(state.Offsets(name))})
	}
	if n == len(names) {
		done(found, nil)
		return
	}
	co.node.Shard(id).Post(func() { co.survey(id, names[n:], found, done) })
}
