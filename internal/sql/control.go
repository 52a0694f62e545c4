package sql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// visibleQuery returns a persistent query that the principal may describe.
func (c *caller) visibleQuery(d *definitions, id syntax.Name) (*storedQuery, error) {
	if q := d.query(id.Text); q != nil && c.seesQuery(q) {
		return q, nil
	}
	var ids []string
	for _, q := range c.visibleQueries(d) {
		ids = append(ids, q.Name)
	}
	hint := syntax.DidYouMean(id.Text, ids)
	if hint == "" {
		hint = "; SHOW QUERIES lists them"
	}
	return nil, errorf(NotFound, id, "there is no query %s%s", syntax.FormatName(id.Text), hint)
}

func (c *caller) visibleQueries(d *definitions) []*storedQuery {
	return slices.DeleteFunc(slices.Clone(d.queries), func(q *storedQuery) bool { return !c.seesQuery(q) })
}

// control executes TERMINATE, PAUSE and RESUME. ALL means the persistent queries that the principal owns.
func (x *execution) control(ctx context.Context, tree *syntax.Control) (Answer, error) {
	verb, d := strings.ToLower(tree.Verb), x.engine.definitions(x.tenant)
	outcome := strings.TrimSuffix(verb, "e") + "ed"
	command := &Command{ID: verb + "/" + tree.ID.Text + "/execute", Message: fmt.Sprintf("Query %s %s.", tree.ID.Text, outcome)}
	var chosen []*storedQuery
	switch q, unknown := x.visibleQuery(d, tree.ID); {
	case tree.All:
		chosen = slices.DeleteFunc(slices.Clone(d.queries), func(q *storedQuery) bool { return x.authorizeQueryChange(q) != nil })
		command.ID, command.Message = verb+"/ALL/execute", fmt.Sprintf("%d of %d queries %s.", len(chosen), len(x.visibleQueries(d)), outcome)
	case unknown != nil:
		running, err := x.clientQuery(ctx, tree.ID.Text, tree.Verb == "TERMINATE")
		if running == nil {
			return nil, cmp.Or(err, unknown)
		} else if tree.Verb != "TERMINATE" {
			return nil, errorf(Invalid, tree, "a client waits for the query %s, so it can only be terminated", running.ID)
		}
	default:
		if err := x.authorizeQueryChange(q); err != nil {
			return nil, err
		}
		// The end of a pause accepts no results, because its user may not have seen the warning.
		if tree.Verb != "RESUME" || q.State != job.Running {
			chosen = append(chosen, q)
		} else if warned, err := x.engine.acceptResults(ctx, q); err != nil {
			return nil, fmt.Errorf("the query %s keeps its warning: %w", q.Name, err)
		} else if warned {
			command.Message = fmt.Sprintf("Query %s keeps its results, and no longer warns of them.", q.Name)
		}
	}
	var failures []error
	for _, q := range chosen {
		if err := x.controlQuery(shard.ClientOf(ctx), q, tree.Verb); err != nil {
			failures = append(failures, fmt.Errorf("the query %s was not %s: %w", q.Name, outcome, err))
			if kindOf(err) == Unavailable {
				break
			}
		}
	}
	if len(failures) > 0 {
		return nil, errorf(kindOf(failures[0]), nil, "%w", errors.Join(failures...))
	}
	command.Sequence = x.revision()
	return command, nil
}

func (x *execution) controlQuery(client shard.Client, q *storedQuery, verb string) error {
	var command job.Command = &job.SetPaused{ID: q.ID, Paused: verb == "PAUSE"}
	switch {
	case verb == "TERMINATE":
		if err := x.rememberWriter(client, q); err != nil {
			return err
		}
		command = &job.Delete{ID: q.ID}
	case verb == "PAUSE" && q.State == job.Paused, verb == "RESUME" && q.State == job.Running:
		return nil // any change restarts the tasks
	case verb == "RESUME":
		if err := x.engine.checkTopics(q); err != nil {
			return err
		}
		owner, err := x.engine.broker.Metadata.PrincipalOf(q.Job)
		if err == nil && q.spec.Plan != nil {
			err = (&caller{x.engine, owner, x.tenant}).authorizePlan(q.spec.Plan)
		}
		if err != nil {
			return fmt.Errorf("its owner cannot run it: %w", err)
		}
	}
	_, err := broker.AwaitValue(func(done func(*job.Job, error)) { x.engine.broker.Metadata.ChangeJob(client, command, done) })
	if verb == "TERMINATE" && errors.Is(err, job.ErrUnknown) {
		return nil
	}
	return err
}

