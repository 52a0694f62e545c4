package sql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/relation"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// change is the execution of CREATE, REFRESH, INSERT INTO ... SELECT, ALTER or DROP.
type change struct {
	*execution
	client shard.Client
	// planned and known are those of the current attempt.
	planned *plan.Result
	known   *definitions
	sink    sinkCheck
	// The topics and schemas that any attempt has created.
	createdTopics  []*shard.Topic
	createdSchemas []registry.Version
}

func (x *execution) change(ctx context.Context) (Answer, error) {
	if err := acquire(ctx, x.engine.changing); err != nil {
		return nil, err
	}
	defer func() { <-x.engine.changing }()
	c := &change{execution: x, client: shard.ClientOf(ctx)}
	command, err := c.run(ctx)
	if err != nil {
		return nil, err
	}
	c.refreshDependents(ctx)
	return command, nil
}

// run executes the statement. The caller holds Engine.changing.
func (c *change) run(ctx context.Context) (*Command, error) {
	x := c.execution
	for attempt := 1; ; attempt++ {
		command, err := c.attempt(ctx)
		overtaken := errors.Is(err, relation.ErrStale) || errors.Is(err, job.ErrUnknown) || errors.Is(err, broker.ErrTopicExists)
		switch {
		case err == nil:
			x.result.Warnings = slices.Concat(x.result.Warnings, c.warnings(ctx), c.placementWarnings())
			return command, nil
		case overtaken && attempt < maxAttempts && x.engine.broker.Metadata.AwaitDefinitions() == nil:
			continue
		case !errors.Is(err, broker.ErrUnknownFate):
			c.undo(context.WithoutCancel(ctx))
		}
		return nil, err
	}
}

func (c *change) attempt(clientCtx context.Context) (_ *Command, err error) {
	// A disconnect alone must not leave half a statement behind. A step that the cluster holds up
	// is still dropped, through c.client.
	ctx := context.WithoutCancel(clientCtx)
	if c.planned, c.known, err = c.plan(ctx, c.statement); err != nil {
		return nil, err
	}
	p, b := c.planned, c.engine.broker
	command := describeChange(c.statement.Tree, c.known)
	if p.Relation == nil && p.Plan == nil && p.Drop == nil && p.CreateType == nil && p.DropType == "" {
		command.Skipped, command.Message, command.Sequence = true, strings.Join(p.Warnings, " "), c.known.revision
		return command, nil
	}
	if err := c.check(); err != nil {
		return nil, err
	}
	if err := c.checkSink(clientCtx); err != nil {
		return nil, err
	}
	if err := c.check(); err != nil { // a right may have been withdrawn during a long check
		return nil, err
	}
	ids, err := c.createObjects(ctx)
	if err != nil {
		return nil, err
	}
	jobCommand, err := c.jobCommand(ctx, ids)
	if err != nil {
		return nil, err
	}
	relations, err := c.relationChange(jobCommand)
	if err == nil {
		err = c.clearSink(ctx)
	}
	if err != nil {
		return nil, err
	}
	j, err := broker.AwaitValue(func(done func(*job.Job, error)) {
		b.Metadata.ChangeRelations(c.client, relations, jobCommand, done)
	})
	if err != nil {
		return nil, err
	}
	command.Sequence = c.revision()
	if p.Plan != nil {
		command.QueryID = j.Name
		command.Message = strings.TrimSpace(fmt.Sprintf("%s The query %s writes to %s.",
			command.Message, j.Name, syntax.FormatName(p.Plan.Sink.Relation)))
	}
	if p.Rebuild != nil && p.Relation.Captured != nil {
		command.Message += " It takes a new snapshot."
	} else if p.Rebuild != nil {
		command.Message += " It rebuilds the table, and FLUSH waits for that."
	}
	if p.DeleteTopic {
		err = c.deleteTopic(ctx, p.Drop, command)
	}
	return command, err
}

// revision returns the tenant's revision at this node.
func (c *caller) revision() uint64 {
	return c.engine.broker.Metadata.Jobs().Relations.Revision(c.tenant)
}

