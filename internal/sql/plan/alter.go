package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// relationOfKind returns the relation that an ALTER or DROP statement names.
func (p *planner) relationOfKind(verb string, name syntax.Name, table bool) (*Relation, error) {
	r, err := p.relation(name, name.Text)
	if err == nil && r.Table != table {
		return nil, syntax.Errorf(name, "%s is a %s: write %s %s", syntax.FormatName(r.Name), r.Kind(), verb, strings.ToUpper(r.Kind()))
	}
	return r, err
}

func (p *planner) alter(s *syntax.Alter, text string) error {
	old, err := p.relationOfKind("ALTER", s.Name, s.Table)
	switch {
	case err != nil:
		return err
	case old.ReadOnly:
		return syntax.Errorf(s.Name, "a SOURCE %s cannot be altered: drop it and create it again", old.Kind())
	case old.Derived:
		return syntax.Errorf(s.Name, "a query defines the columns of %s: change it with CREATE OR REPLACE", syntax.FormatName(old.Name))
	case old.ValueFormat.SchemaID != 0:
		return syntax.Errorf(s.Name, "VALUE_SCHEMA_ID defines the columns of %s: change it with CREATE OR REPLACE", syntax.FormatName(old.Name))
	}
	r := *old
	r.Columns, r.Statement = slices.Clone(old.Columns), old.Statement+"\n"+text
	for _, def := range s.Add {
		if def.Role != syntax.ValueColumn {
			return syntax.Errorf(def.Name, "ALTER adds only value columns: for another key or header, create a new %s", r.Kind())
		}
	}
	if err := p.addColumns(&r, s.Add); err != nil {
		return err
	}
	r.ValueFormat.Unwrapped = r.ValueFormat.Unwrapped && r.ValueFormat.Name.CanWrap()
	p.result.Relation = &r
	return errorAt(s.Name, r.ValueFormat.Check(r.fields(PartValue)))
}

func (p *planner) drop(s *syntax.Drop) error {
	name := syntax.FormatName(s.Name.Text)
	if s.IfExists && p.catalog.Relation(s.Name.Text) == nil {
		p.warn(fmt.Sprintf("There is no %s %s, so nothing was dropped.", kindName(s.Table), name))
		return nil
	}
	r, err := p.relationOfKind("DROP", s.Name, s.Table)
	if err != nil {
		return err
	}
	if s.DeleteTopic && r.ReadOnly {
		return syntax.Errorf(s.Name, "%s is a SOURCE %s, which never changes its topic: remove DELETE TOPIC", name, r.Kind())
	}
	var users []string
	for _, q := range p.catalog.Queries() {
		writes := q.Plan.Sink.Relation == r.Name
		switch {
		case writes && !q.Insert:
			p.result.Terminate = append(p.result.Terminate, q.ID)
		case writes || slices.ContainsFunc(q.Plan.Sources(), func(s *Source) bool { return s.Relation == r.Name }):
			users = append(users, q.ID)
		}
	}
	if len(users) > 0 {
		return syntax.Errorf(s.Name, "the %s %s is in use: first TERMINATE %s", r.Kind(), name, strings.Join(users, ", "))
	}
	for _, other := range p.catalog.RelationNames() {
		if s.DeleteTopic && other != r.Name && p.catalog.Relation(other).Topic == r.Topic {
			return syntax.Errorf(s.Name, "%s also uses the topic %s: drop it first, or remove DELETE TOPIC",
				syntax.FormatName(other), syntax.QuoteString(r.Topic))
		}
	}
	p.result.Drop, p.result.DeleteTopic = r, s.DeleteTopic
	return nil
}

func (p *planner) createType(s *syntax.CreateType) error {
	name := syntax.FormatName(s.Name.Text)
	if p.catalog.Type(s.Name.Text) != nil {
		if !s.IfNotExists {
			return syntax.Errorf(s.Name, "the type %s already exists: drop it, or choose another name", name)
		}
		p.warn(fmt.Sprintf("The type %s already exists, so nothing was created.", name))
		return nil
	}
	t, err := s.Type.Resolve(p.catalog.Type)
	p.result.CreateType = &types.Field{Name: s.Name.Text, Type: t}
	return err
}

func (p *planner) dropType(s *syntax.DropType) error {
	switch name := syntax.FormatName(s.Name.Text); {
	case p.catalog.Type(s.Name.Text) != nil:
		p.result.DropType = s.Name.Text
	case s.IfExists:
		p.warn(fmt.Sprintf("There is no type %s, so nothing was dropped.", name))
	default:
		return syntax.NotFoundf(s.Name, "there is no type %s; SHOW TYPES lists the declared types", name)
	}
	return nil
}
