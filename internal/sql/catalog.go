package sql

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
	"github.com/polylog-mq/polylog/internal/state/relation"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// catalog implements plan.Catalog for one statement. Its methods may block.
type catalog struct {
	*caller
	*definitions
	blockingSchemas
	session *Session
	sample  func(topic string, past bool, visit func(*record.Record)) (bool, error)
	// describeTable is Captures.DescribeTable within the statement's context.
	describeTable func(connector, table string) (*feed.Table, error)
	// imported shows streams, tables and types as an imported query knows them.
	imported imported
	// refusal is why the statement must fail whatever the planner makes of it. The planner's own
	// error could reveal the columns of a stream that the principal may not describe.
	refusal error
}

// plan plans a statement against the tenant's definitions at this node, and returns those too.
func (s *Session) plan(ctx context.Context, statement Statement) (*plan.Result, *definitions, error) {
	c := &catalog{caller: &s.caller, definitions: s.engine.definitions(s.tenant), blockingSchemas: blockingSchemas{s.registry()}}
	c.session, c.imported = s, s.imported
	c.sample = func(topic string, past bool, visit func(*record.Record)) (bool, error) {
		if err := s.reserve(sampledBytes); err != nil {
			return false, err
		}
		return s.sample(ctx, topic, past, visit)
	}
	c.describeTable = func(connector, table string) (*feed.Table, error) {
		return s.engine.opts.Captures.DescribeTable(ctx, s.tenant, connector, table)
	}
	planned, err := plan.Statement(statement.Tree, statement.Text, c, s.Properties)
	return planned, c.definitions, cmp.Or(c.refusal, err)
}

// Reserve implements plan.Catalog. The reservation for the statement's tokens covers its first parts.
func (c *catalog) Reserve(parts int) error {
	missing := parts*partBytes - c.session.reserved
	if missing <= 0 {
		return nil
	}
	err := c.session.reserve(missing)
	c.refusal = cmp.Or(c.refusal, err)
	return err
}

// planCurrent is like plan, but fails only with definitions that include every acknowledged change.
func (s *Session) planCurrent(ctx context.Context, statement Statement) (planned *plan.Result, d *definitions, err error) {
	_, unknown := s.engine.broker.Lookup(func() bool {
		planned, d, err = s.plan(ctx, statement)
		return err == nil
	})
	return planned, d, cmp.Or(unknown, err)
}

func (c *catalog) Relation(name string) *plan.Relation {
	r := c.relation(name)
	if r == nil {
		return nil
	}
	c.refusal = cmp.Or(c.refusal, r.err)
	if r.declared == nil {
		return nil
	}
	c.refusal = cmp.Or(c.refusal, c.authorizeDescribe(r.declared.Topic))
	declared := c.withPlacement(r.declared)
	if count, ok := c.imported.valueColumns[name]; ok {
		return withValueColumns(declared, count)
	}
	return declared
}

func (c *catalog) RelationNames() (names []string) {
	for _, r := range c.relations {
		if c.seesRelation(r) {
			names = append(names, r.Name)
		}
	}
	return names
}

func (c *catalog) Type(name string) *types.Type {
	if t := c.imported.types[name]; t != nil {
		return t
	}
	r := c.byKey[relation.Key{IsType: true, Name: name}]
	if r == nil {
		return nil
	}
	c.refusal = cmp.Or(c.refusal, r.err)
	return r.named
}

func (c *catalog) Queries() (queries []plan.Query) {
	for _, q := range c.queries {
		if q.spec.Plan != nil {
			queries = append(queries, plan.Query{
				ID: q.Name, Plan: q.spec.Plan, Insert: q.spec.Insert, Statement: q.spec.Statement, Properties: q.spec.Properties, Types: q.spec.Types,
			})
		}
	}
	return queries
}

func (c *catalog) Topic(name string) (_ plan.Topic, exists bool) {
	if c.engine.broker.Metadata.TopicOf(c.tenant, name) == nil {
		return plan.Topic{}, false
	}
	t, err := c.topic(name)
	c.refusal = cmp.Or(c.refusal, c.authorizeDescribe(name), err)
	if err != nil {
		return plan.Topic{}, false
	}
	return plan.Topic{Name: name, Partitions: len(t.Partitions)}, true
}

func (c *catalog) Latest(name string) (*schema.Compiled, error) {
	v, err := c.tenantRegistry.Version(c.subject(name), subject.Latest, false)
	if registry.NotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return c.tenantRegistry.Compiled(v.Schema)
}

func (c *catalog) LatestID(name string) int32 {
	v, err := c.tenantRegistry.Version(c.subject(name), subject.Latest, false)
	if err != nil { // Latest has reported it
		return 0
	}
	return v.Schema.ID
}

func (c *catalog) Sample(topic string, past bool, visit func(*record.Record)) (bool, error) {
	return c.sample(topic, past, visit)
}

// topic returns a topic, queue or stream that SQL can use.
func (c *caller) topic(name string) (*shard.Topic, error) {
	switch t := c.engine.broker.Metadata.TopicOf(c.tenant, name); {
	case t == nil:
		return nil, errorf(NotFound, nil, "the topic %s does not exist", syntax.QuoteString(name))
	case t.Definition != nil && t.Definition.Exclusive:
		return nil, fmt.Errorf("the queue %s is exclusive to one connection: use a queue that is not", syntax.QuoteString(name))
	default:
		return t, nil
	}
}

// isQueue reports whether t's records are deleted once they are settled.
func isQueue(t *shard.Topic) bool { return t.Definition != nil && !t.Definition.IsStream() }

func (c *caller) registry() registry.Tenant { return c.engine.broker.Registry.Tenant(c.tenant) }

// subject returns the subject that a name stands for.
func (c *caller) subject(name string) subject.Name {
	return c.registry().Resolve(subject.Name{Subject: name})
}

// blockingSchemas implements format.Schemas for callers that may wait for the metadata barrier.
type blockingSchemas struct{ tenantRegistry registry.Tenant }

func (s blockingSchemas) Schema(ref schema.Ref) (*schema.Compiled, error) {
	found, err := s.tenantRegistry.SchemaOfRecord(nil, ref)
	if errors.Is(err, subject.ErrUnknownSchema) {
		return nil, format.ErrUnknownSchema
	} else if err != nil {
		return nil, err
	}
	return s.tenantRegistry.Compiled(found)
}