// describeChange returns the id and the message of a statement that succeeds.
func describeChange(tree syntax.Statement, known *definitions) *Command {
	kind := func(table bool) string {
		if table {
			return "Table"
		}
		return "Stream"
	}
	command := func(kind, name, action, outcome string) *Command {
		c := &Command{ID: fmt.Sprintf("%s/`%s`/%s", strings.ToLower(kind), name, action)}
		if outcome != "" {
			c.Message = fmt.Sprintf("%s %s %s.", kind, syntax.FormatName(name), outcome)
		}
		return c
	}
	switch s := tree.(type) {
	case *syntax.Create:
		if known.relation(s.Name.Text) != nil {
			return command(kind(s.Table), s.Name.Text, "create", "replaced")
		}
		return command(kind(s.Table), s.Name.Text, "create", "created")
	case *syntax.Refresh:
		return command("Table", s.Name.Text, "refresh", "")
	case *syntax.InsertSelect:
		return command("Stream", s.Target.Text, "create", "")
	case *syntax.Alter:
		return command(kind(s.Table), s.Name.Text, "alter", "altered")
	case *syntax.Drop:
		return command(kind(s.Table), s.Name.Text, "drop", "dropped")
	case *syntax.CreateType:
		return command("Type", s.Name.Text, "create", "created")
	case *syntax.DropType:
		return command("Type", s.Name.Text, "drop", "dropped")
	}
	return &Command{}
}

// changedKey returns the key of the stream, table or type that the statement stores or drops, if any.
func (c *change) changedKey() (_ relation.Key, ok bool) {
	switch p := c.planned; {
	case p.Relation != nil:
		return relation.Key{Name: p.Relation.Name}, true
	case p.Drop != nil:
		return relation.Key{Name: p.Drop.Name}, true
	case p.CreateType != nil:
		return relation.Key{IsType: true, Name: p.CreateType.Name}, true
	default:
		return relation.Key{IsType: true, Name: p.DropType}, p.DropType != ""
	}
}

// check refuses a statement before it has had any effect.
func (c *change) check() error {
	p := c.planned
	if p.Drop != nil && c.known.relation(p.Drop.Name).builtIn() {
		return fmt.Errorf("the stream %s exists as long as its topic does: delete the topic %s", p.Drop.Name, syntax.QuoteString(p.Drop.Topic))
	}
	var refusals []error
	if key, ok := c.changedKey(); ok && c.known.byKey[key] != nil {
		refusals = append(refusals, c.authorizeRelationChange(c.known.byKey[key]))
	}
	for _, id := range slices.Concat(p.Terminate, []string{p.Replaces, p.Supersedes}, p.Dependents) {
		if id != "" {
			refusals = append(refusals, c.authorizeQueryChange(c.known.query(id)))
		}
	}
	for _, t := range p.CreateTopics {
		refusals = append(refusals, c.authorizeCreate(t.Name))
	}
	if p.Plan != nil {
		refusals = append(refusals, c.authorizePlan(p.Plan), c.checkQuery(p), c.checkRebuiltTopic())
	} else if p.Relation != nil && c.authorize(access.Produce, p.Relation.Topic) != nil {
		refusals = append(refusals, c.authorize(access.Consume, p.Relation.Topic))
		p.Subjects = nil // a reader declares the stream, and the first writer registers its schemas
	}
	for _, s := range p.Subjects {
		refusals = append(refusals, c.registry().Authorize(c.who, registry.RightWrite, c.subject(s.Name)))
	}
	if p.DeleteTopic {
		refusals = append(refusals, c.authorize(access.Delete, p.Drop.Topic))
		for _, name := range c.subjectsOf(p.Drop) {
			refusals = append(refusals, c.registry().Authorize(c.who, registry.RightAlter, name))
		}
	}
	if i := slices.IndexFunc(refusals, func(err error) bool { return err != nil }); i >= 0 {
		return refusals[i]
	}
	return nil
}

// createObjects creates the statement's schemas and topics. The topics come last, because undo
// cannot delete all of them.
func (c *change) createObjects(ctx context.Context) (schemaIDs, error) {
	if err := c.createTopics(true); err != nil {
		return schemaIDs{}, err
	}
	ids, created, err := c.register(ctx, c.planned.Subjects)
	c.createdSchemas = append(c.createdSchemas, created...)
	if err != nil {
		return ids, err
	}
	return ids, c.createTopics(false)
}

func (c *change) createTopics(validateOnly bool) error {
	meta := c.engine.broker.Metadata
	for _, t := range c.planned.CreateTopics {
		wanted := metadata.NewTopic{
			Name: t.Name, Tenant: c.tenant, Partitions: int32(min(t.Partitions, math.MaxInt32)), Replication: -1,
			Beside: meta.TopicOf(c.tenant, t.Beside),
		}
		if t.Replicas > 0 {
			wanted.Replication = int16(min(t.Replicas, math.MaxInt16))
		}
		for _, name := range slices.Sorted(maps.Keys(t.Config)) {
			wanted.Config = append(wanted.Config, metadata.Config{Name: name, Value: t.Config[name]})
		}
		created, err := broker.AwaitValue(func(done func(*shard.Topic, error)) {
			meta.CreateTopics(c.client, []metadata.NewTopic{wanted}, validateOnly, func(r []metadata.TopicResult) { done(r[0].Topic, r[0].Err) })
		})
		if errors.Is(err, broker.ErrInvalidTopic) {
			return fmt.Errorf("creating the topic %s: %w; choose another name with WITH (%s='name')", syntax.QuoteString(t.Name), err, t.NamedBy)
		} else if err != nil {
			return fmt.Errorf("creating the topic %s: %w", syntax.QuoteString(t.Name), err)
		}
		if !validateOnly {
			c.createdTopics = append(c.createdTopics, created)
		}
	}
	return nil
}

