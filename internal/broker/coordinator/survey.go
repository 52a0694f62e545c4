package coordinator

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// GroupSurvey is a copy of a consumer group, without its members' Metadata. The caller owns it.
type GroupSurvey struct {
	group.Description
	Offsets []group.Offset
}

// surveyBatch is how many groups are copied in one round of a shard's loop.
const surveyBatch = 64

// SurveyGroups answers with the groups of a shard, or only with the one called name if
// that is not "". It is for monitoring: it works at any node, and the answer may be slightly
// out of date. Errors are those of shard.Node.Query.
func (co *Coordinator) SurveyGroups(id record.ShardID, name string, done func([]GroupSurvey, error)) {
	q := &surveyQuery{co: co, name: name}
	co.node.Query(id, q, shard.Recent, func(err error) {
		for i := range q.found {
			q.found[i].Offsets = co.visibleOffsets(q.found[i].Offsets)
		}
		done(q.found, err)
	})
}

// HomeOf returns the shard that holds a group.
func (co *Coordinator) HomeOf(name string) record.ShardID { return co.node.Home(name) }

// surveyQuery is SurveyGroups.
type surveyQuery struct {
	co    *Coordinator
	name  string
	found []GroupSurvey
}

func (q *surveyQuery) Kind() shard.QueryKind { return shard.QueryGroups }

func (q *surveyQuery) Request(f *codec.Fields) { f.String(&q.name) }

func (q *surveyQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, shard.AnyLength, func(f *codec.Fields, s *GroupSurvey) {
		surveyFields(f, s)
		codec.List(f, &s.Missed, shard.AnyLength, missedFields)
		codec.List(f, &s.Tracked, shard.AnyLength, trackedFields)
	})
}

func (q *surveyQuery) Answer(s *shard.Shard, done func(error)) {
	if s.Closed() {
		done(replica.ErrStopped)
		return
	}
	s.Post(func() {
		names := []string{q.name}
		if q.name == "" {
			names = q.co.groupsIn(s.ID()).state.Names()
		}
		q.survey(s, names, done)
	})
}

// survey copies the next batch of a shard's groups, on its loop.
func (q *surveyQuery) survey(s *shard.Shard, names []string, done func(error)) {
	state, n := q.co.groupsIn(s.ID()).state, min(surveyBatch, len(names))
	for _, name := range names[:n] {
		d, ok := state.Describe(name)
		if !ok {
			continue
		}
		for i := range d.Members {
			m := &d.Members[i]
			m.Metadata, m.Assignment = nil, slices.Clone(m.Assignment)
		}
		q.found = append(q.found, GroupSurvey{Description: d, Offsets: slices.Collect(state.Offsets(name))})
	}
	if n == len(names) {
		done(nil)
		return
	}
	s.Post(func() { q.survey(s, names[n:], done) })
}

func summaryFields(f *codec.Fields, s *group.Summary) {
	f.String(&s.Group)
	f.String(&s.ProtocolType)
	codec.Uint(f, &s.Phase)
	typeField(f, &s.Type)
}

func typeField(f *codec.Fields, t *group.Type) {
	codec.Uint(f, t)
	f.Require(*t <= group.Share, "type of a group")
}

func surveyFields(f *codec.Fields, s *GroupSurvey) {
	summaryFields(f, &s.Summary)
	codec.Int(f, &s.Generation)
	codec.Int(f, &s.TargetEpoch)
	codec.Uint(f, &s.Cause.Reason)
	f.Require(s.Cause.Reason <= group.ShardRecovered, "reason of a rebalance")
	f.String(&s.Cause.Member)
	f.String(&s.Cause.ClientHost)
	codec.Int(f, &s.Cause.At)
	f.String(&s.Protocol)
	f.String(&s.Leader)
	codec.List(f, &s.Members, shard.AnyLength, memberFields)
	codec.List(f, &s.Offsets, shard.AnyLength, func(f *codec.Fields, o *group.Offset) {
		codec.Uint(f, &o.Topic)
		f.String(&o.Name)
		codec.Int(f, &o.Partition)
		codec.Int(f, &o.Offset)
		codec.Int(f, &o.Epoch)
		f.String(&o.Metadata)
		f.Bool(&o.Unstable)
		f.Require(o.Partition >= 0, "partition")
	})
}

func missedFields(f *codec.Fields, m *group.MissedRecords) {
	codec.Uint(f, &m.Topic)
	f.String(&m.Name)
	codec.Int(f, &m.Partition)
	codec.Int(f, &m.Count)
	codec.Int(f, &m.CountedTo)
	codec.Int(f, &m.At)
	codec.Int(f, &m.Backlog)
	codec.Int(f, &m.DeletedBacklog)
}

func trackedFields(f *codec.Fields, t *group.TrackedTopic) {
	codec.Uint(f, &t.Topic)
	f.String(&t.Name)
	codec.Int(f, &t.Partitions)
	f.Bool(&t.Left)
}

func memberFields(f *codec.Fields, m *group.Member) {
	for _, text := range []*string{&m.Member, &m.Instance, &m.ClientID, &m.ClientHost, &m.Rack, &m.Pattern} {
		f.String(text)
	}
	f.Bytes(&m.Assignment)
	typeField(f, &m.Type)
	codec.Int(f, &m.Epoch)
	codec.List(f, &m.Topics, shard.AnyLength, (*codec.Fields).String)
	codec.List(f, &m.Assigned, shard.AnyLength, partitionsFields)
	codec.List(f, &m.Target, shard.AnyLength, partitionsFields)
}

func partitionsFields(f *codec.Fields, t *group.TopicPartitions) {
	codec.Uint(f, &t.ID)
	uuid := t.UUID[:]
	f.Bytes(&uuid)
	f.Require(len(uuid) == len(t.UUID), "uuid")
	if f.Reading() {
		copy(t.UUID[:], uuid)
	}
	f.String(&t.Name)
	codec.List(f, &t.Partitions, shard.AnyLength, codec.Int)
}
