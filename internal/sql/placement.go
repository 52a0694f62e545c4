package sql

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// A plan.Placement is stored with the table that its query has created. While that table exists, it applies to
// every table over the topic, so that all have the same rows. A running query keeps the one in its plan.

// placingTable returns the table whose placement applies to a topic, or nil. t may be nil.
func (d *definitions) placingTable(t *shard.Topic) *plan.Relation {
	for _, r := range d.relations {
		if t != nil && r.declared != nil && r.declared.Placement != nil && r.declared.Placement.Topic == t.ID {
			return r.declared
		}
	}
	return nil
}

// withPlacement returns a stream unchanged, and a table with the placement that applies to its topic.
func (c *catalog) withPlacement(r *plan.Relation) *plan.Relation {
	if !r.Table {
		return r
	}
	placed := *r
	placed.Placement = nil
	if owner := c.placingTable(c.engine.broker.Metadata.TopicOf(c.tenant, r.Topic)); owner != nil {
		placed.Placement = owner.Placement
	}
	return &placed
}

// tableReader returns a persistent query that reads a topic as a table, with a placement that matches, or nil.
func (d *definitions) tableReader(t *shard.Topic, matches func(*plan.Placement) bool) *storedQuery {
	for _, q := range d.queries {
		for stage, id := range q.spec.Sources {
			if source := q.spec.Plan.Stages[stage].Source; id == t.ID && source.Table && matches(source.Placement) {
				return q
			}
		}
	}
	return nil
}

// placedReader returns a persistent query that skips the misplaced records of a topic, or nil.
func (d *definitions) placedReader(t *shard.Topic) *storedQuery {
	return d.tableReader(t, func(p *plan.Placement) bool { return p != nil })
}

// newPlacement returns the placement of the table whose query a command defines, or nil. It fails if the
// topic is already read by another rule.
func (c *change) newPlacement(command jobstate.Command) (*plan.Placement, error) {
	var encoded []byte
	switch command := command.(type) {
	case *jobstate.Create:
		encoded = command.Spec
	case *jobstate.Replace:
		encoded = command.Spec
	case *jobstate.Supersede:
		encoded = command.Next.Spec
	default:
		return nil, nil
	}
	spec, err := task.Decode(encoded)
	if err != nil || !spec.Plan.Sink.Table {
		return nil, err
	}
	t, err := c.topic(spec.Plan.Sink.Topic)
	if err != nil {
		return nil, err
	}
	placement := spec.Placement(t)
	if c.planned.Replaces != "" || placement.Partitions == 1 {
		return placement, nil
	}
	differs := func(p *plan.Placement) bool {
		own := *placement
		if p != nil && c.planned.Rebuild != nil { // the planner has checked that the keys keep their bytes
			own.KeyColumns = p.KeyColumns
		}
		return !own.Equal(p)
	}
	if r := c.known.placingTable(t); r != nil && (r.Name != spec.Plan.Sink.Relation || c.planned.Rebuild != nil) && differs(r.Placement) {
		return nil, fmt.Errorf("the table %s expects the keys of the topic %s as its own query wrote them: first DROP TABLE %[1]s, or choose another KAFKA_TOPIC",
			syntax.FormatName(r.Name), syntax.QuoteString(t.Name))
	}
	if q := c.known.tableReader(t, differs); q != nil {
		return nil, fmt.Errorf("the query %s already reads the topic %s as a table, and would not choose the same rows as the new table: "+
			"TERMINATE %[1]s and create it again afterwards, or choose another KAFKA_TOPIC", q.Name, syntax.QuoteString(t.Name))
	}
	return placement, nil
}

// placementWarnings returns a warning if a statement has ended a placement that other tables shared, or else nil.
func (c *change) placementWarnings() []string {
	key, _ := c.changedKey()
	old := c.known.byKey[key]
	if old == nil || old.declared == nil {
		return nil
	}
	t, now := c.engine.broker.Metadata.TopicOf(c.tenant, old.declared.Topic), c.engine.definitions(c.tenant)
	isTable := func(r *storedRelation) bool {
		return r.declared != nil && r.declared.Table && r.declared.Topic == t.Name
	}
	if c.known.placingTable(t) == nil || now.placingTable(t) != nil || len(t.Partitions) == 1 || !slices.ContainsFunc(now.relations, isTable) {
		return nil
	}
	warning := fmt.Sprintf("The tables over the topic %s now take a key from any partition, so records that they skipped as misplaced can become rows.",
		syntax.QuoteString(t.Name))
	if q := now.placedReader(t); q != nil {
		warning += fmt.Sprintf(" Running queries, such as %s, still skip them until they are created again.", q.Name)
	}
	return []string{warning}
}
