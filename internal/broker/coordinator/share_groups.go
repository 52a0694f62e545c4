package coordinator

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// ShareGroupActive reports to done whether a share group has members, according to this node's
// replica of the group's shard or else to its leader. Errors are those of shard.Node.Query.
func (h Hooks) ShareGroupActive(id string, done func(bool, error)) {
	q := &summaryQuery{co: h.c, name: id}
	h.c.node.Query(h.c.node.Home(id), q, shard.Recent, func(err error) {
		done(q.summary.Type == group.Share && q.summary.Phase != group.Empty, err)
	})
}

// summaryQuery asks for the summary of a group, which is zero if the group does not exist.
type summaryQuery struct {
	co      *Coordinator
	name    string
	summary group.Summary
}

func (*summaryQuery) Kind() shard.QueryKind     { return shard.QueryGroupSummary }
func (q *summaryQuery) Request(f *codec.Fields) { f.String(&q.name) }
func (q *summaryQuery) Reply(f *codec.Fields)   { summaryFields(f, &q.summary) }

func (q *summaryQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		q.summary, _ = q.co.groupsIn(s.ID()).state.Summary(q.name)
		return nil
	})
}
