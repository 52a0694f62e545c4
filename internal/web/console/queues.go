package console

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/record"
)

// queueRow is a queue as lists show it.
type queueRow struct {
	Name    string
	Verdict status
	Explain string
	browse.Counts
	In, Out float64 // messages/s
	Oldest  time.Duration
	Spark   string
	Dies    *deadLetterTrack
	Dead    bool // the queue is a dead-letter target
	Unknown bool // the queue's shard is silent
	Href    string
	// Groups are the groups that read a stream.
	Groups []*groupTrack
	queue  *browse.Log
	past   queueTrack
	// overflow is set if the queue is full.
	overflow ops.Overflow
}

// died returns the number of recently dead-lettered messages.
func (r *queueRow) died() int64 {
	if r.Dies == nil {
		return 0
	}
	return r.Dies.Count
}

// queuesPage is the list of queues.
type queuesPage struct {
	Headline, Rest string
	table[*queueRow]
}

func queuesView(q *request) (*view, error) {
	p := &queuesPage{}
	q.findSilent()
	var all []*queueRow
	readers := q.groupsByPartition()
	for _, x := range q.logs().ListQueues() {
		r := q.judge(x)
		r.countGroups(readers[x.ID()])
		all = append(all, r)
	}
	p.say(all)
	number := func(of func(*queueRow) int64) func(a, b *queueRow) int {
		return func(a, b *queueRow) int { return cmp.Compare(of(a), of(b)) }
	}
	p.table = arrange(q, all, columns[*queueRow]{
		"queue": func(a, b *queueRow) int { return compareNames(a.Name, b.Name) },
		"state": func(a, b *queueRow) int {
			return cmp.Or(cmp.Compare(a.Verdict.rank, b.Verdict.rank), cmp.Compare(b.died(), a.died()), compareNames(a.Name, b.Name))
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

// Thresholds for a queue's status.
const (
	idleTime = time.Minute      // time without a consumer while messages are waiting
	holdTime = 10 * time.Minute // time without an acknowledgement while consumers hold messages
)

// judge returns a queue's row with its status.
func (q *request) judge(x *browse.Log) *queueRow {
	r := &queueRow{Name: x.Name(), queue: x, Href: q.link("queue", "name", x.Name())}
	if r.Unknown = browse.Hidden(q.silent, x); r.Unknown {
		r.Verdict = unknownStatus
		return r
	}
	h := q.c.history
	r.Counts, r.past = x.Counts(), h.queue(x.ID())
	r.In, r.Out = float64(r.past.now[queueIn]), float64(r.past.now[queueAcked])
	r.Dies = h.recentDeadLetters(q, queueName{x.Vhost(), x.Name()})
	h.mu.Lock()
	r.Dead = h.dead[x.ID()] != nil
	h.mu.Unlock()
	r.overflow = q.logs().Overflow(q.Context(), x, r.Counts)
	r.Verdict, r.Explain = r.status()
	return r
}

func (r *queueRow) status() (v status, explain string) {
	grown, seconds := r.past.growth()
	seen := r.past.seen > 0
	switch failed := r.queue.ReadFailure(); {
	case failed != nil:
		return status{"bad", "Stalled", "its next messages cannot be read", 0}, capital(failed.Error()) + "."
	case r.queue.IsMirror():
		return status{"off", "Read-only mirror", "it follows another cluster", 5}, "It opens for clients when its mirror is promoted or fails over."
	case r.overflow.Effect != "":
		return status{"bad", "Full", "it is full and " + r.overflow.Effect, -1}, r.overflow.Remedy
	case r.Dies != nil:
		return status{"bad", "Dead-lettering", count(r.Dies.Count, "dead letter"), 0}, r.Dies.Why
	case r.Dead:
		return status{"off", "Dead letters", "", 6}, ""
	case r.queue.IsStream():
		return status{"", "Stream", "", 5}, ""
	case seen && r.Unacked > 0 && r.Consumers > 0 && time.Since(r.past.settled) > holdTime:
		held := span(time.Since(r.past.settled))
		return status{"warn", "Never acked", "nothing was acknowledged for " + held, 1},
			fmt.Sprintf("Its consumers hold %s without acknowledging. Closing their connections requeues the messages.", count(r.Unacked, "message"))
	case r.overflow.Intended:
		return status{"", "At max length", "it keeps its newest messages", 4}, ""
	case seen && r.Ready > 0 && r.Consumers == 0 && time.Since(r.past.empty) > idleTime:
		return status{"warn", "No consumers", "messages are not being consumed", 2}, fmt.Sprintf("%s waiting since %s.", capital(count(r.Ready, "message")), clock(r.past.empty))
	case r.Ready >= 100 && seconds > 0 && float64(grown) > 0.02*float64(r.Ready):
		return status{"warn", "Filling up", fmt.Sprintf("%s more every minute", count(int64(float64(grown)*60/seconds))), 1},
			fmt.Sprintf("%s messages/s in, %s out. Add consumers if messages can be processed in parallel.", rate(r.In), rate(r.Out))
	case r.Ready >= 100 && grown < 0:
		left := time.Duration(float64(r.Ready) / float64(-grown) * seconds * float64(time.Second))
		return status{"", "Catching up", "empty in " + span(left), 3}, ""
	}
	return status{"", "Keeping up", "", 4}, ""
}

// say writes the headline.
func (p *queuesPage) say(all []*queueRow) {
	var worst *queueRow
	others := 0
	for _, r := range all {
		if r.Verdict.Mark != "bad" && r.Verdict.Mark != "warn" {
			continue
		}
		if others++; worst == nil || r.Verdict.rank < worst.Verdict.rank || r.died() > worst.died() {
			worst = r
		}
	}
	if worst == nil {
		p.Headline = map[bool]string{true: "The queue is keeping up.", false: "All queues are keeping up."}[len(all) == 1]
		return
	}
	p.Headline = worst.Name + ": " + worst.Verdict.Why + "."
	p.Rest = worst.Explain
	if worst.Verdict.Word == "Dead-lettering" {
		p.Rest = capital(worst.Explain) + ". " + worst.Dies.kept()
	}
	if others > 1 {
		p.Rest += " " + capital(count(others-1, "other queue")) + map[bool]string{true: " needs", false: " need"}[others == 2] + " attention too."
	}
}
