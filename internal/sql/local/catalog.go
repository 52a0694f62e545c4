package local

import (
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// This file makes a Sandbox a plan.Catalog.

// Relation returns a stream or table, or nil.
func (s *Sandbox) Relation(name string) *plan.Relation { return s.relations[name] }

// RelationNames lists the streams and tables in order.
func (s *Sandbox) RelationNames() []string { return slices.Sorted(maps.Keys(s.relations)) }

// Type returns the type that CREATE TYPE gave a name, or nil.
func (s *Sandbox) Type(name string) *types.Type { return s.types[name] }

// Queries lists the persistent queries in the order of their creation.
func (s *Sandbox) Queries() (queries []plan.Query) {
	for _, q := range s.queries {
		queries = append(queries, plan.Query{
			ID:         q.id,
			Plan:       q.plan,
			Insert:     q.insert,
			Statement:  q.statement,
			Properties: q.properties,
			Types:      q.types,
		})
	}
	return queries
}

// Topic describes a topic.
func (s *Sandbox) Topic(name string) (_ plan.Topic, exists bool) {
	if t := s.topics[name]; t != nil {
		return t.Topic, true
	}
	return plan.Topic{}, false
}

// Sample visits all records of a topic.
func (s *Sandbox) Sample(topic string, _ bool, visit func(*record.Record)) (complete bool, _ error) {
	partitions, err := s.topics.Partitions(topic)
	for p := range partitions {
		records, err := s.Records(topic, p, 0)
		if err != nil {
			return false, err
		}
		for i := range records {
			visit(&records[i])
		}
	}
	return true, err
}

// Schema returns the schema with an id. A sandbox's schemas have no GUIDs.
func (s *Sandbox) Schema(ref schema.Ref) (*schema.Compiled, error) {
	if c := s.schemas[ref.ID]; c != nil && !ref.HasGUID {
		return c, nil
	}
	return nil, format.ErrUnknownSchema
}

// Latest returns the latest schema of a subject, or nil.
func (s *Sandbox) Latest(subject string) (*schema.Compiled, error) {
	return s.schemas[s.LatestID(subject)], nil
}

// LatestID returns the id of the latest schema of a subject, or 0.
func (s *Sandbox) LatestID(subject string) int32 {
	if versions := s.subjects[subject]; len(versions) > 0 {
		return versions[len(versions)-1]
	}
	return 0
}

// Register adds a schema to a subject, unless the subject has it already, and returns its id. With
// an id of 0 the sandbox chooses one. It does not check compatibility.
func (s *Sandbox) Register(subject string, id int32, source schema.Source) (int32, error) {
	c, err := schema.Compile(source, schema.Options{Lenient: true})
	if err != nil {
		return 0, fmt.Errorf("registering the subject %q: %w", subject, err)
	}
	if id == 0 {
		ids := slices.Sorted(maps.Keys(s.schemas))
		id = slices.Max(append(ids, 0)) + 1
		i := slices.IndexFunc(ids, func(i int32) bool { return s.schemas[i].Format() == c.Format() && s.schemas[i].Text() == c.Text() })
		if i >= 0 {
			id = ids[i]
		}
	}
	s.schemas[id] = c
	if !slices.Contains(s.subjects[subject], id) {
		s.subjects[subject] = append(s.subjects[subject], id)
	}
	return id, nil
}

// register is Register for a statement. As a registry does by default, it refuses a schema that
// cannot read what the subject's latest one wrote.
func (s *Sandbox) register(subject plan.Subject) (int32, error) {
	if latest := s.schemas[s.LatestID(subject.Name)]; latest != nil {
		c, err := schema.Compile(subject.Schema, schema.Options{Lenient: true})
		if err != nil {
			return 0, fmt.Errorf("registering the subject %q: %w", subject.Name, err)
		}
		differences, err := schema.Compare(c, latest, schema.Strict)
		if err != nil {
			return 0, fmt.Errorf("registering the subject %q: %w", subject.Name, err)
		}
		if len(differences) > 0 {
			return 0, fmt.Errorf("the columns are incompatible with the latest schema of the subject %q: %v", subject.Name, differences[0])
		}
	}
	return s.Register(subject.Name, 0, subject.Schema)
}

// Reserve implements plan.Catalog. A sandbox has no memory budget.
func (*Sandbox) Reserve(int) error { return nil }