// checkTopics fails if a topic that a query reads or writes was deleted. The query knows its topics by
// id, so it cannot continue with a new topic of the same name.
func (e *Engine) checkTopics(q *storedQuery) error {
	p := q.spec.Plan
	if p == nil {
		return nil
	}
	gone := func(id record.TopicID) bool { return id != 0 && e.broker.Jobs.Topic(id) == nil }
	var role, name string
	var id record.TopicID
	switch stage := slices.IndexFunc(q.spec.Sources, gone); {
	case stage >= 0:
		role, name, id = "source", p.Stages[stage].Source.Topic, q.spec.Sources[stage]
	case gone(q.spec.Sink):
		role, name, id = "sink", p.Sink.Topic, q.spec.Sink
	case gone(q.spec.DeadLetters):
		role, name, id = "dead-letter topic", p.Settings.DeadLetterTopic, q.spec.DeadLetters
	default:
		return nil
	}
	if e.broker.Metadata.InTrash(id) != nil {
		return errorf(Invalid, nil, "the query's %s %s was deleted, and is in the trash: an administrator can run 'polylog trash restore --id %d --resume'",
			role, syntax.QuoteString(name), id)
	}
	remedy := "TERMINATE " + q.Name
	if !q.spec.Insert {
		remedy = "DROP STREAM "
		if p.Sink.Table {
			remedy = "DROP TABLE "
		}
		remedy += syntax.FormatName(p.Sink.Relation)
	}
	return errorf(Invalid, nil, "the query's %s %s was deleted, and a new one of that name cannot replace it: run %s, then create the query again. "+
		"It starts at the end of its streams, unless you first run SET 'auto.offset.reset'='earliest'",
		role, syntax.QuoteString(name), remedy)
}

// changeOwner gives a query to another user, together with the stream or table that was created with it.
func (x *execution) changeOwner(client shard.Client, tree *syntax.AlterQuery) (Answer, error) {
	if x.authorizeAdmin() != nil {
		return nil, errorf(Denied, tree, "%w: only an administrator can name a query's owner", access.ErrDenied)
	}
	meta := x.engine.broker.Metadata
	owner := caller{x.engine, meta.AccessSnapshot().LoggedIn(access.Principal{Tenant: x.tenant}, tree.Owner), x.tenant}
	if !owner.who.Stored {
		return nil, errorf(NotFound, tree, "there is no user %s", syntax.QuoteString(tree.Owner))
	}
	for attempt := 1; ; attempt++ {
		d := x.engine.definitions(x.tenant)
		q, err := x.visibleQuery(d, tree.ID)
		if err != nil {
			return nil, err
		}
		change := &relation.Change{Tenant: x.tenant, Revision: d.revision}
		if q.spec.Plan != nil {
			if err := owner.authorizePlan(q.spec.Plan); err != nil {
				return nil, errorf(Invalid, tree, "the user %s cannot run the query: %v", syntax.QuoteString(tree.Owner), err)
			}
			if sink := d.relation(q.spec.Plan.Sink.Relation); !q.spec.Insert && sink != nil {
				change.Put = []relation.Relation{{
					Name:       sink.Name,
					Kind:       sink.Kind,
					Owner:      tree.Owner,
					Topic:      sink.Topic,
					Captured:   sink.Captured,
					Definition: sink.Definition,
				}}
			}
		}
		command := &job.SetOwner{ID: q.ID, Owner: metadata.OwnerOf(owner.who)}
		_, err = broker.AwaitValue(func(done func(*job.Job, error)) { meta.ChangeRelations(client, change, command, done) })
		if err == nil {
			message := fmt.Sprintf("Query %s now belongs to %s.", q.Name, syntax.QuoteString(tree.Owner))
			return &Command{ID: "query/" + q.Name + "/alter", Message: message, Sequence: x.revision()}, nil
		}
		if !errors.Is(err, relation.ErrStale) || attempt == maxAttempts {
			return nil, err
		}
	}
}
