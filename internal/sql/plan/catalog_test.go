package plan

import (
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// memory is a Catalog that executes results.
type memory struct {
	relations  map[string]*Relation
	types      map[string]*types.Type
	topics     map[string]Topic
	subjects   map[string]*schema.Compiled
	ids        map[int32]*schema.Compiled
	samples    map[string][]record.Record
	properties map[string]string
	queries    []Query
	started    int
}

func newMemory() *memory {
	return &memory{
		relations: map[string]*Relation{}, types: map[string]*types.Type{}, topics: map[string]Topic{},
		subjects: map[string]*schema.Compiled{}, ids: map[int32]*schema.Compiled{},
		samples: map[string][]record.Record{}, properties: map[string]string{},
	}
}

func (m *memory) Relation(name string) *Relation                  { return m.relations[name] }
func (*memory) Reserve(int) error                                 { return nil }
func (m *memory) RelationNames() []string                         { return slices.Sorted(maps.Keys(m.relations)) }
func (m *memory) Type(name string) *types.Type                    { return m.types[name] }
func (m *memory) Queries() []Query                                { return m.queries }
func (m *memory) Latest(subject string) (*schema.Compiled, error) { return m.subjects[subject], nil }

func (m *memory) Sample(topic string, _ bool, visit func(*record.Record)) (bool, error) {
	for _, r := range m.samples[topic] {
		visit(&r)
	}
	return true, nil
}

func (m *memory) Topic(name string) (Topic, bool) {
	t, exists := m.topics[name]
	return t, exists
}

func (m *memory) LatestID(subject string) int32 {
	for id, c := range m.ids {
		if c == m.subjects[subject] {
			return id
		}
	}
	return 0
}

func (m *memory) Schema(ref schema.Ref) (*schema.Compiled, error) {
	if c := m.ids[ref.ID]; c != nil {
		return c, nil
	}
	return nil, format.ErrUnknownSchema
}

func (m *memory) execute(text string) (*Result, error) {
	s, err := syntax.Parse(text)
	if err != nil {
		return nil, err
	}
	r, err := Statement(s, text, m, m.properties)
	if err != nil {
		return nil, err
	}
	for _, t := range r.CreateTopics {
		m.topics[t.Name] = t
	}
	for _, s := range r.Subjects {
		if m.subjects[s.Name], err = schema.Compile(s.Schema, schema.Options{}); err != nil {
			return nil, err
		}
	}
	m.queries = slices.DeleteFunc(m.queries, func(q Query) bool { return q.ID == r.Replaces || slices.Contains(r.Terminate, q.ID) })
	if r.Relation != nil {
		m.relations[r.Relation.Name] = r.Relation
	}
	if r.Plan != nil && r.Plan.Sink != nil {
		m.started++
		m.queries = append(m.queries, Query{ID: fmt.Sprint("Q", m.started), Plan: r.Plan, Insert: r.Relation == nil})
	}
	if r.Drop != nil {
		delete(m.relations, r.Drop.Name)
	}
	if r.CreateType != nil {
		m.types[r.CreateType.Name] = r.CreateType.Type
	}
	delete(m.types, r.DropType)
	return r, nil
}
