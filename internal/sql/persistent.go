package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// storedQuery is a persistent query. It is immutable, except for the cache.
type storedQuery struct {
	*job.Job
	// spec is empty, and so has no Plan, if err says why it cannot be read.
	spec     task.Spec
	err      error
	planText func() string
	// lacksGrace means that the query has WINDOW or WITHIN, and that its author has not said how late a row may be.
	lacksGrace bool
	losses     lossCache
}

func decodeQuery(j *job.Job) *storedQuery {
	spec, err := task.Decode(j.Spec)
	if err != nil {
		return &storedQuery{Job: j, err: err}
	}
	lacksGrace := spec.Plan.HasWindows() && !namesGrace(spec.Statement)
	return &storedQuery{Job: j, spec: *spec, planText: sync.OnceValue(spec.Plan.Explain), lacksGrace: lacksGrace}
}

// checkQuery refuses a persistent query for the reasons that the planner cannot know.
func (c *change) checkQuery(p *plan.Result) error {
	for _, source := range p.Plan.Sources() {
		t, err := c.topic(source.Topic)
		if err != nil {
			return fmt.Errorf("reading %s: %w", syntax.FormatName(source.Relation), err)
		}
		if c.engine.forgetsSettled(t) {
			return fmt.Errorf("the queue %s deletes a message once a consumer has settled it, so the query would miss messages: "+
				"give the queue a policy with retention-ms", syntax.QuoteString(t.Name))
		}
	}
	owned := 0
	for _, j := range c.known.from.Jobs.All() {
		if j.Kind == task.KindName && j.Owner.Name == c.who.Name {
			owned++
		}
	}
	if p.Replaces == "" && p.Supersedes == "" && owned >= maxPersistentQueries {
		return errorf(Overloaded, nil, "%s already owns %d persistent queries: TERMINATE some", c.who, owned)
	}
	return nil
}

// forgetsSettled reports whether t is a queue that does not keep its settled messages.
func (e *Engine) forgetsSettled(t *shard.Topic) bool {
	if !isQueue(t) {
		return false
	}
	settings := e.broker.QueueOf(t.Partitions[0]).Settings()
	return settings == nil || settings.Retention == 0
}

// jobCommand returns the command that creates, replaces, supersedes or deletes the statement's query, or nil.
// A new query starts at offsets that its sources have during this call.
func (c *change) jobCommand(ctx context.Context, ids schemaIDs) (jobstate.Command, error) {
	p, e := c.planned, c.engine
	switch {
	case len(p.Terminate) > 0: // a stream or table is created with at most one query
		return &jobstate.Delete{ID: c.known.query(p.Terminate[0]).ID}, nil
	case p.Plan == nil:
		return nil, nil
	}
	q := task.Query{
		Plan: p.Plan, Statement: c.statement.Text, Properties: plan.HonouredProperties(c.Properties), Insert: p.Relation == nil,
		Types: p.Types, KeySchemaID: ids.key, ValueSchemaID: ids.value, Feed: c.declareFeed(),
	}
	if p.Refreshed != nil {
		q.Statement, q.Properties = p.Refreshed.Statement, p.Refreshed.Properties
	}
	if p.Replaces != "" {
		return task.Replace(e.broker, c.known.query(p.Replaces).Job, q)
	}
	for began := e.opts.Clock.Mono(); ; {
		create, err := broker.AwaitValue(func(done func(*jobstate.Create, error)) { task.Define(e.broker, e.opts.Jobs, c.tenant, q, done) })
		switch {
		case err == nil:
			create.Owner, create.Name = c.creator(), p.NewQueryID(c.known.revision, func(id string) bool { return c.known.query(id) != nil })
			if c.imported.paused {
				create.State = jobstate.Paused
			}
			if err := e.opts.Jobs.Admit(ctx, &create.Job); err != nil || p.Rebuild == nil {
				return create, err
			}
			return c.supersede(create)
		case !errors.Is(err, job.ErrNotYet):
			return nil, err
		case e.opts.Clock.Mono()-began > statusTimeout:
			return nil, errorf(Unavailable, nil, "reading the offsets of the sources: %w", err)
		}
		if err := e.sleep(ctx, retryInterval); err != nil {
			return nil, err
		}
	}
}

// creator returns the owner of what the statement creates.
func (c *change) creator() jobstate.Owner {
	if c.imported.owner != nil {
		return *c.imported.owner
	}
	return metadata.OwnerOf(c.who)
}

// checkPartitionChange refuses to move the keys of a query's sink to other partitions. A query with
// state would leave each key's earlier results behind, and any query would write to a Kinesis shard
// that has been closed. A query's table still expects each key in its partition once the query has ended.
func (e *Engine) checkPartitionChange(t *shard.Topic, reshard bool) error {
	d := e.definitions(shard.TenantKey(t.Tenant))
	if r := d.placingTable(t); r != nil {
		return fmt.Errorf("the SQL table %s expects each key of %q in the partition that its query chose, so the partitions cannot change: "+
			"DROP TABLE %[1]s first", syntax.FormatName(r.Name), t.Name)
	}
	if q := d.placedReader(t); q != nil {
		return fmt.Errorf("the SQL query %s expects each key of %q in its present partition, so the partitions cannot change: TERMINATE the query first", q.Name, t.Name)
	}
	for _, q := range d.queries {
		switch {
		case reshard && (q.spec.Sink == t.ID || q.spec.DeadLetters == t.ID):
			return fmt.Errorf("the SQL query %s writes to %q, so its shards cannot change: TERMINATE the query first", q.Name, t.Name)
		case q.spec.Sink == t.ID && slices.ContainsFunc(q.spec.Plan.Stages, exec.HasState):
			return fmt.Errorf("the SQL query %s keeps state for each partition of %q, so none can be added: TERMINATE the query first", q.Name, t.Name)
		}
	}
	return nil
}
