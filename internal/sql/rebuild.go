package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// The statement of a rebuild only supersedes the table's job, in the command that stores the table. The new job does
// all the rest, so no step depends on the statement's node (ADR 92).

// checkRebuiltTopic refuses to rebuild a table whose records are not simply rows that Kafka's hash has placed.
func (c *change) checkRebuiltTopic() error {
	t := c.engine.broker.Metadata.TopicOf(c.tenant, c.planned.Plan.Sink.Topic)
	if c.planned.Rebuild == nil || t == nil || t.Definition == nil && t.Resharded == nil && len(t.ProtocolAttributes) == 0 {
		return nil
	}
	return fmt.Errorf("only a table in a topic can be rebuilt, and %s is a queue or a stream: "+
		"replace the table with REBUILD=false, or drop it and create it again", syntax.QuoteString(t.Name))
}

// supersede returns the command of a rebuild, given the one that would create its query.
func (c *change) supersede(create *jobstate.Create) (jobstate.Command, error) {
	old := c.known.query(c.planned.Supersedes)
	if loss := c.chooseStarts(create, old); loss != "" && !c.planned.Rebuild.AcceptLoss {
		return nil, fmt.Errorf("a rebuild would lack records that the table was computed from, because %s: "+
			"to rebuild it from the remaining records, add ACCEPT_LOSS=true to WITH", loss)
	}
	if old == nil {
		return create, nil
	}
	create.Name, create.Owner = old.Name, old.Owner
	if old.State == jobstate.Paused {
		create.State = jobstate.Paused
	}
	return &jobstate.Supersede{ID: old.ID, Next: create.Job}, nil
}

// sourcePartition is a partition as a query reads it.
type sourcePartition struct {
	topic  string
	table  bool
	number int32
}

// starts returns where a query began in each of its source partitions.
func (q *storedQuery) starts() map[sourcePartition]jobstate.Source {
	all := map[sourcePartition]jobstate.Source{}
	for i := range q.Tasks {
		if source := q.spec.Plan.Stages[task.IDOf(&q.Tasks[i]).Stage].Source; source != nil {
			at := q.Tasks[i].Sources[0]
			all[sourcePartition{source.Topic, source.Table, at.Partition}] = at
		}
	}
	return all
}

// chooseStarts moves a rebuild's tasks from the log start offsets to where the old query began, and describes records
// that are lost since then, or returns "". If old is nil, it may have read everything.
func (c *change) chooseStarts(create *jobstate.Create, old *storedQuery) (loss string) {
	p, starts := c.planned.Plan, map[sourcePartition]jobstate.Source{}
	if old != nil {
		starts = old.starts()
	}
	lookedUp := p.LookedUpSources()
	for i := range create.Tasks {
		source := p.Stages[task.IDOf(&create.Tasks[i]).Stage].Source
		if source == nil {
			continue
		}
		at := &create.Tasks[i].Sources[0]
		began, wasRead := starts[sourcePartition{source.Topic, source.Table, at.Partition}]
		name, t := syntax.QuoteString(source.Topic), c.engine.broker.Jobs.Topic(at.Topic)
		// A topic that is only compacted loses its first records only when its table is created again.
		if old == nil && t != nil && (!source.Table || t.Settings.Delete) {
			began, wasRead = jobstate.Source{Topic: at.Topic, Partition: at.Partition, Recoveries: at.Recoveries}, true
		}
		switch {
		case !wasRead:
			continue
		case began.Topic != at.Topic:
			loss = fmt.Sprintf("the topic %s was deleted and created again", name)
		case began.Start < at.Start:
			loss = fmt.Sprintf("offsets %d to %d of partition %d of %s were deleted", began.Start, at.Start-1, at.Partition, name)
		case !source.Table && !c.planned.Rebuild.FromStart:
			*at = began
		}
		if needsPast := !source.Table || slices.Contains(lookedUp, source); loss == "" && needsPast && t != nil && t.Settings.Compact {
			loss = fmt.Sprintf("compaction may have removed earlier records of %s", name)
		}
	}
	return loss
}

// declared returns a stream or table, or nil.
func (d *definitions) declared(name string) *plan.Relation {
	if r := d.relation(name); r != nil {
		return r.declared
	}
	return nil
}

// refreshDependents follows a statement that has succeeded. It refreshes the tables whose sources it has given
// other columns. Their queries fail by themselves until that is done.
func (c *change) refreshDependents(ctx context.Context) {
	for _, id := range c.planned.Below {
		d := c.engine.definitions(c.tenant)
		q := d.query(id)
		if q == nil || q.spec.Plan == nil || !q.spec.Plan.Outdated(d.declared) || c.authorizeQueryChange(q) != nil {
			continue
		}
		tree := &syntax.Refresh{Name: syntax.Name{Text: q.spec.Plan.Sink.Relation}}
		x := &execution{Session: c.Session, statement: Statement{Text: syntax.Format(tree), Tree: tree}}
		_, err := (&change{execution: x, client: c.client}).run(context.WithoutCancel(ctx))
		c.result.Warnings = append(c.result.Warnings, plan.DependentWarning(tree.Name.Text, err))
	}
}

// hasStoppedAbove reports whether a query above another is paused or has failed.
func (d *definitions) hasStoppedAbove(q *storedQuery) bool {
	return slices.ContainsFunc(d.queriesAbove(q.spec.Plan), func(writer *storedQuery) bool { return writer.State != jobstate.Running })
}

// describeRebuild returns Status.Rebuild.
func (e *Engine) describeRebuild(q *storedQuery, status *job.Status) string {
	phase, finished, tasks := task.RebuildProgress(q.spec.Plan, status)
	if phase == exec.Rebuilt {
		return ""
	}
	work := [...]string{
		exec.Computing: "computing the new rows", exec.AwaitingOldRows: "waiting for the last output of the previous query",
		exec.LoadingOldRows: "reading the old rows", exec.Reconciling: "writing the differences",
	}[phase]
	if phase == exec.Computing && e.definitions(q.Tenant).hasStoppedAbove(q) {
		work += ", which needs all input of a paused or failed query above it"
	}
	return fmt.Sprintf("%s; %d of %d tasks have finished", work, finished, tasks)
}

var errRebuildHeld = errors.New("its rebuild waits for the unread input of a paused or failed query above it: RESUME or TERMINATE that query")

// isRebuildHeld reports whether a query's rebuild is known not to finish until a user acts.
func (e *Engine) isRebuildHeld(ctx context.Context, q *storedQuery) bool {
	if !q.spec.Plan.Reconciles() || !e.definitions(q.Tenant).hasStoppedAbove(q) {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer e.opts.Clock.AfterFunc(statusTimeout, cancel).Stop()
	status, err := broker.AwaitValueContext(ctx, func(done func(*job.Status, error)) { e.opts.Jobs.Status(q.ID, done) })
	if err != nil {
		return false
	}
	if phase, _, _ := task.RebuildProgress(q.spec.Plan, status); phase != exec.Computing {
		return false
	}
	held, _ := broker.AwaitValueContext(ctx, func(done func(bool, error)) { // it is false after the timeout
		e.opts.Tasks.HeldBy(q.spec.Sources, func(writers []*job.Job) { done(len(writers) > 0, nil) })
	})
	return held
}
