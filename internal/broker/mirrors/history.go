package mirrors

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// MetadataLog is this node's member of the metadata group.
type MetadataLog interface {
	Group() *replica.Group
	// Post runs fn on the group's loop.
	Post(fn func())
}

// Log describes one Raft log of a source.
type Log struct {
	Shard record.ShardID
	Point replica.Point
	// Continuity compares the log with the point that the reader has named, and is Continued without one.
	Continuity replica.Continuity
}

// Fields describes the log in messages between nodes and between clusters.
func (l *Log) Fields(f *codec.Fields) {
	codec.Uint(f, &l.Shard)
	codec.Uint(f, &l.Point.Index)
	codec.Uint(f, &l.Point.Term)
	codec.Int(f, &l.Point.Time)
	codec.Int(f, &l.Point.Anchor)
	codec.Uint(f, &l.Continuity)
	f.Require(l.Continuity <= replica.Forgotten, "continuity")
}

// Logs passes done the metadata log and each shard's log, compared with what an earlier call at any node has
// returned. They include every entry that was committed before the call. Errors: those of
// shard.Node.Query. If the node closes meanwhile, done may not be called.
func (x *Mirrors) Logs(seen []Log, done func([]Log, error)) {
	points := map[record.ShardID]replica.Point{}
	for _, l := range seen {
		points[l.Shard] = l.Point
	}
	x.node.ReadBarrier(record.MetadataShard, func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		x.metadata.Post(func() {
			shards := x.node.Shards()
			logs := make([]Log, 1+len(shards))
			logs[0] = describeLog(x.metadata.Group(), points[record.MetadataShard])
			answered := shard.Gather(len(shards), func(err error) { done(logs, err) })
			for i, id := range shards {
				q := &logQuery{seen: Log{Shard: id, Point: points[id]}}
				x.node.Query(id, q, shard.Fresh, func(err error) {
					if err == nil {
						logs[1+i] = q.found
					}
					answered(err)
				})
			}
		})
	})
}

// describeLog must be called on the group's loop.
func describeLog(g *replica.Group, seen replica.Point) Log {
	l := Log{Shard: g.ID(), Point: g.Point()}
	if seen.Index > 0 {
		l.Continuity = g.Continues(seen)
	}
	return l
}

// logQuery is Logs for one shard.
type logQuery struct{ seen, found Log }

func (*logQuery) Kind() shard.QueryKind     { return shard.QueryMirrorLog }
func (q *logQuery) Request(f *codec.Fields) { q.seen.Fields(f) }
func (q *logQuery) Reply(f *codec.Fields)   { q.found.Fields(f) }

func (q *logQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		g := s.Group()
		if g == nil { // the replica has moved away
			return replica.ErrNotLeader
		}
		q.found = describeLog(g, q.seen.Point)
		return nil
	})
}
