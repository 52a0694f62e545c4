package task

import (
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/jobs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// The barrier of a join with plan.Join.Current begins in the database (ADR 93). It flushes the source of each captured
// table, and waits until the table's query has read its feed. An ordinary barrier then follows the rows to the join.

// awaitedBy returns the queries of the captured tables that a stage waits for. sources is as in Spec.
func (x *writerIndex) awaitedBy(p *plan.Plan, sources []record.TopicID, stage int) (captured []writer) {
	if j := p.Stages[stage].Join; j == nil || !j.Current {
		return nil
	}
	for _, w := range x.above(tableTopics(p, sources, stage)) {
		if w.spec.Feed != nil {
			captured = append(captured, w)
		}
	}
	return captured
}

// AwaitedCaptures returns the queries of the captured tables that a query's joins wait for. sources is as in Spec.
func (k *Kind) AwaitedCaptures(p *plan.Plan, sources []record.TopicID) (all []*job.Job) {
	for stage := range p.Stages {
		for _, w := range k.writers().awaitedBy(p, sources, stage) {
			all = append(all, w.Job)
		}
	}
	return all
}

// awaitCaptures calls done once the captured tables that a stage waits for have committed all that their databases had
// before the call. Errors: errHeld, errOutdated.
func (c *Chain) awaitCaptures(stage int, done func(error)) {
	captured := c.kind.writers().awaitedBy(c.plan, c.sources, stage)
	together(len(captured), done, func(i int, done func(error)) {
		u := &catchUp{chain: c, table: captured[i]}
		u.source = c.kind.opts.Broker.Metadata.Jobs().Jobs.Named(u.table.Tenant, feed.SourceKind, u.table.spec.Feed.Connector)
		if c.kind.isStopped(u.table) || u.source == nil || u.source.State != jobstate.Running || u.source.Tasks[0].Home != u.table.Tasks[0].Home {
			done(errHeld)
			return
		}
		inOrder(done, u.askSource, u.awaitSource, u.awaitTable, u.confirm)
	})
}

// catchUp is awaitCaptures for one table.
type catchUp struct {
	chain  *Chain
	table  writer
	source *job.Job
	// asked is the number of the source's flush.
	asked uint64
}

func firstTaskOf(j *job.Job) job.TaskStatuses {
	return job.TaskStatuses{Shard: j.Tasks[0].Home, Job: j.ID, Tasks: []int32{0}}
}

func (u *catchUp) outdated() bool {
	k := u.chain.kind
	changed := func(j *job.Job) bool {
		now := k.opts.Broker.Metadata.Jobs().Jobs.Job(j.ID)
		return now == nil || now.Revision != j.Revision
	}
	return k.closed.Load() || u.chain.closed.Load() || changed(u.table.Job) || changed(u.source)
}

// poll has no timeout, because a new request would move the goal of a source that is behind.
func (u *catchUp) poll(request job.Request, done func(error), accept func(*jobs.TaskStatus) bool) {
	u.chain.kind.poll(request, done, func(a job.Answer) bool { return accept(&a.Tasks[0]) }, func(time.Duration) bool { return u.outdated() })
}

func (u *catchUp) askSource(done func(error)) {
	u.poll(job.StartFlush(firstTaskOf(u.source)), done, func(t *jobs.TaskStatus) bool {
		u.asked = t.FlushAsked
		return true
	})
}

func (u *catchUp) awaitSource(done func(error)) {
	u.poll(firstTaskOf(u.source), done, func(t *jobs.TaskStatus) bool { return t.Flushed >= u.asked })
}

// awaitTable also waits for the snapshot of a revision that the source did not know at its flush.
func (u *catchUp) awaitTable(done func(error)) {
	end := record.Offset(-1)
	u.poll(firstTaskOf(u.table.Job), done, func(t *jobs.TaskStatus) bool {
		if exec.CapturedRevision(t.Position) != u.table.Revision || len(t.InboxExtents) == 0 {
			return false
		}
		if end < 0 {
			end = t.InboxExtents[0].End
		}
		mark := exec.ReadWriterMark(t.Position)
		return mark.Processed(exec.TaskID{}) >= end
	})
}

// confirm fails if the source may have stopped feeding the table, because of a change that this node had yet to apply.
func (u *catchUp) confirm(done func(error)) {
	u.chain.kind.opts.Asker.Ask(job.CurrentDefinitions{}, func(_ job.Answer, err error) {
		if err != nil || u.outdated() {
			err = errOutdated
		}
		done(err)
	})
}