// schemaIDs are the ids under which a relation's schemas are registered, or 0.
type schemaIDs struct{ key, value int32 }

// register registers schemas. It returns the versions that are new, also with an error.
func (c *caller) register(ctx context.Context, subjects []plan.Subject) (ids schemaIDs, created []registry.Version, _ error) {
	for _, s := range subjects {
		name, request := c.subject(s.Name), registry.Request{Format: s.Schema.Format, Text: s.Schema.Text}
		if err := c.registry().Authorize(c.who, registry.RightWrite, name); err != nil {
			return ids, created, err
		}
		v, err := c.registry().Lookup(ctx, name, request, false)
		if registry.NotFound(err) {
			v, err = c.registry().Register(ctx, name, request)
			if err == nil {
				created = append(created, v)
			}
		}
		switch {
		case errors.Is(err, registry.ErrIncompatible):
			return ids, created, fmt.Errorf("registering the columns under the subject %s: %w; or, if the topic's consumers can read both schemas, "+
				"run 'polylog schema config %s --compatibility NONE', and try again", syntax.QuoteString(s.Name), err, name)
		case err != nil:
			return ids, created, fmt.Errorf("registering the columns under the subject %s: %w", syntax.QuoteString(s.Name), err)
		case s.Key:
			ids.key = v.Schema.ID
		default:
			ids.value = v.Schema.ID
		}
	}
	return ids, created, nil
}

// relationChange returns the statement's change of the streams, tables and types. It may be empty.
func (c *change) relationChange(jobCommand job.Command) (_ *relation.Change, err error) {
	p, change := c.planned, &relation.Change{Tenant: c.tenant, Revision: c.known.revision}
	key, ok := c.changedKey()
	put := relation.Relation{Name: key.Name, Kind: relation.Stream, Owner: c.creator().Name, OwnerDeleted: c.creator().Deleted}
	if old := c.known.byKey[key]; old != nil {
		put.Owner, put.OwnerDeleted = old.Owner, old.OwnerDeleted
	}
	if log := c.known.relation(processingLogName); log.builtIn() && p.Plan != nil && slices.Contains(describePlan(p.Plan).Sources, log.Name) {
		change.Put = append(change.Put, *log.Relation)
	}
	sink := ""
	if p.Plan != nil {
		sink = p.Plan.Sink.Topic
	} else if p.Drop != nil && c.writtenID(c.known, p.Drop.Topic, "") != 0 {
		sink = p.Drop.Topic
	} else if p.Relation != nil && c.imported.written {
		sink = p.Relation.Topic
	}
	switch {
	case !ok:
		return change, c.markWritten(c.known, change, sink)
	case p.Relation != nil:
		declared := *p.Relation
		if c.imported.database.Collation != "" {
			declared.Database = c.imported.database
		}
		declared.Written = c.writtenID(c.known, declared.Topic, sink)
		if declared.Placement, err = c.newPlacement(jobCommand); err != nil {
			return nil, err
		}
		put.Definition, err = json.Marshal(&declared)
		if declared.Table {
			put.Kind, put.Captured = relation.Table, declared.Captured != nil
		}
		if declared.Table && c.mayKeepTombstones(declared.Topic) {
			put.Topic = declared.Topic
		}
	case p.CreateType != nil:
		put.Kind = relation.Type
		put.Definition, err = json.Marshal(p.CreateType.Type)
	default:
		change.Drop = []relation.Key{key}
		return change, c.markWritten(c.known, change, sink)
	}
	change.Put = append(change.Put, put)
	return change, errors.Join(err, c.markWritten(c.known, change, sink))
}

// mayKeepTombstones reports whether the statement's table may stop compaction from removing a topic's
// tombstones. That takes the right to write, with which a user could keep any key in the topic anyway.
func (c *change) mayKeepTombstones(topic string) bool {
	who := c.who
	if owner := c.imported.owner; owner != nil {
		var err error
		if who, err = c.engine.broker.Metadata.PrincipalOf(&job.Job{Tenant: c.tenant, Owner: *owner}); err != nil {
			return false
		}
	}
	return (&caller{c.engine, who, c.tenant}).authorize(access.Produce, topic) == nil
}

