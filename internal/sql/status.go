package sql

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/sql/types"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

func stateOf(j *job.Job) State {
	return [...]State{jobstate.Running: Running, jobstate.Paused: Paused, jobstate.Failed: Failed}[j.State]
}

// describePlan returns the fields of a Query that follow from its plan, except PlanText.
func describePlan(p *plan.Plan) Query {
	q := Query{Plan: p}
	for _, source := range p.Sources() {
		if !slices.Contains(q.Sources, source.Relation) {
			q.Sources = append(q.Sources, source.Relation)
		}
	}
	add := func(fields []types.Field, part plan.Part) {
		for _, f := range fields {
			q.Columns = append(q.Columns, plan.Column{Name: f.Name, Type: f.Type, Part: part})
		}
	}
	if sink := p.Sink; sink != nil {
		q.Sink, q.SinkTopic = sink.Relation, sink.Topic
		add(sink.KeyColumns, plan.PartKey)
		add(sink.ValueColumns, plan.PartValue)
		return q
	}
	add(p.Client.Columns, plan.PartValue)
	for _, i := range p.Client.Keys {
		q.Columns[i].Part = plan.PartKey
	}
	return q
}

func (q *storedQuery) describe() *Query {
	var d Query
	if q.spec.Plan != nil {
		d = describePlan(q.spec.Plan)
		d.PlanText = q.planText()
	}
	d.ID = q.Name
	d.Text = q.spec.Statement
	d.Properties = q.spec.Properties
	d.Owner = q.Owner.Name
	d.Created = time.UnixMilli(int64(q.Created))
	d.State, d.Failure = stateOf(q.Job), q.Failure
	if q.err != nil {
		d.Failure = q.err.Error()
	}
	return &d
}

func (e *Engine) describeQuery(q *storedQuery) *Query {
	d := q.describe()
	d.Warning = e.recoveryWarning(q)
	d.Lost = d.Warning != ""
	if err := e.checkCapture(q); err != nil && !d.Lost {
		d.Warning = err.Error()
	}
	if d.State == Running && e.broker.Metadata.Backup().Paused {
		d.State = Paused
	}
	if d.State == Failed {
		if err := e.checkTopics(q); err != nil { // the runtime knows only the topic's id
			d.Failure = err.Error()
		}
	}
	return d
}

// describeQueries describes persistent queries, in their order.
func (x *execution) describeQueries(ctx context.Context, stored []*storedQuery, withStatus bool) (all []*Query) {
	e := x.engine
	if withStatus {
		all = e.describeWithStatus(ctx, stored, x.seesQuery)
		e.addPeersMemory(ctx, stored, all)
		if i := slices.IndexFunc(all, func(q *Query) bool { return q.Status != nil && len(q.Status.missing) > 0 }); i >= 0 {
			x.warn("The queries' memory may be higher than shown, because there is no answer from %s.", all[i].Status.missing)
		}
		return all
	}
	for _, q := range stored {
		all = append(all, e.describeQuery(q))
	}
	return all
}

