package sql

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func (x *execution) show(ctx context.Context, tree *syntax.Show) (Answer, error) {
	d := x.engine.definitions(x.tenant)
	switch tree.What {
	case "STREAMS", "TABLES":
		list := &RelationList{Tables: tree.What == "TABLES", Described: tree.Extended || tree.Describe}
		chosen := slices.DeleteFunc(slices.Clone(d.relations), func(r *storedRelation) bool {
			return !x.seesRelation(r) || r.declared.Table != list.Tables
		})
		var err error
		if list.Relations, err = x.describeRelations(ctx, d, chosen, tree.Extended); err != nil {
			return nil, err
		}
		return list, nil
	case "QUERIES":
		queries := append(x.describeQueries(ctx, x.visibleQueries(d), tree.Extended), x.clientQueries(ctx, tree.Extended)...)
		slices.SortFunc(queries, func(a, b *Query) int { return cmp.Compare(a.ID, b.ID) })
		return &QueryList{Extended: tree.Extended, Queries: queries}, nil
	case "TOPICS":
		if tree.Extended {
			b := x.engine.broker
			if err := b.RenewBounds(ctx, broker.PartitionsOf(b.Metadata.TopicsOf(x.tenant)), shard.Recent); err != nil {
				return nil, err
			}
		}
		return &TopicList{Extended: tree.Extended, Topics: x.visibleTopics()}, nil
	case "FUNCTIONS":
		return &FunctionList{function.All()}, nil
	case "TYPES":
		return &TypeList{d.types()}, nil
	case "PROPERTIES":
		return x.listProperties(), nil
	case "VARIABLES":
		list := &VariableList{}
		for _, name := range slices.Sorted(maps.Keys(x.Variables)) {
			list.Variables = append(list.Variables, Variable{name, x.Variables[name]})
		}
		return list, nil
	}
	return x.aboutConnectors(ctx)
}

func (d *definitions) types() (all []types.Field) {
	for _, r := range d.relations {
		if r.named != nil {
			all = append(all, types.Field{Name: r.Name, Type: r.named})
		}
	}
	return all
}

func (s *Session) listProperties() *PropertyList {
	byName := map[string]Property{}
	for name, value := range plan.DefaultProperties() {
		byName[name] = Property{Name: name, Value: value, Default: value}
	}
	for _, given := range slices.Sorted(maps.Keys(s.Properties)) {
		name := plan.PropertyName(given)
		byName[name] = Property{Name: name, Value: s.Properties[given], Default: byName[name].Default, Set: true}
	}
	return &PropertyList{slices.SortedFunc(maps.Values(byName), func(a, b Property) int { return cmp.Compare(a.Name, b.Name) })}
}

func (c *caller) visibleTopics() (topics []Topic) {
	for t := range c.engine.broker.Metadata.TopicsOf(c.tenant) {
		if (t.Definition == nil || !t.Definition.Exclusive) && c.describes(t.Name) {
			topics = append(topics, describeTopic(t))
		}
	}
	return topics
}

// describeTopic describes a topic. Records is valid only if the caller has renewed the partitions' bounds.
func describeTopic(t *shard.Topic) Topic {
	d := Topic{Name: t.Name, Kind: "topic", Partitions: len(t.Partitions), Replicas: len(t.Partitions[0].Replicas())}
	if isQueue(t) {
		d.Kind = "queue"
	} else if t.Definition != nil {
		d.Kind = "stream"
	}
	for _, p := range t.Partitions {
		bounds, _ := p.LastBounds()
		d.Records += int64(bounds.High - bounds.Start)
	}
	return d
}

func (x *execution) describe(ctx context.Context, tree *syntax.Describe) (Answer, error) {
	c := &catalog{caller: &x.caller, definitions: x.engine.definitions(x.tenant)}
	switch r := c.Relation(tree.Name.Text); {
	case c.refusal != nil:
		return nil, c.refusal
	case r == nil:
		hint := cmp.Or(syntax.DidYouMean(tree.Name.Text, c.RelationNames()), "; SHOW STREAMS and SHOW TABLES list them")
		return nil, errorf(NotFound, tree.Name, "there is no stream or table %s%s", syntax.FormatName(tree.Name.Text), hint)
	}
	described, err := x.describeRelations(ctx, c.definitions, []*storedRelation{c.relation(tree.Name.Text)}, tree.Extended)
	if err != nil {
		return nil, err
	}
	r := described[0]
	x.result.Warnings = append(x.result.Warnings, x.caveats(c.definitions, r)...)
	if tree.Extended {
		x.result.Warnings = append(x.result.Warnings, x.relationWarnings(c.definitions, r)...)
	}
	return r, nil
}