// subjectsOf returns the existing subjects of a relation's formats. An alias is not followed,
// because other topics use its target.
func (c *caller) subjectsOf(r *plan.Relation) (names []subject.Name) {
	add := func(used bool, suffix string) {
		name := subject.Name{Subject: r.Topic + suffix}
		if _, err := c.registry().Versions(name, false); used && !registry.NotFound(err) {
			names = append(names, name)
		}
	}
	add(r.KeyFormat.Name.UsesRegistry(), "-key")
	add(r.ValueFormat.Name.UsesRegistry(), "-value")
	return names
}

// deleteTopic completes DROP ... DELETE TOPIC. Subjects are deleted softly, so that copies of the
// topic's records stay readable.
func (c *change) deleteTopic(ctx context.Context, r *plan.Relation, command *Command) error {
	if t := c.engine.broker.Metadata.TopicOf(c.tenant, r.Topic); t != nil {
		command.Message += fmt.Sprintf(" The %s %s was deleted.", describeTopic(t).Kind, syntax.QuoteString(t.Name))
		if err := c.engine.deleteLog(c.client, t); err != nil {
			return errorf(kindOf(err), nil, "the %s was dropped, but deleting its topic %s failed: %v", r.Kind(), syntax.QuoteString(r.Topic), err)
		}
		if c.engine.broker.Metadata.InTrash(t.ID) != nil {
			command.Message += fmt.Sprintf(" It is in the trash; an administrator can restore it with 'polylog trash restore --id %d'.", t.ID)
		}
	}
	for _, name := range c.subjectsOf(r) {
		if _, err := c.registry().Delete(ctx, name, subject.AllVersions, false); err != nil && !registry.NotFound(err) {
			c.warn("The subject %s was not deleted: %v.", syntax.QuoteString(name.String()), err)
		}
	}
	return nil
}

// deleteLog deletes a topic, queue or stream, unless that has happened already.
func (e *Engine) deleteLog(client shard.Client, t *shard.Topic) error {
	err := broker.Await(func(done func(error)) {
		switch {
		case isQueue(t):
			e.broker.DeleteQueue(client, e.broker.QueueOf(t.Partitions[0]), false, false, func(_ int64, err error) { done(err) })
		case t.Definition != nil:
			e.broker.DeleteStream(client, t, done)
		default:
			e.broker.Metadata.DeleteTopics(client, []metadata.TopicRef{{UUID: t.UUID}}, func(r []metadata.TopicResult) { done(r[0].Err) })
		}
	})
	if errors.Is(err, broker.ErrUnknownTopicID) || errors.Is(err, broker.ErrUnknownQueue) {
		return nil
	}
	return err
}

// undo deletes the topics and schemas that a failed statement has created, unless something else
// has begun to use them. A failure here leaves only unused objects behind, so it is just logged.
func (c *change) undo(ctx context.Context) {
	if len(c.createdTopics)+len(c.createdSchemas) == 0 {
		return
	}
	err := c.engine.broker.Metadata.AwaitDefinitions()
	now := c.engine.definitions(c.tenant)
	for _, v := range c.createdSchemas {
		topic := strings.TrimSuffix(strings.TrimSuffix(v.Subject.Subject, "-value"), "-key")
		if err == nil && !now.usesTopic(topic) {
			_, err = c.registry().Delete(ctx, v.Subject, v.Number, false)
		}
	}
	for _, t := range c.createdTopics {
		if err == nil && !now.usesTopic(t.Name) {
			err = c.engine.deleteIfUnwritten(t)
		}
	}
	if err != nil {
		c.engine.opts.Logger.Warn("cannot delete the topics and schemas that a failed SQL statement created", "error", err)
	}
}

// deleteIfUnwritten permanently deletes a topic that has never had a record. A topic with several partitions stays,
// because a conditional deletion seals only one (ADR 91), and another could accept a record meanwhile.
func (e *Engine) deleteIfUnwritten(created *shard.Topic) error {
	t := e.broker.Metadata.TopicOf(created.Tenant, created.Name)
	if t == nil || t.UUID != created.UUID {
		return nil
	}
	if len(t.Partitions) > 1 {
		e.opts.Logger.Info("keeping a topic that a failed SQL statement created, because it has several partitions", "topic", t.Name)
		return nil
	}
	_, err := broker.AwaitValue(func(done func(bool, error)) {
		e.broker.DeleteTopicIfEnd(metadata.Deleter{Disposal: metadata.Permanent}, t, 0, done)
	})
	return err
}
