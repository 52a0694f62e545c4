package console

import (
	"cmp"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
)

// queueRow is a queue as lists show it.
type queueRow struct {
	Name    string
	Verdict status
	browse.Counts
	In, Out float64 // messages/s
	Oldest  time.Duration
	Spark   string
	Dead    bool // the queue is a dead-letter target
	Unknown bool // the queue's shard is silent
	Href    string
	// Groups are the groups that read a stream.
	Groups []*groupTrack
	queue  *browse.Log
}

func queuesView(q *request) (*view, error) {
	q.findSilent()
	var all []*queueRow
	readers := q.groupsByPartition()
	for _, x := range q.logs().ListQueues() {
		r := q.queueRow(x)
		r.countGroups(readers[x.ID()])
		all = append(all, r)
	}
	number := func(of func(*queueRow) int64) func(a, b *queueRow) int {
		return func(a, b *queueRow) int { return cmp.Compare(of(a), of(b)) }
	}
	p := arrange(q, all, columns[*queueRow]{
		"queue": func(a, b *queueRow) int { return compareNames(a.Name, b.Name) },
		"state": func(a, b *queueRow) int {
			return cmp.Or(cmp.Compare(a.Verdict.rank, b.Verdict.rank), compareNames(a.Name, b.Name))
		},
		"ready":     number(func(r *queueRow) int64 { return r.Ready }),
		"unacked":   number(func(r *queueRow) int64 { return r.Unacked }),
		"in":        func(a, b *queueRow) int { return cmp.Compare(a.In, b.In) },
		"out":       func(a, b *queueRow) int { return cmp.Compare(a.Out, b.Out) },
		"consumers": number(func(r *queueRow) int64 { return r.Consumers }),
	}, "state", func(r *queueRow) string { return r.Name + " " + r.Verdict.Word })
	for _, r := range p.Rows {
		if len(r.Groups) == 0 { // the queue's own history knows nothing of groups
			r.Oldest = q.oldest(r)
			q.c.history.draw(r.queue.ID(), func(t *trace) { r.Spark = t.spark(queueReady) })
		}
	}
	return &view{page: "queues", Title: "Queues", Data: p}, nil
}

// groupsByPartition returns the sampled groups that read each partition, sorted by name.
func (q *request) groupsByPartition() map[record.PartitionID][]*groupTrack {
	groups := q.c.history.groupsOf(q)
	slices.SortFunc(groups, func(a, b *groupTrack) int { return compareNames(a.Name, b.Name) })
	all := map[record.PartitionID][]*groupTrack{}
	for _, g := range groups {
		for _, p := range g.Parts {
			all[p.Log.ID()] = append(all[p.Log.ID()], g)
		}
	}
	return all
}

// countGroups makes a stream's row show the progress of its groups. Reading removes nothing from a stream, so
// its own figures look as if nobody consumed it. Ready and Oldest are those of the group that is furthest behind.
func (r *queueRow) countGroups(groups []*groupTrack) {
	if len(groups) == 0 || r.Unknown || !r.queue.IsStream() {
		return
	}
	r.Groups, r.Ready, r.Oldest = groups, 0, -1
	for _, g := range groups {
		p := g.Parts[slices.IndexFunc(g.Parts, func(p *partTrack) bool { return p.Log.ID() == r.queue.ID() })]
		r.Ready, r.Unacked, r.Out = max(r.Ready, p.Lag), r.Unacked+p.Pending, r.Out+float64(p.handled)
		if p.Lag > 0 {
			r.Oldest = max(r.Oldest, p.Behind)
		}
		for _, m := range g.Members {
			if g.Kind == ops.Redis || slices.Contains(m.Parts, p.Name()) {
				r.Consumers++
			}
		}
	}
}

// oldest returns how long the first message of a queue has waited, -1 if there is none.
func (q *request) oldest(r *queueRow) time.Duration {
	if r.Ready+r.Unacked == 0 {
		return -1
	}
	return cmp.Or(q.logs().OldestMessage(q.Context(), r.queue), -1)
}

// queueRow returns a queue's row. Its state is its worst finding, or else its role.
func (q *request) queueRow(x *browse.Log) *queueRow {
	r := &queueRow{Name: x.Name(), queue: x, Href: q.link("queue", "name", x.Name())}
	r.Unknown = browse.Hidden(q.silent, x)
	if r.Unknown {
		r.Verdict = unknownStatus
		return r
	}
	h := q.c.history
	r.Counts = x.Counts()
	r.In, r.Out = h.queueRates(x.ID())
	h.mu.Lock()
	r.Dead = h.dead[x.ID()] != nil
	h.mu.Unlock()
	role := status{Word: "OK", rank: 1}
	switch {
	case x.IsMirror():
		role = status{"off", "Read-only mirror", "it follows another cluster", 2}
	case x.IsStream():
		role = status{Word: "Stream", rank: 2}
	}
	r.Verdict = q.statusOf(q.object(health.Queue, r.Name), role)
	return r
}