func (x *execution) describeRelations(
	ctx context.Context, d *definitions, stored []*storedRelation, extended bool,
) (all []*Relation, _ error) {
	byName := map[string]*Relation{}
	for _, r := range stored {
		described := &Relation{Relation: r.declared, Owner: r.Owner, Log: Topic{Name: r.declared.Topic}, Extended: extended}
		if t := x.engine.broker.Metadata.TopicOf(x.tenant, r.declared.Topic); t != nil {
			if err := x.engine.broker.RenewBounds(ctx, t.Partitions, shard.Recent); err != nil {
				return nil, err
			}
			described.Log = describeTopic(t)
		}
		all, byName[r.Name] = append(all, described), described
	}
	users := slices.DeleteFunc(x.visibleQueries(d), func(q *storedQuery) bool {
		return !slices.ContainsFunc(slices.Concat(q.Reads, q.Writes), func(name string) bool { return byName[name] != nil })
	})
	for _, q := range x.describeQueries(ctx, users, extended) {
		for _, name := range q.Sources {
			if r := byName[name]; r != nil {
				r.Readers = append(r.Readers, q)
			}
		}
		if r := byName[q.Sink]; r != nil {
			r.Writers = append(r.Writers, q)
		}
	}
	return all, nil
}

func describeFunction(tree *syntax.DescribeFunction) (Answer, error) {
	var names []string
	for _, f := range function.All() {
		names = append(names, f.Name)
		if f.Name == tree.Name.Text {
			return &Function{f}, nil
		}
	}
	hint := cmp.Or(syntax.DidYouMean(tree.Name.Text, names), "; SHOW FUNCTIONS lists them")
	return nil, errorf(NotFound, tree.Name, "there is no function %s%s", syntax.FormatName(tree.Name.Text), hint)
}

func (x *execution) explain(ctx context.Context, tree *syntax.Explain) (Answer, error) {
	if tree.Statement == nil {
		q, unknown := x.visibleQuery(x.engine.definitions(x.tenant), tree.ID)
		if unknown == nil {
			return x.describeQueries(ctx, []*storedQuery{q}, true)[0], nil
		}
		running, err := x.clientQuery(ctx, tree.ID.Text, false)
		if running == nil || running.Plan == nil {
			return nil, cmp.Or(err, unknown)
		}
		return running, nil
	}
	statement := Statement{Text: syntax.Format(tree.Statement), Tree: tree.Statement}
	planned, _, err := x.plan(ctx, statement)
	if err != nil {
		return nil, err
	}
	if planned.Plan == nil {
		return nil, errorf(Invalid, tree.Statement, "this statement starts no query, so it has no plan to explain")
	}
	x.result.Warnings = planned.Warnings
	q := describePlan(planned.Plan)
	q.Text, q.PlanText = statement.Text, planned.Plan.Explain()
	return &q, nil
}

// Names are the names that a principal can use in statements, for completion. Each list is sorted.
// Functions are listed by package function, and keywords by package syntax.
type Names struct {
	// Relations are the streams and tables, with their columns. They are read-only.
	Relations              []*plan.Relation
	Topics, Types, Queries []string
}

// Names returns the names of the objects that the principal may describe.
func (s *Session) Names(ctx context.Context) (*Names, error) {
	if err := cmp.Or(context.Cause(ctx), s.enter()); err != nil {
		return nil, asError(err, "")
	}
	d, names := s.engine.definitions(s.tenant), &Names{}
	for _, r := range d.relations {
		if r.named != nil {
			names.Types = append(names.Types, r.Name)
		} else if s.seesRelation(r) {
			names.Relations = append(names.Relations, r.declared)
		}
	}
	for _, t := range s.visibleTopics() {
		names.Topics = append(names.Topics, t.Name)
	}
	for _, q := range s.visibleQueries(d) {
		names.Queries = append(names.Queries, q.Name)
	}
	slices.Sort(names.Queries)
	return names, nil
}
