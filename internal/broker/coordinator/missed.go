package coordinator

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// A committed offset below the log start offset shows that the group has missed records, until a commit
// replaces it. So the leader compares each replaced offset with shard.Replica.RemovedEnd, and logs
// a group.Missed. Commits never wait for that. If another node leads the partition, this node's bounds may be
// old, so it checks again up to missedCheckDelay later, and then ignores a removal that may have followed the
// commit. A change of leader in between loses the increment.

// missedWatch is the leader's state for counting missed records. The shard's loop owns it.
type missedWatch struct {
	replaced []group.Missed // reused for each command
	remote   []remoteCommit // waiting for the next check

	// committed has the topics in which the current command commits for group.
	group     string
	committed []record.TopicID
	// tracking is set while the bounds for a group.Track are being read.
	tracking map[groupTopic]bool
}

// remoteCommit is a replaced offset in a partition that another node leads.
type remoteCommit struct {
	group.Missed
	partition *shard.Partition
	at        record.LogTime
	// start is the log start offset that this node knew at the commit, if it has no replica.
	start record.Offset
}

// watchesMissed is false for an earlier leader's entries, because their partitions may have lost records since.
func (g *groups) watchesMissed(e *replica.Entry) bool {
	return g.s.Leads() && e.Term == g.s.Term()
}

// watchMissed must be called before a command is applied.
func (g *groups) watchMissed(e *replica.Entry, c group.Command) {
	n, w := g.all.node, &g.missed
	w.committed = w.committed[:0]
	if !g.watchesMissed(e) {
		return
	}
	w.group, w.committed = g.state.AppendCommitted(w.committed, c)
	w.replaced = g.state.AppendReplaced(w.replaced[:0], c)
	for _, m := range w.replaced {
		t := n.Topics.ByID(m.Topic)
		if t == nil || m.Partition < 0 || int(m.Partition) >= len(t.Partitions) {
			continue
		}
		p := t.Partitions[m.Partition]
		later := remoteCommit{Missed: m, partition: p, at: e.Now}
		if r := p.Replica(); r != nil {
			g.logMissed(m, r.RemovedEnd())
		} else if bounds, known := p.LastBounds(); known {
			later.start = bounds.Start
		}
		if p.Leader() != n.ID {
			g.checkLater(later)
		}
	}
}

// logMissed proposes m if the removed records end above its first offset.
func (g *groups) logMissed(m group.Missed, end record.Offset) {
	if end > m.From {
		g.proposeOwn(&group.Missed{Group: m.Group, Topic: m.Topic, Partition: m.Partition, From: m.From, To: end})
	}
}

func (g *groups) checkLater(c remoteCommit) {
	w := &g.missed
	w.remote = append(w.remote, c)
	switch len(w.remote) {
	case 1:
		g.all.node.Clock.AfterFunc(missedCheckDelay, func() { g.s.Post(g.checkRemoteCommits) })
	case missedCheckBatch:
		g.checkRemoteCommits()
	}
}

// checkRemoteCommits sends one query to each shard that the waiting commits refer to.
func (g *groups) checkRemoteCommits() {
	byShard := map[record.ShardID][]remoteCommit{}
	for _, c := range g.missed.remote {
		byShard[c.partition.Shard()] = append(byShard[c.partition.Shard()], c)
	}
	g.missed.remote = nil
	for _, id := range shard.SortedKeys(byShard) {
		commits, q := byShard[id], new(logStartsQuery)
		for _, c := range commits {
			q.ids = append(q.ids, c.partition.ID())
		}
		slices.Sort(q.ids)
		q.ids = slices.Compact(q.ids)
		g.all.node.Query(id, q, shard.Fresh, func(err error) {
			if err == nil && len(q.starts) == len(q.ids) {
				g.s.Post(func() { g.logRemoteMissed(commits, q) })
			}
		})
	}
}

func (g *groups) logRemoteMissed(commits []remoteCommit, q *logStartsQuery) {
	for _, c := range commits {
		i, _ := slices.BinarySearch(q.ids, c.partition.ID())
		end := q.starts[i].removedEnd
		if q.starts[i].since+missedClockMargin > c.at {
			end = min(end, c.start)
		}
		if g.s.Leads() {
			g.logMissed(c.Missed, end)
		}
	}
}

// RemovedEnd passes done a partition's shard.Replica.RemovedEnd, at any node. start is the result if the shard's
// reply lacks the partition. done and the errors are as for shard.Node.Query.
func (co *Coordinator) RemovedEnd(p *shard.Partition, start record.Offset, done func(record.Offset, error)) {
	if r := p.Replica(); r != nil {
		done(r.RemovedEnd(), nil)
		return
	}
	q := &logStartsQuery{ids: []record.PartitionID{p.ID()}}
	co.node.Query(p.Shard(), q, shard.Fresh, func(err error) {
		if err == nil && len(q.starts) == 1 {
			start = q.starts[0].removedEnd
		}
		done(start, err)
	})
}

// logStartsQuery asks where the removed records of some partitions of a shard end.
type logStartsQuery struct {
	ids    []record.PartitionID // sorted
	starts []logStart           // zero for a partition that the shard does not have
}

// logStart is the result of shard.Partition.RemovedEndSince.
type logStart struct {
	removedEnd record.Offset
	since      record.LogTime
}

func (*logStartsQuery) Kind() shard.QueryKind { return shard.QueryLogStarts }

func (q *logStartsQuery) Request(f *codec.Fields) {
	codec.List(f, &q.ids, missedCheckBatch, codec.Uint)
}

func (q *logStartsQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.starts, missedCheckBatch, func(f *codec.Fields, s *logStart) {
		codec.Int(f, &s.removedEnd)
		codec.Int(f, &s.since)
	})
}

func (q *logStartsQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		q.starts = make([]logStart, len(q.ids))
		for i, id := range q.ids {
			if p := s.Partition(id); p != nil {
				q.starts[i].removedEnd, q.starts[i].since = p.RemovedEndSince()
			}
		}
		return nil
	})
}