// describeWithStatus asks the shards of all queries at once, and leaves out each status that does not
// arrive in time. Warnings name only the queries that sees accepts.
func (e *Engine) describeWithStatus(ctx context.Context, stored []*storedQuery, sees func(*storedQuery) bool) (all []*Query) {
	for _, q := range stored {
		all = append(all, e.describeQuery(q))
	}
	if len(stored) == 0 {
		return all
	}
	ids := make([]job.ID, len(stored))
	for i, q := range stored {
		ids[i] = q.ID
	}
	usages := e.opts.Jobs.Usage(ctx, ids...)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer e.opts.Clock.AfterFunc(statusTimeout, cancel).Stop()
	type answer struct {
		index  int
		status *job.Status
		held   string
	}
	answers := make(chan answer, 2*len(stored))
	for i, q := range stored {
		e.opts.Jobs.Status(q.ID, func(s *job.Status, _ error) { answers <- answer{index: i, status: s} })
		e.askHeldWarning(e.definitions(q.Tenant), q.spec.Plan, q.spec.Sources, sees, func(w string) { answers <- answer{index: i, held: w} })
	}
collect:
	for range cap(answers) {
		select {
		case a := <-answers:
			q, d := stored[a.index], all[a.index]
			if d.State == Running {
				d.Warning = cmp.Or(d.Warning, a.held)
			}
			if a.status != nil {
				d.Status, d.Warning = e.sumUp(q, a.status), cmp.Or(d.Warning, e.clockWarning(q, a.status))
				q.noteLosses(e.definitions(q.Tenant), a.status)
				d.LateRows, d.Undecodable, d.Hold = q.lateRows(), q.undecodable(), e.definitions(q.Tenant).holdOf(q, a.status, sees)
				u := usages[a.index]
				d.Status.BufferBytes, d.Status.FixedBytes, d.Status.Suspended = u.Buffers, u.Fixed, u.Suspension()
				d.Status.missing = u.Missing
			}
		case <-ctx.Done():
			break collect
		}
	}
	for i, d := range all {
		if q := stored[i]; d.State == Running && d.Status != nil && d.Status.InFlight > 0 {
			obstacle, hold := e.awaitedSource(ctx, e.definitions(q.Tenant), q.spec.Plan, q.spec.Sources, sees)
			d.Warning, d.Hold = cmp.Or(d.Warning, obstacle), cmp.Or(d.Hold, hold)
		}
		// No other warning may hide this one, because RESUME ends it too.
		if lost := stored[i].losses.latestWarning(); lost != "" {
			d.IncompleteTable = d.Warning == "" && !stored[i].hasOwnLosses(e.definitions(stored[i].Tenant))
			d.Warning, d.Lost = strings.TrimPrefix(d.Warning+"; "+lost, "; "), true
		}
	}
	return all
}

// sumUp combines the statuses of a query's tasks.
func (e *Engine) sumUp(q *storedQuery, of *job.Status) *Status {
	s := &Status{Tasks: len(of.Tasks), Nodes: map[record.NodeID]int{}, MemoryBytes: e.opts.Tasks.MemoryBytes(q.ID)}
	s.Rebuild = e.describeRebuild(q, of)
	for i := range of.Tasks {
		t, definition := &of.Tasks[i], &of.Job.Tasks[i]
		if len(definition.Sources) > 0 {
			p := e.partitionStatus(q, definition, t)
			s.Partitions, s.Lag = append(s.Partitions, p), s.Lag+max(p.Lag, 0)
		}
		if t.Err != nil {
			s.Unknown++
			continue
		}
		s.Counters.Add(new(task.CountersOf(t)))
		if t.LastError != "" && !slices.Contains(s.Errors, t.LastError) {
			s.Errors = append(s.Errors, t.LastError)
		}
		if t.Node != 0 {
			s.Nodes[t.Node]++
		}
		s.InFlight, s.DiskBytes = s.InFlight+t.Unread()+t.Undelivered(), s.DiskBytes+t.DiskBytes()
	}
	slices.SortStableFunc(s.Partitions, func(a, b PartitionStatus) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return s
}

// partitionStatus returns a task's position in its source.
func (e *Engine) partitionStatus(q *storedQuery, definition *job.TaskDefinition, t *job.TaskStatus) PartitionStatus {
	at := definition.Sources[0]
	p := PartitionStatus{Partition: at.Partition, Next: task.NextOffset(definition, t), Lag: -1}
	if q.spec.Plan != nil {
		source := q.spec.Plan.Stages[task.IDOf(definition).Stage].Source
		p.Relation, p.Topic = source.Relation, source.Topic
	}
	if topic := e.broker.Jobs.Topic(at.Topic); topic != nil && int(at.Partition) < len(topic.Partitions) && t.Lag >= 0 {
		bounds, _ := topic.Partitions[at.Partition].LastBounds() // finding the lag has renewed them
		p.Start, p.End = bounds.Start, bounds.Stable
		p.Lag = int64(max(p.End-max(p.Next, p.Start), 0))
	}
	return p
}

// SeesQuery reports whether a persistent query exists, and the principal may describe it. It does not block, and does
// not check that the principal may use the tenant.
func (s *Session) SeesQuery(id string) bool {
	q := s.engine.definitions(s.tenant).query(id)
	return q != nil && s.seesQuery(q)
}
